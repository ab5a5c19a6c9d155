"""The readers of `.import`, which turn a file into batches of raw values. They convert no value.

source.py       opens a file: format, encoding and compression
lines.py        reads lines in bounded batches
records.py      splits CSV lines into fields
dialect.py      detects the delimiter, the quoting and the padding
layout.py       finds the titles, the comments and the header
csv_reader.py   yields the rows of a CSV or TSV file
json_stream.py  decodes JSON values one at a time
json_reader.py  finds the records of a JSON file and yields them as rows
"""
