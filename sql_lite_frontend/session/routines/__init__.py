"""Stored code, step 4 of 4: the execution of DO blocks, functions and triggers, inside their calling statement.

The earlier steps are the `routines` packages of `parser/pg_query`, `statements` and `planner`. This one belongs to
the session, because a body runs whole statements.

runner.py         the entry points, and the arguments and results of functions and triggers
interpreter.py    the steps of PL/pgSQL
evaluation.py     the variables of a run, and the expressions and statements that use them
nesting.py        the snapshot and the restrictions of a statement inside another
dependencies.py   the protection of the objects that a body with bound names uses
"""
