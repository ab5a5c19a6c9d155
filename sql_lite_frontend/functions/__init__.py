"""The built-in SQL functions.

scalar.py      scalar functions, their signatures and overload resolution
aggregate.py   aggregate functions and their result types
date_time.py   extraction, truncation, formatting and arithmetic for dates and timestamps
exact.py       decimal arithmetic for literals such as 0.07
"""
