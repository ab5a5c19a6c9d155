"""The status, the nodes and the ranges of a cluster, and the names of its mappings."""

import pytest

import argosy
from argosy.api.mapping.rows import RowFormat


def test_a_split_shows_in_the_ranges_and_the_status(tmp_path):
    with argosy.open(tmp_path) as db:
        for key in ("m", b"", "m"):
            db.split(key)
        assert [each.keys for each in db.ranges()] == [None, (b"", b"m"), (b"m", None)]
        assert [(each.id, each.labels) for each in db.nodes()] == [(1, {})]
        status = db.status()
        assert (status.node_count, status.range_count, status.fault_tolerance) == (1, 3, 0)
        with pytest.raises(argosy.BadInput):
            db.split("k" * 100_000)


async def test_the_async_methods(tmp_path):
    async with argosy.open(tmp_path) as db:
        await db.split("m")
        await db.mapping("ages").put("ada", 36)
        assert [each.replicas for each in await db.ranges()] == [(1,), (1,)]
        assert ((await db.status()).range_count, len(await db.nodes()), await db.mapping_names()) == (2, 1, ["ages"])


def test_only_mappings_with_items_are_named():
    with argosy.open(":memory:") as db:
        names = ["a", "a\0", "a\1", "ab", "é"]
        for name in (*names, "emptied"):
            db.mapping(name).update({1: 1, 2: 2})
        db.mapping("emptied").clear()
        for key in (b"\xfe a", b"\xfe \xff\0x", b"\xfe \0x", b"\xff"):
            db[key] = "not an item"
        assert db.mapping_names() == names


def test_a_span_tells_a_plain_key_from_the_item_that_it_names():
    with argosy.open(":memory:") as db:
        name = "mapping:stock['pear']"
        db.split(name)
        db.split(RowFormat("stock", "cbor").encode_key("pear"))
        assert [each.span[0] for each in db.ranges()] == ["system:", f"0x{name.encode().hex()}", name]
