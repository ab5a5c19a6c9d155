"""The support for the keys of releases up to 0.5.0, whose versions name no lease (rule E13).

- `commands`: the commands that add names to versions and intents.
- `conversion`: the task that names the stored keys.
- `search`: the lookup of a key's lease until the conversion has ended.
"""
