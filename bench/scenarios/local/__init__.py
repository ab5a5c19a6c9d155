"""The benchmarks that need no multi-node cluster.

- `takeover`: the write outage after the owner of a shared directory is killed.
- `embedded`: an embedded database compared with SQLite and LMDB.
- `space`: its bytes on disk compared with theirs.
- `sql`: embedded SQL compared with SQLite.
- `table_watch`: a table watch compared with a watch on keys.
- `tpch`: analytical queries compared with SQLite.
- `sql_size`: whole-table statements compared with SQLite, and the bytes that they take on a cluster.
- `policy`: the scheduler on a model of a large cluster.
- `simulator`: the speed of the simulator.
"""
