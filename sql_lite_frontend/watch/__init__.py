"""Watches on tables, which are built from watches on keys (rules W9 and W10). They need no parser and no session.

stream.py    the watch, which merges the changes of a table's descriptor with those of its rows
compare.py   the changes that lead from one stored state of a table to another
changes.py   the batches and changes that programs get, and their decoding
lookup.py    finding a table by its name or its id, at a timestamp
"""
