"""The command `argosy dev`, which runs a local cluster of `argosy start` processes in one terminal.

command.py     the options
layout.py      the directory and port of each node
supervisor.py  starts, watches and stops the node processes, and prints their logs and how to connect
node.py        the program of a node process, which exits with the supervisor
"""
