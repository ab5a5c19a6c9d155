"""Window functions.

operator.py     collects each partition of the sorted input and appends the results to its rows
frames.py       peer groups and the bounds of each row's frame
aggregates.py   aggregates over frames

A function is a generator with one result per row of the partition. It reads rows by position and holds little else, so
it works alike on a partition in memory and on one in a temporary file.
"""
