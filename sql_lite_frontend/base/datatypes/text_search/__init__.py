"""The types of full-text search. A `tsvector` or a `tsquery` is a `str` that holds its canonical text.

lexemes.py         the limits and the quoting that both types share
vectors.py         `tsvector`
queries.py         `tsquery`
configurations.py  `regconfig`
"""
