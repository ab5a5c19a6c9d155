"""The statistics from which the optimizer estimates rows.

    model.py   the statistics of a table and of its columns
"""
