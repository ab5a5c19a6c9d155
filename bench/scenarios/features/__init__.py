"""`argosy bench features`: the CPU time of each feature through each interface, beside that of its natural peer.

- `cases`: the types that describe a case, and its timer.
- `keys`: the key-value API of an embedded database, beside SQLite.
- `objects`: mappings, queues, locks and counters, beside diskcache.
- `sql`: statements through DB-API, SQLAlchemy and the PostgreSQL port, beside SQLite and PostgreSQL.
- `programs`: short programs, commands and the shell, beside SQLite's.
- `remote`: keys through a client and the etcd port, beside etcd.
- `run`: the command, the rounds, the ranking and its table.
"""
