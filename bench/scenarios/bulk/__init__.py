"""Bulk work: loading many rows, and replacing a dead node.

- `run`: `argosy bench load` and `argosy bench repair`.
- `client`: the script that drives a cluster of any release.
"""
