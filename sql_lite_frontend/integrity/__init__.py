"""The search for tables that disagree with their indexes or constraints, which `argosy check --sql` runs.

It reads one snapshot page by page, and runs no statement: a plan would trust the indexes and constraints in question.

check.py       the entry point, the passes over a table, and the check of who owns its storage
rows.py        the constraints that each row must satisfy, including foreign keys
indexes.py     the comparison of an index with its table
duplicates.py  the search for equal keys
values.py      values that are equal in SQL but stored differently
reader.py      the reads of one table
report.py      the findings, and the advice for each kind
"""
