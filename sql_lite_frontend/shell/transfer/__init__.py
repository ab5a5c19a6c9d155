"""The commands `.import` and `.export`. They reach the shell only through a `TransferContext`.

    context.py           `TransferContext`
    importer.py          `.import`: arguments, header detection and table creation
    file_readers.py      reads CSV, TSV and JSON lines in batches
    schema_inference.py  infers the column names, types and key of a new table
    converter.py         converts raw fields to SQL values
    loader.py            inserts the batches and rejects bad rows
    exporter.py          `.export`
    formula_guard.py     exported text that a spreadsheet would run as a formula

Compressed files are not supported. A CSV delimiter other than comma, semicolon or tab needs a first line such as
`sep=|`.
"""
