"""The client's side of pushdown. The format of programs and their execution are in sql_lite_frontend/pushdown/.

translation.py   the choice of what to push down, and its translation into a program
operators.py     the scan that runs a program at the ranges, and the merge of partial aggregates
"""
