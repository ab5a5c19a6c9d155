"""The check of stored results that another release or host has computed (docs/internals/sql.md#index-validity).

comparison.py  the comparison of one page of an index or of a table's rows
steps.py       the transactions that begin, advance and record a check
schedule.py    the times at which an engine runs them
"""
