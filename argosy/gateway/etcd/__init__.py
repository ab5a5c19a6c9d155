"""etcd's v3 API for `argosy start --etcd-listen`. `txn/etcd/` has its semantics, and `rpc/` the transport.

- `server`: puts the parts together, routes HTTP requests, and answers `/health`, `/livez` and `/readyz`.
- `methods`: the table of methods, with their gRPC and JSON paths.
- `dispatcher`: routes requests, runs each call as its user, and ends calls at their deadlines.
- `context`: a call as the handlers that wait see it.
- `unary`: the methods that are one coroutine.
- `long_ranges`: the responses to Ranges of any size.
- `streams`: keep-alives, locks and elections.
- `watches`: the Watch stream.
- `cluster`: the members with their URLs, the status, and health.
- `meter`: the counts and latencies of calls.
- `accounts`: certificates, passwords and tokens.
- `convert`: between protobuf messages and the structs of `txn/etcd/model.py`.
- `schema`: the protobuf messages.
"""
