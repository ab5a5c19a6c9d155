"""One attempt of a transaction. Its keys are range keys, with a keyspace prefix.

Other packages read the fields of these classes, and change them only through their methods.

- `state`: `TxnState`, with the attempt's phase, locks, point reads and commit terms. It has the other three parts.
- `snapshot`: `start_ts`, and the queries that read there.
- `reads`: the read set.
- `writes`: the write buffer and its savepoints.
- `adds`: the pending adds to one key of that buffer.
"""
