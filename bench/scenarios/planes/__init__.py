"""`argosy bench planes`: the split between the data plane, which is the ranges, and the placement driver.

- `run`: the requests to both by cluster size, followed by the outages.
- `outages`: the experience of a client while the placement driver has no leader, or no quorum.
- `summary`: the tables and the timeline for a terminal.
"""
