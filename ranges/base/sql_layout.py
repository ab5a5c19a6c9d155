"""The layout of the SQL key space, which the nodes and the SQL engine share.

A key starts with a storage id. The catalog has the storage id 0, and its keys go on with the number of a part.
sql_lite_frontend/storage/key_encoding.py describes the keys of tables, and encodes names and values.
"""

from enum import IntEnum, unique
from typing import Final

INTEGER_ZERO: Final = 0x20  # An id of n bytes starts with this value plus n.
CATALOG_TABLE_ID: Final = 0
CATALOG_END: Final = bytes((INTEGER_ZERO + 1,))  # The keys of all tables follow.
DEFAULT_DATABASE_ID: Final = 0
POSTGRES_DATABASE_ID: Final = 1
TEMPLATE_DATABASE_ID: Final = 2  # Its catalog stays empty. The ids of created databases are higher.
COUNTER_INDEX_ID: Final = 0  # the place of a table's key counter and statistics
PRIMARY_INDEX_ID: Final = 1  # the index that holds a table's rows


@unique
class CatalogPart(IntEnum):
    """The parts of a catalog. A comment gives the rest of the key, if there is any, and then the value."""

    VERSION = 0  # the version on which every statement depends; NULL: the log of the latest schema changes
    NEXT_ID = 1  # the next id of a table or any other object
    TABLES = 2  # name: a descriptor
    DROP_MARKERS = 3  # prefix: that prefix, whose keys are dropped but not yet removed
    INDEXES = 4  # name: the name of the index's table
    BACKFILLS = 5  # storage id, index id: the progress of the backfill
    VIEWS = 6  # name: a descriptor
    SEQUENCES = 7  # name: a descriptor
    # parent name, child name: the name of a table with a foreign key that references the parent
    # table id: present once a descriptor has used the row type of the table
    # 0: present once the body of a function has had bound names
    REFERENCES = 8
    LEASES = 9  # prefix: the lease of a transaction on storage that it has not published yet
    COUNTERS = 10  # counter id: the position of a sequence
    ENUMS = 14  # name: a descriptor
    EXTENSIONS = 15  # name: the name of an extension that was created
    # Part 20 is reserved, because stored data may have it.
    POSTGRES_DEFAULTS = 21  # present and empty if the cluster has `--postgres-defaults`
    DATABASE_SETTINGS = 22  # the settings of ALTER DATABASE ... SET
    SIZE_LIMIT = 23  # the size limit of the database, and whether it is exceeded
    DATABASE_NAMES = 30  # name: the name and the id of a created database
    DROPPED_DATABASE_NAMES = 31  # name: present and empty
    CATALOGS = 32  # database id, 0, part, …: the catalog of a created database
    NAMESPACES = 40  # name: the descriptor of a schema
    TEMPORARY_SCHEMAS = 41  # name: the name and the database of a temporary schema
    USER_TYPES = 45  # name: the descriptor of a composite type or a domain
    NOTIFICATIONS = 50  # …: the tombstones that carry notifications
    C_CTYPE = 51  # present and empty if the database was created with LC_CTYPE 'C'
    ROUTINES = 55  # name: the descriptor of the functions of that name
    PRIVILEGES = 60  # database id, object id: the owner of the object, and its grants


# These parts lie in the default database's catalog, but concern all databases. Every user may read the public ones.
PUBLIC_CLUSTER_PARTS: Final = (
    CatalogPart.NEXT_ID,
    CatalogPart.POSTGRES_DEFAULTS,
    CatalogPart.DATABASE_NAMES,
    CatalogPart.DROPPED_DATABASE_NAMES,
)
PRIVATE_CLUSTER_PARTS: Final = (
    CatalogPart.DROP_MARKERS,
    CatalogPart.LEASES,
    CatalogPart.COUNTERS,
    CatalogPart.CATALOGS,
    CatalogPart.TEMPORARY_SCHEMAS,
)


def encode_ids(*ids: int) -> bytes:
    """Encode integers that are not negative, as SQL does in its keys."""
    key = b""
    for each in ids:
        length = (each.bit_length() + 7) // 8
        key += bytes((INTEGER_ZERO + length,)) + each.to_bytes(length)
    return key


def id_end(key: bytes, start: int = 0) -> int:
    """Return the position after the id that begins at `start`."""
    return start + 1 + key[start] - INTEGER_ZERO


def part_key(part: CatalogPart) -> bytes:
    """Return the key or prefix of a part of the default database's catalog."""
    return encode_ids(CATALOG_TABLE_ID, part)


def database_prefix(database_id: int) -> bytes:
    """Return the bytes that precede the catalog keys of a database. The default database has none."""
    if database_id == DEFAULT_DATABASE_ID:
        return b""
    return encode_ids(CATALOG_TABLE_ID, CatalogPart.CATALOGS, database_id)


def catalog_key(database_id: int, *numbers: int) -> bytes:
    """Return the key or prefix `0, numbers…` of a database's catalog."""
    return database_prefix(database_id) + encode_ids(CATALOG_TABLE_ID, *numbers)


def split_catalog_key(key: bytes) -> tuple[int, bytes]:
    """Return the database of a catalog key, and the rest of the key after its `database_prefix`."""
    rest = key.removeprefix(part_key(CatalogPart.CATALOGS))
    if rest == key:
        return DEFAULT_DATABASE_ID, key
    return int.from_bytes(rest[1 : id_end(rest)]), rest[id_end(rest) :]


def name_in_key(encoded: bytes) -> str:
    """Return a name for display. In a key, it has a tag of one byte and a terminator of two."""
    return encoded[1:-2].decode(errors="replace")
