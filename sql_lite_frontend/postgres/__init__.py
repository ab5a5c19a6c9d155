"""The sessions of PostgreSQL connections: prepared statements, portals, transactions and settings. They do no I/O.

direct.py                a session for the shell and the DB-API driver, with Python values and no protocol
session.py               `PostgresSession`, the entry point for the protocol's messages
engine.py                the caches that the sessions of one user share
statements.py            prepared statements, whose types are known before any value exists
portals.py               portals, and the bounded tables of named objects
cursors.py               a position in a result, FETCH and MOVE
commands/                the statements that concern the session: SET, PREPARE, DECLARE, DISCARD and so on
copying.py               COPY FROM STDIN and COPY TO STDOUT
state.py                 settings that roll back with their transaction, and notices
connection_functions.py  the SQL functions that use settings or advisory locks, act on other sessions, or sleep
temporary.py             the temporary schema of a session, and the removal of abandoned ones
advisory.py              advisory locks
listening.py             the channels of LISTEN, and the watch that brings their notifications
errors.py                PostgreSQL's wording and codes of errors
settings/                the table of settings, and the text formats that they select
"""
