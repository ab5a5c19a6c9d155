"""The I/O-free connection of a client to a cluster.

- `client`: `Client`, which turns the requests of coroutines into frames on connections.
- `flow_control`: the per-node window of requests in flight.
"""
