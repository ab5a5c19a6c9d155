"""The type rules of expressions, which sql_lite_frontend/planner/binder.py applies to the AST.

coercion.py           casts, implicit conversions and comparisons
registry.py           the registry of a dialect's functions, and the entry of one with type rules of its own
rules.py              the interface to the rules of a dialect
argosy_operations.py  operators and function calls
overloads.py          the choice among the overloads of a function
json_forms.py         JSON functions that take values of any type
composites.py         ROW, whole rows and the fields of composite values
relation_names.py     the names of stored regclass values
whole_rows.py         the row of a table as a JSON object
clock.py              the clock, random values and SQLite's date functions
own_order.py          the order of enum and inet values in Argosy's dialect
chains.py             long chains of operators
formulas.py           the joining of written arithmetic into formulas
site.py               the context of a call or a conversion
session.py            functions that use a sequence or the session
"""
