"""The parts of the SQL catalog that nodes read without loading the SQL engine.

- `databases`: the ids and names of the databases.
- `owners`: the tables, indexes and sequences that own key prefixes.
"""
