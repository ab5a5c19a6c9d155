"""The search for the cheapest plan. It goes from the root down, and passes each node the goal for its rows.

paths.py          goals, candidate plans, and the state of one search
operators.py      the alternatives for each kind of node, and the way in which it passes a goal on
min_max.py        MIN and MAX as the first rows of an order
scans.py          the alternatives for reading a table
spans.py          the spans of an index that a condition allows
join_graph.py     a tree of joins as inputs and conditions
join_methods.py   the alternatives for joining one more input
join_order.py     the order of the inputs
"""
