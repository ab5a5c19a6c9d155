"""Temporary storage for the rows that an operator cannot hold in memory.

workspace.py   the limits and the storage that an engine gives its operators, and the pacing of long computations
codec.py       the encoding of a block of rows
spool.py       temporary files, row sequences and hash partitions
row_index.py   rows that are looked up by key, and sets of rows
stored_rows.py rows in the temporary file of a large statement
key_map.py     the keys that a write must remember
"""
