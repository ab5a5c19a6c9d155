"""Liveness between pairs of nodes, on which leader leases and quiescence depend. Sans-IO.

    support.py       requests, grants and withdraws support, and compares quiesced groups with each peer
    quiesced_set.py  the quiesced groups of a node, with a checksum per peer
    delays.py        summaries of round trips and other delays

The per-group side is in node/raft/lease.py and node/raft/quiescence.py, and node/replica/liveness.py connects the two
sides. The protocol is specified in docs/internals/replication.md#leader-leases.
"""
