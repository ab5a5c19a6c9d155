"""The command `\\copy`, which reads and writes PostgreSQL's text and CSV formats.

Unlike `.import`, it detects nothing and skips no row: the options define the file exactly, as they do in psql.

    command.py   `\\copy`: files, batches and progress
    syntax.py    the arguments, in the old and the new option syntax
    formats.py   conversion between the lines of a file and SQL values
"""
