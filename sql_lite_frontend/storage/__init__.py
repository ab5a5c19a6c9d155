"""The mapping of tables, indexes and the catalog to keys and values.

catalog.py         table descriptors, the catalog version and the schema cache
key_encoding.py    order-preserving key encoding and the layout of the SQL key space
row_encoding.py    the format of row values
row_decoder.py     generated functions that decode and filter stored rows
index_entries.py   the keys and values of secondary index entries
"""
