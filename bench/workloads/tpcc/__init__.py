"""A workload that is derived from TPC-C, revision 5.11. Clause numbers refer to that specification.

It is not the official benchmark: there are no terminals, keying times or think times, Delivery is not queued, and the
tables can be scaled down. The modules do no I/O.

- `rules`: the size of the database, and the random values that the specification defines.
- `schema`: the tables and their initial rows.
- `transactions`: the five transactions and their mix.
- `consistency`: the conditions that the database must meet afterwards.
"""
