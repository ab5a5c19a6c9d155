"""The verification of plans, which turns a fault of the planner or of a rule into an error instead of a wrong result.

fields.py   the fields, types and widths of all nodes, and the entry point
orders.py   the orders on which nodes rely
writing_calls.py  the number and the places of the calls that may write
errors.py   the error for an invalid plan
"""
