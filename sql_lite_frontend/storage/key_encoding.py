"""The order-preserving encoding of value tuples, and the layout of the SQL key space.

Keys sort in the order of their values, with NULL first. They live in `SQL_SPACE` (ranges/base/keys.py), so they never
collide with keys of the key-value API.

    storage id, index id, value, value, …      a row (index 1) or an entry of a secondary index
    storage id, index id, bucket, value, …     the same in a hash-sharded index (buckets.py)
    storage id, 0                              the counter of a table's generated keys
    storage id, 0, 0                           the statistics of a table
    storage id, 0, 0, index id                 the progress of a check (executor/validity)
    storage id, 0, ±index id                   the time zone data of a unique index that has no record of it
    0, part, …                                 the catalog (ranges/base/sql_layout.py:CatalogPart)

Every encoded value is self-delimiting. If one tuple is a prefix of another, so is its encoding, and the rows that share
leading columns form one span.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import repeat
from operator import itemgetter

from argosy.ranges.base.keys import BUCKET_BYTES, BUCKET_TAG
from argosy.ranges.base.sql_layout import CATALOG_TABLE_ID as CATALOG_TABLE_ID
from argosy.ranges.base.sql_layout import (
    COUNTER_INDEX_ID,
    CatalogPart,
    part_key,
)
from argosy.ranges.base.sql_layout import PRIMARY_INDEX_ID as PRIMARY_INDEX_ID
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.datatypes.builtin.text import PaddedText
from argosy.sql.base.datatypes.definition import Sender
from argosy.sql.base.datatypes.keys import (
    ARRAY,
    ARRAY_END,
    INTEGER_ZERO,
    NULL,
    NULL_ELEMENT,
    encode_integer,
    encode_integers,
    encode_real,
    encode_strings,
)
from argosy.sql.base.datatypes.registry import PLAIN_TYPES, SQL_TYPES
from argosy.sql.base.floats import NotANumber
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.limits import COLUMN_ROWS_MIN
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.named_oid import NamedOid
from argosy.sql.base.types import Type

MAX_BYTE = b"\xff"  # greater than the first byte of every encoded value


def _encode_array(array: Array) -> bytes:
    """Encode an array as its elements, its number of dimensions, their lengths and their lower bounds."""
    elements = (NULL_ELEMENT if each is None else encode_value(each) for each in array.items)
    shape = (len(array.shape), *(length for _, length in array.shape), *(lower for lower, _ in array.shape))
    return b"".join((ARRAY, *elements, ARRAY_END, *map(encode_integer, shape)))


def _encode_record(row: RowValue) -> bytes:
    return b"".join((ARRAY, *(NULL_ELEMENT if each is None else encode_value(each) for each in row), ARRAY_END))


ENCODERS: dict[type, Sender] = {
    **{each: PLAIN_TYPES[kind].key for each, kind in SQL_TYPES.items() if each is not RowValue},
    Infinity: lambda value: encode_integer(value.number(64)),
    NamedOid: encode_integer,
    NotANumber: encode_real,
    PaddedText: PLAIN_TYPES[Type.TEXT].key,
    tuple: PLAIN_TYPES[Type.ANY].key,
    Array: _encode_array,
    RowValue: _encode_record,
}


def encode_value(value: Value) -> bytes:
    """Encode one value of any SQL type, or None."""
    return ENCODERS[type(value)](value)


def encode_tuple(values: Iterable[Value]) -> bytes:
    """Encode a sequence of values by concatenation."""
    return b"".join([ENCODERS[type(value)](value) for value in values])


def encode_keys(prefix: bytes, positions: Sequence[int], rows: Sequence[Row]) -> list[bytes]:
    """Return for each row `prefix`, followed by the result of `encode_tuple` for its values at `positions`."""
    if len(rows) >= COLUMN_ROWS_MIN:
        columns = [_encode_column(list(map(itemgetter(each), rows))) for each in positions]
        return list(map(b"".join, zip(repeat(prefix), *columns)))
    keys = []
    for row in rows:
        key = prefix
        for position in positions:
            key += ENCODERS[type(row[position])](row[position])
        keys.append(key)
    return keys


def _encode_column(values: list[Value]) -> list[bytes]:
    classes = set(map(type, values))
    if classes == {int}:
        return encode_integers(values)
    if classes == {str}:
        return encode_strings(values)
    return [ENCODERS[type(value)](value) for value in values]


def index_prefix(table_id: int, index_id: int) -> bytes:
    """Return the prefix of all keys of an index."""
    return encode_integer(table_id) + encode_integer(index_id)


def storage_prefix_of(key: bytes) -> bytes:
    """Return the `table_prefix` that a key starts with."""
    return key[: key[0] - INTEGER_ZERO + 1]


def index_prefix_of(key: bytes) -> bytes:
    """Return the `index_prefix` that a key starts with."""
    storage_end = key[0] - INTEGER_ZERO + 1
    return key[: storage_end + key[storage_end] - INTEGER_ZERO + 1]


def ordered_prefix_of(key: bytes) -> bytes:
    """Return the prefix under which stored keys have the order of their values: that of the bucket, or of the index."""
    prefix = index_prefix_of(key)
    return key[: len(prefix) + BUCKET_BYTES] if key.startswith(BUCKET_TAG, len(prefix)) else prefix


def prefix_end(prefix: bytes) -> bytes:
    """Return the exclusive end of the span of keys that start with `prefix`, which must consist of whole values."""
    return prefix + MAX_BYTE


VERSION_KEY = part_key(CatalogPart.VERSION)
VERSION_BYTES = 8  # of a new catalog version. One in stored data can be longer, and is just as opaque.
CHANGE_LOG_KEY = VERSION_KEY + NULL
POSTGRES_DEFAULTS_KEY = part_key(CatalogPart.POSTGRES_DEFAULTS)
SIZE_LIMIT_KEY = part_key(CatalogPart.SIZE_LIMIT)
DATABASE_SETTINGS_KEY = part_key(CatalogPart.DATABASE_SETTINGS)
NOTIFICATIONS_PREFIX = part_key(CatalogPart.NOTIFICATIONS)
NOTIFICATIONS_END = NOTIFICATIONS_PREFIX + b"\xff" * 20  # These keys go on with 16 random bytes and a position.
C_CTYPE_KEY = part_key(CatalogPart.C_CTYPE)
NEXT_ID_KEY = part_key(CatalogPart.NEXT_ID)
TABLES_PREFIX = part_key(CatalogPart.TABLES)


CATALOGS_PREFIX = part_key(CatalogPart.CATALOGS)


def is_version_key(key: bytes | None) -> bool:
    """Return whether a stored key is the catalog version of any database, or the change log that goes with it."""
    own = (VERSION_KEY, CHANGE_LOG_KEY)
    return key in own or (key is not None and key.startswith(CATALOGS_PREFIX) and key.endswith(own))


def new_version(rng: Callable[[], float]) -> bytes:
    """Return a new catalog version of 64 random bits.

    Unlike a counter, a random version is not reused after a rollback, so descriptors and plans cached under a
    rolled-back change are never mistaken for those of a later one.
    """
    return (int(rng() * 2**32) << 32 | int(rng() * 2**32)).to_bytes(VERSION_BYTES, "big")


def table_key(name: str) -> bytes:
    """Return the key of a table's descriptor."""
    return TABLES_PREFIX + encode_value(name)


