"""`python -m tests.perf large`: costs that must not grow with the size or the age of a database.

- `store`: one node with its data, which can be restarted and dropped from the page cache.
- `reads`: gets after a restart, cold gets, and cached gets beside a cold scan.
- `upkeep`: backups, old versions, DROP TABLE and an idle node.
- `search`: full-text search for a rare word.
- `beside_sqlite`: gets and puts under a memory limit, and the bytes that they read.
- `run`: loads the data and runs the chosen cases.
"""
