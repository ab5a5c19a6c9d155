"""Balancing by load. `docs/internals/placement.md` states the rules (LB1 to LB11) and why they converge.

- `view`: the work of ranges and nodes, how busy the nodes are, and the history that damps further changes.
- `pressure`: the load of the nodes during one scheduling round, and the veto on moves that only even out counts.
- `rule`: the choice of the moves and splits that relieve overloaded nodes.
"""
