"""The state store, which holds the applied rows and replica states of all groups of a node in `state/`.

Applied rows first go into a memtable. A separate writer process commits them to LMDB in large transactions, so that
this work does not take time from the event loop. A row's key consists of a prefix (the encoded key) and a suffix (its
kind and version).

- `store`: the `StateStore` class, which batches writes and tracks their flushes.
- `memtable`: the applied rows that are not durable yet.
- `reader`: reads that merge the memtables with LMDB, and check the rows that they use.
- `cold/`: reads of rows that are not verified yet, or not in memory.
- `writer_client`: the pipe to the writer process, which resends frames after a crash.
- `writer_process`: the child process that commits to LMDB.
- `local_writers`: the writers without that process, for short runs and read-only directories.
- `snapshot_export`: copies a span into chunks for a Raft snapshot.
- `export_client`: the socket to the child process that does so for large spans.
- `chunk_file`: the chunks of a snapshot in a temporary file.
- `compressed_chunks`: the compressed form of such a chunk.
- `format`: the LMDB trees and the encoding of a row.
- `compressed_rows`: the form of a large row that compression has made smaller.
- `long_keys`: stores the keys that are too long for LMDB, and presents them in order.
- `cut_rows`: the start and the size of a large row, without the rest of it.
- `digests`: the per-segment digests that reveal missing rows.
- `verify`: checks stored rows against their checksums and digests.
"""
