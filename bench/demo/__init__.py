"""A demo with real node processes: `argosy demo`, or `make demo` in a clone.

Three nodes form a cluster and load 28,000 airports. Ranges split and rebalance automatically, while clients transfer
money between accounts in different ranges. One node is killed, and a fourth takes over its replicas. At the end, the
demo verifies every airport and the total balance. The exit code is 1 if any data is lost or wrong.

- `__main__`: the steps of the demo.
- `airports`: the data set.
- `accounts`: the accounts and the clients that transfer money.
- `range_watcher`: a record of each range's replica and leader changes.
- `summary`: the text of the final screen.
- `output`: the printing of steps, tables and progress.
"""
