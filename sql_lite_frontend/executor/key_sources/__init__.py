"""The scan that fetches only the rows whose keys other indexes supply: GIN lookups, and OR as a union of scans.

streams.py    ordered streams of row keys, with their unions and intersections
operator.py   the stream of a GIN lookup or of an index scan, and the operator that fetches the rows
"""
