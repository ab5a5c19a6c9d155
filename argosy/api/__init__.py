"""The public key-value API: the database and transaction objects that applications call.

These classes convert arguments and hand the coroutines of `txn/client/` to a runner from `argosy/runtime/`.

- `asynchronous`: `AsyncDatabase` and `AsyncTransaction`, for asyncio and trio. They define the operations.
- `sync`: `Database` and `Transaction`.
- `blocking`: binds an async method for the sync API.
- `scans`: the position of a scan.
- `transaction_base`: the methods that both transactions share.
- `joining`: key-value calls in the transaction of a SQL connection.
- `awaiting`: the errors for a missing `await` or `async`.
- `runners`: the interfaces of the runners.
- `mapping/`: mappings of Python objects, and the encodings of their keys and values.
- `declared`: the declarations of mappings and queues.
- `coordination/`: leases and the other objects for coordination between processes.
- `recipe_methods`: the methods of both databases that create locks, elections, queues and the like.
- `backup_methods`: the methods that back up and restore.
- `cluster_methods`: the methods that ask about the cluster.
- `cluster_info`: their records and requests.
- `key_names`: the notation for the keys in a report.
- `placement`: the same for placement rules.
- `table_placement`: the tables that a placement rule covers.
- `decorator`: the `transactional` decorator.
- `bulk_sort`: the external sort of a bulk load whose rows are not in key order.
- `arguments`: conversion of keys, values, scan bounds and bulk rows to bytes.
"""
