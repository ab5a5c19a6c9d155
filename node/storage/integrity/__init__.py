"""Inspection and repair of a state store while its node is stopped. See docs/internals/replication.md#failure-handling.

- `inspection`: reads the whole store and locates the keys that are lost.
- `repair`: upgrades an older format, rebuilds a corrupt file, and salvages the readable rows.
"""
