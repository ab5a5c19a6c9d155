"""Messages, errors and limits shared by clients, coordinators and ranges.

- `commit_request`: the requests that a client sends to a coordinator.
- `replies`: the replies of the commit protocol.
- `writes`: the fields that one-phase commits and prewrites have, for their evaluation.
- `counters`: the form of a counter, and the adds that change one.
- `errors`: the exceptions that applications see.
- `key_names`: the names that those give to keys.
- `key_notation`: range keys as users read and write them.
- `mapping_keys`: `pack` and `unpack`, the order-preserving encoding of the keys of mappings.
- `ticket`: the identity of a write whose outcome is unknown.
- `holds`: the requests with which active work holds back garbage collection.
- `config`: limits, timeouts and the retention period.
- `programs`: the interface of the programs that a range runs over its values.
- `validation`: checks on the fields of incoming messages.
- `drop_markers`: the keys that name dropped SQL storage.
- `catalog_log`: the keys in which two versions of a SQL catalog differ.
- `lease_names`: the leases that writes name, and the ids of window leases.
- `reclaiming`: the writes that a full disk must still accept.
"""
