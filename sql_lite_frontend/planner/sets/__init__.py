"""Set-returning functions and LATERAL, which produce any number of rows for each input row.

lateral.py       joins whose right side uses columns of the left side
functions.py     the table of set-returning functions, and their type rules
records.py       rows as single values, and rows from JSON objects
from_items.py    functions in FROM
user_keys.py     argosy_keys and argosy_mapping
select_list.py   set-returning functions in the select list
"""
