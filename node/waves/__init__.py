"""The batching of a saturated node's writes across its groups. Sans-IO.

Waves only delay messages, as a network may. A write is still acknowledged only after a majority has synced it.

- `saturation`: decides whether the node is saturated, and for how long it may be idle.
- `pacing`: starts and ends the waves.
- `first_followers`: chooses the followers that get new entries at once.
"""
