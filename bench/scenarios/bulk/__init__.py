"""Bulk work: loading many rows, scanning them, and replacing a dead node.

- `run`: `argosy bench load` and `argosy bench repair`.
- `scan`: `argosy bench scan`.
- `client`: the script that drives a cluster of any release.
"""
