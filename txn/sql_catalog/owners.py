"""The published objects that own SQL keys, against which drop markers are checked (rule DR6).

Nodes do not load the SQL engine for this. They read only the ids and names in a descriptor, whose stored form is
defined in sql_lite_frontend/storage/descriptor_encoding.py.
"""

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import Malformed
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import SQL_SPACE, format_range_key
from argosy.ranges.base.sql_layout import (
    COUNTER_INDEX_ID,
    DEFAULT_DATABASE_ID,
    PRIMARY_INDEX_ID,
    CatalogPart,
    catalog_key,
    database_prefix,
    encode_ids,
    id_end,
    part_key,
)
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.drop_markers import PREFIX_END

PAGE_ROWS: Final = 256
DECODING_ERRORS: Final = (Malformed, AttributeError, LookupError, OverflowError, TypeError, ValueError)
_TUPLE_FORMAT: Final = 3
_TUPLE_FIELDS: Final = ("id", "name", "columns", "primary_key", "indexes")
_TABLES: Final = part_key(CatalogPart.TABLES)
_SEQUENCES: Final = part_key(CatalogPart.SEQUENCES)
_DATABASE_NAMES: Final = part_key(CatalogPart.DATABASE_NAMES)
_CATALOGS: Final = part_key(CatalogPart.CATALOGS)


class Claim(NamedTuple):
    """A key prefix that a marker could name, and a phrase for the object that owns it."""

    prefix: bytes
    owner: str


class TableStorage(NamedTuple):
    """A table's id, its stored name, the prefix of all its keys, and the claims of its indexes."""

    id: int
    name: str
    prefix: bytes
    indexes: tuple[Claim, ...]


class Owners:
    """The owners of key prefixes in one snapshot of all catalogs.

    `databases` maps the prefix of each catalog to a phrase for its database. A dropped one owns nothing, although its
    descriptors stay until they are purged. While a row is `unreadable`, no prefix is known to be without an owner.
    """

    def __init__(self) -> None:
        self.databases = {database_prefix(DEFAULT_DATABASE_ID): "the default database"}
        self.unreadable: bytes | None = None
        self._owners: dict[bytes, str] = {}

    def owner_of(self, prefix: bytes) -> str | None:
        """Return a phrase for the table, index, sequence or database that has this prefix, if there is one."""
        return self._owners.get(prefix) or self.databases.get(prefix)

    def prefixes(self) -> list[bytes]:
        """Return the prefixes of all tables, indexes and sequences."""
        return list(self._owners)

    def describe(self, start: bytes, end: bytes, format_key: Callable[[bytes], str] = format_range_key) -> str:
        """Return a phrase for a span of range keys, with the tables and indexes that have keys in it."""
        names: dict[str, None] = {}
        for prefix, owner in self._owners.items():
            # A table's prefix also covers its indexes. Only its key counter has no other claim.
            first = SQL_SPACE + prefix + (encode_ids(COUNTER_INDEX_ID) if id_end(prefix) == len(prefix) else b"")
            if first < end and start < after_prefix(first):
                names[owner] = None
        keys = f"the keys [{format_key(start)}, {format_key(end)})"
        return f"{keys}, with data of {', '.join(names)}" if names else keys

    def is_unowned(self, prefix: bytes) -> bool:
        """Return whether it is certain that a prefix has no owner."""
        return self.unreadable is None and self.owner_of(prefix) is None

    def add_row(self, key: bytes, value: bytes) -> None:
        """Add any row of the catalogs. A database's name must precede its descriptors, as it does in key order."""
        try:
            self._add_row(key, value)
        except DECODING_ERRORS:
            self.unreadable = key

    def _add_row(self, key: bytes, value: bytes) -> None:
        if key.startswith(_DATABASE_NAMES):
            name, database_id = decode_plain(value)
            self.databases[database_prefix(database_id)] = f"database {name!r}"
        catalog = key[: id_end(key, len(_CATALOGS))] if key.startswith(_CATALOGS) else b""
        if catalog in self.databases:
            for claim in _claims(key.removeprefix(catalog), value):
                self._owners[claim.prefix] = f"{claim.owner} of {self.databases[catalog]}"


def _claims(key: bytes, value: bytes) -> Iterator[Claim]:
    if key.startswith(_TABLES):
        table = table_storage(value)
        yield Claim(table.prefix, f"table {_shown(table.name)}")
        yield from table.indexes
    elif key.startswith(_SEQUENCES):
        _, fields = decode_plain(value)
        sequence = dict(fields)
        counter = catalog_key(DEFAULT_DATABASE_ID, CatalogPart.COUNTERS, sequence.get("counter_id", 0))
        yield Claim(counter, f"sequence {_shown(sequence['name'])}")


def table_storage(descriptor: bytes) -> TableStorage:
    """Return the part of a table's descriptor that nodes need. Raises one of `DECODING_ERRORS`."""
    stored_format, *parts = decode_plain(descriptor)
    if stored_format == _TUPLE_FORMAT:
        table = dict(zip(_TUPLE_FIELDS, parts, strict=False))
        indexes = [{"id": index_id, "name": name} for index_id, name, *_ in table["indexes"]]
    else:
        (fields,) = parts
        table = dict(fields)
        indexes = [dict(each) for each in table.get("indexes", ())]
    storage_id = table.get("storage_id", table["id"])
    owner = f"table {_shown(table['name'])}"
    claims = [Claim(encode_ids(storage_id, PRIMARY_INDEX_ID), owner)]
    for index in indexes:
        claims.append(Claim(encode_ids(storage_id, index["id"]), f"index {_shown(index['name'])} of {owner}"))
    return TableStorage(int(table["id"]), str(table["name"]), encode_ids(storage_id), tuple(claims))


def _shown(stored_name: str) -> str:
    """Quote a name. An unprintable character separates it from its schema."""
    return repr("".join(each if each.isprintable() else "." for each in stored_name))


def read_owners(snapshot: KvTransaction) -> Coro[Owners]:
    """Return the owners in all databases. `snapshot` must be on the plain SQL key space."""
    owners = Owners()
    yield from visit_rows(owners.add_row, snapshot, _DATABASE_NAMES)
    for catalog in owners.databases:
        yield from visit_rows(owners.add_row, snapshot, catalog + _TABLES)
        yield from visit_rows(owners.add_row, snapshot, catalog + _SEQUENCES)
    return owners


def read_index_prefixes(snapshot: KvTransaction, database_id: int) -> Coro[list[bytes]]:
    """Return the prefixes of the rows and of the indexes of one database's tables."""
    owners = Owners()
    owners.databases[database_prefix(database_id)] = "that database"
    yield from visit_rows(owners.add_row, snapshot, catalog_key(database_id, CatalogPart.TABLES))
    return [each for each in owners.prefixes() if id_end(each) < len(each)]


def visit_rows(
    visit: Callable[[bytes, bytes], None], snapshot: KvTransaction, prefix: bytes, is_done: Callable[[], bool] = bool
) -> Coro[None]:
    """Pass each key with a prefix and its value to `visit`, one page in a step, until `is_done`."""
    start: bytes | None = prefix
    while start is not None and not is_done():
        page = yield from snapshot.scan_page(start, prefix + PREFIX_END, PAGE_ROWS)
        for key, value in page.rows:
            visit(key, value)
        start = page.resume_key
        yield Sleep(0.0)  # Local ranges answer within the current step.
