"""One attempt of a transaction. Its keys are range keys, with a keyspace prefix.

Other packages read the fields of these classes, and change them only through their methods.

- `state`: `TxnState`, with the attempt's phase, its locks and its point reads. It has the other four parts.
- `snapshot`: `start_ts`, and the queries that read there.
- `reads`: the read set.
- `writes`: the write buffer and its savepoints.
- `adds`: the pending adds to one key of that buffer.
- `terms`: the conditions and options of the commit.
"""
