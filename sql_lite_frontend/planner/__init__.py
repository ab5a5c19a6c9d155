"""The planner, which resolves names, checks types and builds the unoptimized plan of a statement.

plan.py                the plan node classes
effects.py             whether an expression or a plan is volatile, may write or may fail
fixed_values.py        values that are fixed for a statement, and computed at their first use
binder.py              name resolution and type checking of expressions
binding/               the type rules of casts, operators and functions
argosy_rules.py        the implementation of `DialectRules` for Argosy's dialect
select.py              SELECT, VALUES and set operations
context.py             the state for planning a statement, and the scopes of outer queries
subquery.py            subqueries in expressions
pg_rules/              the type rules of PostgreSQL's dialect
arrays/                those of its arrays
sets/                  set-returning functions and LATERAL
dml.py                 INSERT, UPDATE and DELETE
with_writes.py         those statements inside WITH
merge.py               MERGE
insert_rows.py         the complete rows of an INSERT
columns.py             the rules for writing to columns
check_constraints.py   CHECK constraints
stored/                the SQL text in the catalog: defaults, index expressions and views
routines/              stored functions and their variables
system/                PostgreSQL's system tables and functions
"""
