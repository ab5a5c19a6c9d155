"""The values of SQL sequences, which the leader of a counter's range hands out (`docs/internals/sql.md#sequences`).

- `model`: the stored position of a counter, and the values that follow it.
- `messages`: the requests that draw values and read a position.
- `windows`: the values that a node has reserved.
"""
