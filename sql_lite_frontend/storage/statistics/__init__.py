"""The statistics from which the optimizer estimates rows. sql_lite_frontend/executor/statistics/ keeps them current.

model.py          the statistics of a table and of its columns
sampling.py       samples of a table, with the rows that a transaction has not committed yet
distributions.py  from sampled values to the statistics of a column
records.py        the stored form
"""
