"""Bulk work: loading many rows, scanning them, and replacing a dead node.

- `run`: `argosy bench load` and `argosy bench repair`.
- `scan`: `argosy bench scan`.
- `backup`: `argosy bench backup`.
- `client`: the script that drives a cluster of any release.
"""
