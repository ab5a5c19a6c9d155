"""The commands `.import` and `.export`. They reach the shell only through a `TransferContext`.

- `context`: `TransferContext`.
- `importer`: `.import`, which runs the steps below, matches or creates the table, and prints what was detected.
- `options`: the arguments of `.import`.
- `reading`: turns a file into batches of raw values: compression, encoding, dialect, header and JSON shape.
- `batch`: `RowBatch`, which the readers yield.
- `scan`: the first pass, which collects evidence from the whole file.
- `columns`: column names, formats and types, and the conversion of values.
- `loader`: the second pass, which inserts the batches and rejects bad rows.
- `exporter`: `.export`.
- `formula_guard`: exported text that a spreadsheet would run as a formula.
"""