DROPPED_PREFIX = part_key(CatalogPart.DROP_MARKERS)


def table_prefix(table_id: int) -> bytes:
    """Return the prefix of all keys of a table, including those of its indexes."""
    return encode_integer(table_id)


def statistics_key(storage_id: int) -> bytes:
    """Return the key of a table's statistics."""
    return index_prefix(storage_id, COUNTER_INDEX_ID) + encode_integer(0)


def index_zones_key(storage_id: int, index_id: int, is_coarse: bool) -> bytes:
    """Return the key of the time zone data with which an index of an earlier release is written."""
    return index_prefix(storage_id, COUNTER_INDEX_ID) + encode_integer(index_id if is_coarse else -index_id)


def check_progress_key(storage_id: int, index_id: int) -> bytes:
    """Return the key of the progress in checking an index or, for the primary key, the constraints of the rows."""
    return statistics_key(storage_id) + encode_integer(index_id)


def dropped_key(prefix: bytes) -> bytes:
    """Return the key of the marker that records a pending purge of `prefix`."""
    return DROPPED_PREFIX + encode_value(prefix)


LEASES_PREFIX = part_key(CatalogPart.LEASES)


def lease_key(prefix: bytes) -> bytes:
    """Return the key of the lease on the unpublished storage with `prefix`."""
    return LEASES_PREFIX + encode_value(prefix)


