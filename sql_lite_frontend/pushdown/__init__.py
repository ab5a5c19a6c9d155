"""The programs that run filters, projections and partial aggregates on the nodes (docs/internals/sql.md#pushdown).

A node loads this package with the first such request. It imports neither the parser nor the planner. The client's side
is in sql_lite_frontend/executor/pushed/.

program.py      the format of a program, and its limits
operations.py   the operators and functions that a program may use
values.py       the encoding of arguments and results
checker.py      validation of an untrusted program, and the estimate of its cost
columns.py      the columns that a program reads, and expressions over them
evaluation.py   compilation and execution over slices of stored rows or cached columns
"""
