"""The rules that decide in which order tables are joined.

graph.py          a tree of inner joins as its inputs and the conditions between them
estimates.py      estimates of the rows that a plan produces and reads
order.py          the search for a cheap order
disjunctions.py   the conditions that can be taken out of an OR
"""
