"""The data that placement rules name, and its translation into the spans that the placement driver knows.

- `subjects`: the identity of a rule's data.
- `follower`: the task that keeps the spans of databases and tables current.
- `messages`: the requests of loads and backups.
- `service`: their handlers.
- `kept_splits`: the splits that wait for their load.
"""