INDEXES_PREFIX = part_key(CatalogPart.INDEXES)


def index_key(name: str) -> bytes:
    """Return the key that maps an index name to its table name."""
    return INDEXES_PREFIX + encode_value(name)


def backfill_key(table_id: int, index_id: int) -> bytes:
    """Return the key that stores the progress of an index backfill."""
    return part_key(CatalogPart.BACKFILLS) + index_prefix(table_id, index_id)


VIEWS_PREFIX = part_key(CatalogPart.VIEWS)
SEQUENCES_PREFIX = part_key(CatalogPart.SEQUENCES)


def view_key(name: str) -> bytes:
    """Return the key of a view's descriptor."""
    return VIEWS_PREFIX + encode_value(name)


def sequence_key(name: str) -> bytes:
    """Return the key of a sequence's descriptor."""
    return SEQUENCES_PREFIX + encode_value(name)


ENUMS_PREFIX = part_key(CatalogPart.ENUMS)
EXTENSIONS_PREFIX = part_key(CatalogPart.EXTENSIONS)


def enum_key(name: str) -> bytes:
    """Return the key of an enum type's descriptor."""
    return ENUMS_PREFIX + encode_value(name)


ROUTINES_PREFIX = part_key(CatalogPart.ROUTINES)  # The keys go on with the name that the functions share.
USER_TYPES_PREFIX = part_key(CatalogPart.USER_TYPES)


def user_type_key(name: str) -> bytes:
    """Return the key of the descriptor of a composite type or a domain."""
    return USER_TYPES_PREFIX + encode_value(name)


def row_type_use_key(table_id: int) -> bytes:
    """Return the key that records that descriptors may use a table's row type.

    It lies beside the references, which DROP TABLE reads anyway. A large transaction merges its reads into spans, and
    a key beyond the leases would make it conflict with their renewal.
    """
    return REFERENCES_PREFIX + encode_integer(table_id)


def extension_key(name: str) -> bytes:
    """Return the key that records an extension."""
    return EXTENSIONS_PREFIX + encode_value(name)


TEMPORARY_SCHEMAS_PREFIX = part_key(CatalogPart.TEMPORARY_SCHEMAS)
NAMESPACES_PREFIX = part_key(CatalogPart.NAMESPACES)


def temporary_schema_key(name: str) -> bytes:
    """Return the key that lists a temporary schema until it has been dropped."""
    return TEMPORARY_SCHEMAS_PREFIX + encode_value(name)


def namespace_key(name: str) -> bytes:
    """Return the key of a schema's descriptor."""
    return NAMESPACES_PREFIX + encode_value(name)


PRIVILEGES_PREFIX = part_key(CatalogPart.PRIVILEGES)
COUNTERS_PREFIX = part_key(CatalogPart.COUNTERS)


def new_counter_id(rng: Callable[[], float]) -> int:
    """Return a random id for the counter of a sequence."""
    return int(rng() * 2**31) << 32 | int(rng() * 2**32)


def sequence_counter_key(counter_id: int) -> bytes:
    """Return the key of a sequence's counter."""
    return COUNTERS_PREFIX + encode_integer(counter_id)


def row_counter_key(storage_id: int) -> bytes:
    """Return the key of the counter for a table's generated keys. It is purged with the table's rows."""
    return index_prefix(storage_id, COUNTER_INDEX_ID)


def writers_key(rows_prefix: bytes) -> bytes:
    """Return the key that writers without row locks share. It precedes all rows of a table, and never has a value."""
    return rows_prefix + NULL


def table_lock_key(storage_id: int) -> bytes:
    """Return the key that the holder of an exclusive table lock deletes as its mark. It never has a value."""
    return row_counter_key(storage_id) + NULL


REFERENCES_PREFIX = part_key(CatalogPart.REFERENCES)


def references_prefix(parent: str) -> bytes:
    """Return the prefix of the keys that name the tables whose foreign keys reference `parent`."""
    return REFERENCES_PREFIX + encode_value(parent)


def reference_key(parent: str, child: str) -> bytes:
    """Return the key that records that a foreign key of `child` references `parent`."""
    return references_prefix(parent) + encode_value(child)
