"""Access control: what users may do, and how roles are changed. `docs/reference/access.md` has the rules.

The placement driver stores the users (`ranges/placement/protocol/access.py`). A node identifies each request's user in
`node/raftstore/access.py`, which then asks this package.

- `authority`: a node's decisions on requests, and its filter of replies.
- `rights`: the spans of range keys that a user's roles cover.
- `follower`: a copy of the rules that follows their changes, and knows when it is too old.
- `privileges`: the records of the owners and grants of SQL objects.
- `grants`: the tables and sequences that those records open to a role.
- `sql_spans`: the span that those grants permit around a key.
- `grants_follower`: a node's copy of the records.
- `history`: the earlier records of a table, for reads of the past.
- `schema_audit`: the audit of the schema changes of client certificates.
- `acting`: requests on behalf of a user, for the holder of a node certificate.
- `editing`: reading and changing the rules.
- `passwords`: SCRAM-SHA-256 verifiers.
"""
