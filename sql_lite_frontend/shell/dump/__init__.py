"""The command `.dump`, which writes tables as a SQL script that recreates them exactly.

command.py     `.dump`: the snapshot, the progress bar and the output
outline.py     the statements before and after the rows
statements.py  the statements of a dump, each within the limits of a statement and a transaction
"""
