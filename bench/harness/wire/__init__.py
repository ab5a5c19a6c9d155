"""Clients that speak a wire protocol directly, so that the load needs little CPU.

- `wire_client`: a minimal Argosy client with pre-encoded requests.
- `load_generator`: puts and gets in a closed loop, or at a fixed rate.
- `etcd_generator`: the same closed loop for etcd.
- `etcd_transfers`: bank transfers on etcd.
- `sharded_generator`: the same requests from clients that each use all ranges.
- `grpc_client`: a minimal gRPC client, for the loads on etcd.
"""
