"""A server for gRPC and for its JSON form on one port. It knows nothing of the services that it carries.

Only `server` does I/O. The other modules turn bytes into callbacks, so a unary call needs no task of its own.

- `server`: accepts connections, and moves their bytes through TLS and the sockets.
- `calls`: a call with its messages, as a service sees it, and the limit on buffered bytes.
- `grpc`, `json_calls`: the two encodings of a call.
- `json_mapping`: converts between protobuf messages and JSON values.
- `exchange`: one HTTP request and its response, in either version.
- `http1`, `http2`: the connections.
- `h2_state`: the `h2` library's state machine, with limits and caches.
- `status`: gRPC's status codes.
"""
