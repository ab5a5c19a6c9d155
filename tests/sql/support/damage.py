"""Writes beneath SQL, which damage a table."""

from argosy.sql.planner.stored.indexes import compile_entries
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.index_entries import entry_encoder


def store_rows(pg, name, rows, in_table=True, in_indexes=True, key_suffix=b""):
    """Store complete rows, or only their index entries, without any check."""

    def write(transaction):
        tables = yield from all_tables(transaction)
        table = next(each for each in tables if each.name == name)
        for row in rows if in_table else ():
            key = table.row_key(tuple(row[each] for each in table.primary_key))
            transaction.put(key + key_suffix, table.layout.encode(row))
        for index in table.indexes if in_indexes else ():
            encoder = entry_encoder(table, index)
            for entry in compile_entries(table, index)(rows):
                transaction.put(encoder.key(entry), encoder.value(entry))

    pg.wait(pg.engine.database.run(write))
