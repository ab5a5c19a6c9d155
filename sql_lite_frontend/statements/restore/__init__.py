"""The descriptors of a table or a database that is restored under a new name. `argosy/backup/copies/` copies the rows.

past_catalog.py  the catalog that the restore reads, and the work that the descriptors leave
table.py         the copy of one table, with its sequences and types
losses.py        the objects around that table that are left out
database.py      the copy of a database
owners.py        the owners and grants of a copy
"""
