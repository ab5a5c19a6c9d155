"""PostgreSQL's system catalog: the rows of `pg_catalog` and `information_schema`, and the functions that read them.

A system table is a leaf of an ordinary plan. Its rows are computed from the descriptors that the statement's
transaction sees, and are cached under the catalog version like plans are. This package performs no I/O, and only a
statement in PostgreSQL's dialect imports it.

    type_names the names, lengths and precisions of types
    objects    relations and constraints, and their OIDs
    terms      the index of descriptors, and the OIDs of their members
    groups     the objects that follow from one descriptor
    catalog    the lookups of objects by OID and by name
    roles      roles, owners and grants as a session sees them
    builtins   built-in functions, operators, collations and operator classes
    context    the catalog and the session as one statement sees them
    printing/  stored expressions and definitions in PostgreSQL's spelling
    rows/      the rows of the system tables
    functions/ the system functions, and the casts to the reg* types

The names and columns of the tables are in sql_lite_frontend/base/system/. sql_lite_frontend/planner/system/ plans
them, and sql_lite_frontend/executor/system/ runs them.
"""
