"""The commands `.import` and `.export`. They reach the shell only through a `TransferContext`.

context.py      `TransferContext`
importer.py     `.import`: runs the steps below and prints what was detected
options.py      parses the arguments of `.import`
reading/        turns a file into batches of raw values: compression, encoding, dialect, header and JSON shape
batch.py        `RowBatch`, which the readers yield
scan.py         the first pass, which collects evidence from the whole file
columns/        column names, formats and types, and the conversion of values
destination.py  matches the file's columns to the table, or creates the table
loader.py       the second pass, which inserts the batches and rejects bad rows
exporter.py     `.export`
"""
