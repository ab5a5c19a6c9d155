"""EXPLAIN and EXPLAIN ANALYZE.

text.py      the lines of a plan
profiler.py  the rows, time and reads of each operator
advice.py    the index that would spare a scan most of its reads
"""
