"""The simulated environment of the nodes and clients: time, network and disks.

world.py              the event queue, simulated processes, their clocks and their steps
network.py            connections, latency, partitions and frame faults
zones.py              the regions and zones of the processes, and the delays between them
hardware.py           the sizes and speeds of disks and links that a seed draws
disk.py               the durable contents of a node, and an in-memory log store
state_store.py        an in-memory state store
page_cache.py         the keys that a node must read from a slow disk
cluster.py            nodes that start, crash and restart, and the cluster of them
raft_safety.py        checks of Raft's safety properties, fed by the log and state stores
get_model.py          the timestamps at which the MVCC model checks the gets that have none
mvcc_model.py         a reference model that checks every read and commit against the applied versions
clearing_model.py     its check of the rows that vanish with a dropped table
summaries.py          the check of each replica's summary against its rows
durability_leases.py  checks that votes and acknowledgements are durable when sent, and that leases never overlap
membership.py         joins, decommissioning and the cluster settings
builder.py            `ClusterBuilder`, which assembles and bootstraps a cluster and its clients
"""
