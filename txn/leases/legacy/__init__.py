"""The support for the keys and the clients of releases up to 0.5.0, whose versions name no lease (rule E13).

- `commands`: the commands that add names to versions and intents.
- `conversion`: the task that names the stored keys.
- `search`: the lookup of a key's lease until the conversion has ended.
- `earlier_clients`: the backups and the large transactions of clients that know no names.
"""
