"""Inspection and repair of a state store while its node is stopped. docs/integrity.md gives the overall design.

- `inspection`: reads the whole store and locates the keys that are lost.
- `repair`: upgrades an older format, rebuilds a corrupt file, and salvages the readable rows.
"""
