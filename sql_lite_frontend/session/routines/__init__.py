"""The execution of DO blocks, functions and triggers, inside the statement that has caused them.

runner.py         the entry points, and the arguments and results of functions and triggers
interpreter.py    the steps of PL/pgSQL
evaluation.py     the variables of a run, and the expressions and statements that use them
nesting.py        the snapshot and the restrictions of a statement inside another
dependencies.py   the protection of the objects that a body with bound names uses
raising.py        the errors that RAISE makes and that handlers see
"""
