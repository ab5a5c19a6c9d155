"""Tests of the notation of keys: what is printed is printable, and is read back as the same key."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.sql.storage.key_notation import SqlNotation
from argosy.sql.storage.key_owners import all_owners
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.mapping_keys import pack
from tests.sql.support.sync_session import open_session

SCHEMA = """
CREATE TABLE t (k INTEGER PRIMARY KEY, s TEXT COLLATE "C", d DATE, u UUID, n NUMERIC, r REAL, b BLOB, f BOOLEAN)
CREATE INDEX down ON t (s DESC, d)
CREATE INDEX rest ON t (u, n, r, b, f)
INSERT INTO t VALUES (-7, 'it''s, (x)', '2027-01-02', '00000000-0000-0000-0000-000000000001', -1.5, 0.25, x'00', NULL)
CREATE TABLE "A.b@""(1)+0x00" (k TIMESTAMPTZ PRIMARY KEY)
INSERT INTO "A.b@""(1)+0x00" VALUES ('2027-01-02 03:04:05+00')
CREATE TABLE "e\x1b" (k TEXT PRIMARY KEY)
INSERT INTO "e\x1b" VALUES ('\x1b')
CREATE TABLE h (k INTEGER PRIMARY KEY) WITH (bucket_count = 2)
"""
PIECES = ["0x", "+0x", "00", "sql:", "etcd:", "mapping:", "0xff:", "NULL", *"'\"\\,()[] -:\n\0\1é"]
TEXTS = st.text(max_size=5) | st.lists(st.sampled_from(PIECES), max_size=5).map("".join)
INTEGERS = st.integers(-(2**63), 2**63 - 1)
ATOMS = TEXTS | INTEGERS | st.binary(max_size=5) | st.uuids()
VALUES = ATOMS | st.none() | st.booleans() | st.floats() | st.dates() | st.decimals(-1000, 1000, places=3)
ITEMS = st.recursive(ATOMS, lambda inner: st.lists(inner, max_size=3).map(tuple), max_leaves=4)


@pytest.fixture(scope="module")
def catalog(tmp_path_factory):
    """Return the notation, and the keys of all rows and entries."""
    with open_session(tmp_path_factory.mktemp("keys") / "node") as run:
        for statement in SCHEMA.strip().split("\n"):
            run(statement)
        notation = SqlNotation(run.wait(all_owners(run.engine.database)))
        keys = [SQL_SPACE + key for key, _ in run.wait(run.engine.database.scan(b"\x21", b"\xff"))]
    return notation, list(filter(notation.owner_of, keys))


def check_every_prefix(notation, key):
    for length in range(1, len(key) + 1):
        for text in (notation.format(key[:length]), SqlNotation().format(key[:length])):
            assert text.isprintable() and text == text.strip()
            assert notation.parse(text) == key[:length], text


def test_stored_keys_show_their_values(catalog):
    notation, keys = catalog
    assert list(map(notation.format, keys)) == [
        "sql:argosy.t(-7)",
        """sql:argosy.t@down("it's, (x)", '2027-01-02', -7)""",
        "sql:argosy.t@rest('00000000-0000-0000-0000-000000000001', -1.5, 0.25, 0x00, NULL, -7)",
        """sql:argosy."A.b@""(1)+0x00"('2027-01-02 03:04:05+00')""",
        r"sql:18@1('\x1b')",
    ]
    for key in keys:
        check_every_prefix(notation, key)


@pytest.mark.parametrize(
    ("key", "text"),
    [
        (bytes.fromhex("2021172101230137bb"), "sql:23@1(79803)"),
        (b"\x20\x21\x10", "sql:argosy.t@"),
        (b"\x20\x21\x13\x21\x01\x60\x01\x21\x07\x00", "sql:argosy.h#1(7)+0x00"),
        (b"\x40/m", "etcd:/m"),
        (b"\x10queue:a", "queue:a"),
        (b"\x10system:config", "system:config"),
        (b"\x10mapping:x", "mapping:x"),
        (b"\x10sql:7", "sql:7"),
        (b"\x10coordination:a", "coordination:a"),
        (b"\x01a", "system:0x61"),
        (b"\x20\x21\x07", "sql:7@"),
        (b"\x10\xfe" + pack("x"), "mapping:x[]"),
        (b"\x10etcd:", "0x657463643a"),
        (b"\x30queue/jobs\x00\x07", "coordination:queue/jobs+0x0007"),
        (b"\x10\xfe" + pack("stock") + pack(("eu", 7)), "mapping:stock[('eu', 7)]"),
    ],
)
def test_forms(catalog, key, text):
    assert (catalog[0].format(key), catalog[0].parse(text)) == (text, key)


@given(
    st.integers(15, 19), st.integers(0, 3), st.sampled_from([b"", b"", b"`\1", b"`\7"]), st.lists(VALUES, max_size=3)
)
@example(16, 3, b"", ["as long as a UUID"])
def test_any_sql_key_is_read_back(catalog, table, index, bucket, values):
    check_every_prefix(catalog[0], SQL_SPACE + encode_tuple((table, index)) + bucket + encode_tuple(values) + b"\0")


@given(TEXTS, ITEMS)
def test_any_key_of_a_mapping_is_read_back(name, item):
    check_every_prefix(SqlNotation(), b"\x10\xfe" + pack(name) + pack(item) + b"\0")


@given(st.sampled_from(b"\x01\x10\x11\x20\x30\x40\xff"), st.binary() | TEXTS.map(str.encode))
@example(0x40, b"a+0x00")
def test_any_bytes_are_read_back(catalog, space, rest):
    check_every_prefix(catalog[0], bytes((space,)) + rest)


@pytest.mark.parametrize(
    "text",
    [
        "sql:t(1)",
        "sql:argosy.nope",
        "sql:argosy.t(a)",
        "sql:argosy.t(1,2)",
        "sql:argosy.t#0",
        "sql:argosy.h(1)",
        "sql:argosy.h#2",
        "sql:argosy.t@down('a''b')",
        "sql:1@1#999",
        "mapping:m[",
        "mapping:m[1.5]",
        "mapping:m[print(1)]",
        "etcd:0xz",
    ],
)
def test_invalid_keys_are_refused(catalog, text):
    with pytest.raises(BadInput):
        catalog[0].parse(text)
