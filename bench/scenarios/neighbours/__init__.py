"""`argosy bench neighbours`: a quiet application beside a busy one, on one node.

- `run`: the node, the quiet application and its figures.
- `work`: the kinds of work of the busy application, which runs in a process of its own.
"""
