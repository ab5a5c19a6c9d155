"""PostgreSQL's text, CSV and binary formats, as its manual describes them under COPY. Nothing here performs I/O.

options.py   the options, their defaults and their checks
decoder.py   text to rows, piece by piece
encoder.py   rows to lines
binary.py    the binary format, in both directions
"""
