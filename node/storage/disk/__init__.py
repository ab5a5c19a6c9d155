"""The files and disk space underneath the log store and the state store.

- `data_dir`: the lock and the identity file of a data directory.
- `space`: measures free space, and decides whether a write that hit a full disk can be retried.
- `ballast`: a file that reserves space for emergencies.
- `lmdb_environment`: opens LMDB environments with a fixed file format and map size.
- `integrity`: checks that an environment is intact and has not been replaced.
- `lmdb_pages`: validates the page structure of an LMDB file.
- `lmdb_btree`: reads the B+trees of a possibly damaged file without LMDB.
- `lmdb_search`: searches those trees in their raw pages, which is faster.
- `page_cache`: reads that know whether their pages are in memory.
- `shortage`: tells a lack of resources from damage.
- `suspect_marker`: the file that makes the next start inspect the state store.
"""
