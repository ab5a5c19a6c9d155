"""The processes of `argosy start --cores`: one supervisor, and one store for each core.

Each store is an ordinary node with its own directory, port and SQL gateway. The supervisor holds the listening sockets
of the gateways, so that all SQL workers accept connections from the same one.

link.py        what a store knows of its supervisor, and its heartbeats
supervisor.py  starts, restarts and stops the stores

`argosy/cli/store.py` is the program of a store.
"""
