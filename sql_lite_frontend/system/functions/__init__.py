"""The system functions. sql_lite_frontend/base/system/signatures.py has their signatures.

    library      the table of all of them
    lookup       the casts to the reg* types, and the to_reg* functions
    definitions  pg_get_*, comments and visibility
    privileges   has_*_privilege
    session      the session's identity, and sizes

Each function takes the statement's `SystemContext` before its arguments.
"""
