"""Simulated nodes on real files.

directories.py   the nodes' data directories, and bit flips in them
log_store.py     the real log store, compared with the simulated one
state_store.py   the real state store, compared with the simulated one

A crash tears the write in progress, and the real log store must discard it. A flipped bit is detected by its checksum
at the next start, or by a snapshot export. The node then quarantines the affected replicas or, if it cannot start, is
replaced.
"""
