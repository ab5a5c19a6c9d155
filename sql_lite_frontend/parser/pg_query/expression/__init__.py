"""The translation of PostgreSQL's expressions. Each module maps kinds of node to their translations in `RULES`.

values.py          literals, parameters, columns, arrays and subscripts
casts.py           type names, casts and collations
operators.py       operators, conditions, CASE, row comparisons and subqueries
function_calls.py  function calls, aggregates, windows and sort keys
sql_json.py        JSON_OBJECT and JSON_ARRAY
"""
