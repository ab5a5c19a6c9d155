"""`argosy bench simulated-scale`: the work per node in clusters that are too large for one machine.

- `calibration`: the costs of a put and of a timestamp request on real nodes.
- `cluster`: a simulated cluster that counts the work of each node, and charges time for it.
- `run`: the cost model and the result rows.
"""
