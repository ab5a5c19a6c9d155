"""The command `\\copy` and the statement COPY, which read and write PostgreSQL's text and CSV formats.

Unlike `.import`, they detect nothing and skip no row: the options define the data exactly, as they do in psql. The
formats themselves are in sql_lite_frontend/copying/.

    command.py   the entry point, and copies from and to files
    inline.py    FROM STDIN, whose rows follow the statement in a script
    postgres.py  the same copies in PostgreSQL's dialect
    target.py    the table that is filled, and batches of its rows
    syntax.py    the arguments, in the old and the new option syntax
"""
