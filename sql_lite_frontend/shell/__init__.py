"""The SQL shell, which runs statements and meta-commands interactively or from scripts.

    repl.py           the interactive loop: prompt, history and key bindings
    completion.py     tab completion
    script.py         statements from a file, a pipe or an option
    insert_runs.py    the consecutive INSERTs of a script that run as one statement
    shell.py          `Shell`, which runs one statement or command and prints its result or error
    meta_commands.py  the commands that start with a backslash or a dot
    describe.py       the commands that describe the connection, tables, indexes and functions
    administration.py the statements on databases, owners and privileges
    cancellation.py   Ctrl-C handling
    catalog_cache.py  cached table descriptors
    dump/             `.dump`; imports none of the modules above
    foreign_dumps/    the parts of PostgreSQL's and SQLite's dumps that are not run as written
    psql_copy/        `\\copy` and COPY; imports none of the modules above
    transfer/         `.import` and `.export`; imports none of the modules above
    console/          text input and output; imports nothing else from the shell

The shell receives a `SqlEngine` and a coroutine runner from `argosy/cli/sql.py`, and does not know how the database was
opened. It needs the optional dependencies that `pip install '.[sql]'` installs in a clone of Argosy.
"""
