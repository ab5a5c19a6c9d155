"""The run-time functions on arrays, and those that return sets. sql_lite_frontend/planner/arrays/ binds them.

shapes.py     bounds, subscripts, slices and concatenation
elements.py   searching, containment, ANY and ALL
text.py       splitting text into arrays, and joining it again
sets.py       the functions that return rows
"""
