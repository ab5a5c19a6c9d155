"""The sizes of SQL databases, and the limits that `argosy.size_limit` puts on them (rule AC9).

- `measurement`: the estimate of a database's size.
- `enforcement`: the stored limits, the search for databases that exceed them, and the refusal of their writes.
- `monitor`: the tasks of a node that run those two.
"""
