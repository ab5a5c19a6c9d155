"""The gateway as a process.

- `protocols`: the protocols that a gateway can serve, and the libraries that each needs.
- `supervisor`: the node's side, which binds the sockets, and starts, restarts and stops the child.
- `child`: the child's program.
"""
