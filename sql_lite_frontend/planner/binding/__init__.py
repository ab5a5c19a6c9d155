"""The type rules of expressions, which sql_lite_frontend/planner/binder.py applies to the AST.

coercion.py      casts, implicit conversions and comparisons
calls.py         operators and function calls
environment.py   functions that read the clock or are random
session.py       functions that use a sequence or the session
"""
