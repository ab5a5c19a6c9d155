"""The client processes of an upgrade. They write histories in the format of `tests/chaos/history.py`.

`native` and `coordination` run under both releases, so they use only the public API of the older one. `gateways` has
the clients of the PostgreSQL and etcd ports. All build on `probes`.
"""
