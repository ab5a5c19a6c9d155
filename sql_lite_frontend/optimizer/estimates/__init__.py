"""Estimates of rows and of costs. They affect only the choice between plans, and never a result.

knowledge.py      the statistics and parameter values that are known, and the record of those that were used
selectivity.py    the share of rows that pass a condition, and the size of a join
rows.py           the rows that each kind of plan node produces
cost.py           the unit of cost, and the price of each kind of work
"""
