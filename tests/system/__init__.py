"""The test of the whole system as it is deployed, which `python -m tests.system` runs.

cluster.py   the nodes with their short retention, the commands of an operator, and transactions
model.py     the acknowledged content of a table, and its comparison with a database
cases.py     the loads and changes of tables that one connection owns
ledger.py    the table that several connections write, alter and read at once
run.py       the rounds of work, and the comparisons after each
"""
