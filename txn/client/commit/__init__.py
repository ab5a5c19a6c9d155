"""The client's side of writes, from the first request to a definite outcome.

- `committer`: one-phase and two-phase commit, and the mapping from replies to outcomes.
- `large`: the commit of a transaction whose writes do not fit into memory.
- `autocommit`: the retries of single-key writes, conditional puts and adds.
- `outcome`: the lookup of an unknown outcome from its ticket.
"""
