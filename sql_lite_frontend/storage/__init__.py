"""The mapping of tables, indexes and the catalog to keys and values.

descriptors.py          the descriptors of tables, views and sequences
routines.py             those of functions and triggers
descriptor_encoding.py  their stored form
catalog.py              reads of the catalog, the catalog version and the schema cache
catalog_dependency.py   what a transaction needs of the catalog to commit
catalog_searches.py     the searches of the catalog by index that statements share
mirror/                 an engine's indexed copy of the catalog, and the log by which it follows changes
compatibility.py        the changes of a descriptor that need not abort a transaction
catalog_writes.py       changes to the catalog
databases.py            the databases that CREATE DATABASE adds, each with a catalog of its own
namespaces.py           the schemas of CREATE SCHEMA, and the lookup of names along a search path
login_settings.py       the settings that PostgreSQL connections read at their login
privileges.py           the stored owners and grants, and the rights that they give to a user
notifications.py        the notifications of a transaction, and the keys that carry them
counters.py             the counters of sequences and row ids
draws.py                the requests for the values and the position of a sequence
key_encoding.py         order-preserving key encoding and the layout of the SQL key space
key_names.py            the names that errors give to keys
key_notation.py         the keys of tables as users read and write them
key_spans.py            the spans of the user keys and items that have a certain text
key_values.py           the values in such a key
key_owners.py           the tables and indexes that stored keys belong to
buckets.py              the keys and merged scans of hash-sharded indexes
row_encoding.py         the format of row values
padding.py              the trailing spaces of `bpchar` in a row
wide_numerics.py        the trailing zeros of a NUMERIC with over 38 digits
row_decoder.py          generated functions that decode and filter stored rows
index_entries.py        the keys and values of secondary index entries
terms.py                the operator classes of GIN indexes
long_keys.py            the keys of index entries whose values are too long for a key
relocation.py           the keys of a table's copy
transaction.py          the transaction of a SQL session, over published and unpublished storage
user_keys.py            the keys and mappings of the key-value API as rows
legacy/                 the readers that only the stored data of old releases needs
statistics/             the samples and statistics of tables
unpublished/            the storage that a transaction fills before its commit publishes it
"""
