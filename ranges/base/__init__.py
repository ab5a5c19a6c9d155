"""Definitions shared by the whole range layer.

- `config`: size limits and timeouts.
- `descriptor`: range and replica descriptors.
- `keys`: key spaces, the order-preserving key encoding, and row suffixes.
- `locality`: the region, zone, rack and host of a node or client.
- `messages`: the routing errors of a range, and the wire form of an intent.
- `sql_layout`: the ids and the parts of the catalog with which SQL's keys start.
- `timestamp`: the layout of a timestamp.
"""
