"""The batching of a saturated node's writes across its groups. Sans-IO. docs/internals/waves.md has the rules.

- `saturation`: decides whether the node is saturated, and for how long it may be idle.
- `pacing`: starts and ends the waves.
- `first_followers`: chooses the followers that get new entries at once.
"""
