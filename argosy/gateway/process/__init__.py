"""The gateways as processes.

- `protocols`: the protocols that a gateway can serve, and the libraries that each needs.
- `listeners`: binds their sockets.
- `supervisor`: the node's side, which starts, watches, restarts and stops the children.
- `watchdog`: decides when a child is hung or keeps stopping.
- `child`: the program of a child.
"""
