"""The semantics of etcd's v3 API, as coroutines on the transaction layer. The gateway adds the wire formats.

`docs/internals/coordination.md#etcd-revisions` states the rules G1 to G10 that comments cite.

- `store`: `EtcdStore`, the entry point for keys, compaction, watches and leases.
- `model`: the requests and responses, with etcd's field names.
- `errors`: etcd's status codes and error texts.
- `validation`: the limits, and the checks of a request that need no data.
- `rows`: the stored form of keys, and the conversion between revisions and timestamps.
- `view`: reads at one timestamp, overlaid with a request's own writes.
- `counts`: the counts that the next page of a listing reuses.
- `selection`: the filters, sorting and limit of a Range.
- `execution`: the evaluation of a Txn, and of the other requests as Txns of one operation.
- `leased_write`: the command for a put with a lease, and for a free lock.
- `paging`: a Range of any size, page by page.
- `watch`: streams of events.
- `leases`: the lease calls, and the mapping of lease ids.
- `concurrency`: the Lock and Election services.
- `members`: the URLs of the gateways.
"""
