"""Tests of `ObjectMapping` and its codecs on a real embedded node."""

import json
import marshal
import pickle
import re
from collections.abc import MutableMapping
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from types import SimpleNamespace
from uuid import UUID

import cbor2
import pytest

import argosy
from argosy.api.mapping import rows, sync
from argosy.node.base import codec, interrupts
from argosy.node.base.codec import encode_object
from argosy.txn.client import range_delete
from tests.txn.support.write_limit import limit_writes


@pytest.fixture(scope="module")
def db(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("node") / "data") as opened:
        yield opened


@pytest.fixture
def users(db):
    mapping = db.mapping("users")
    mapping.clear()
    db.set_codec("users", None)
    return mapping


@pytest.fixture(params=["database", "transaction"])
def mapping(request, db, users):
    if request.param == "database":
        yield users
    else:
        with db.transaction() as tx:
            yield tx.mapping("users")


def test_behaves_like_a_sorted_dict(mapping):
    assert isinstance(mapping, MutableMapping) and not mapping and not mapping.items()
    mapping["b"] = None
    mapping.update({"c": [3]}, a=1)
    mapping.update(iter([("d", 4)]))
    assert mapping and len(mapping) == 4 and mapping == {"a": 1, "b": None, "c": [3], "d": 4}
    assert list(mapping) == list(mapping.keys()) == list(reversed(mapping))[::-1] == ["a", "b", "c", "d"]
    assert list(mapping.values()) == [1, None, [3], 4] and [3] in mapping.values() and ("a", 1) in mapping.items()
    assert "b" in mapping and mapping["b"] is None and mapping.get("b", 7) is None and mapping.get("z", 7) == 7
    assert mapping.setdefault("b", 5) is None and mapping.setdefault("e", 5) == mapping["e"] == 5
    assert mapping.pop("b", 7) is None and mapping.pop("b", 7) == 7
    assert mapping.popitem() == ("e", 5) and mapping.popitem(last=False) == ("a", 1)
    del mapping["c"]
    mapping.delete("c")
    assert dict(mapping.items()) == {"d": 4}
    mapping.clear()
    for operation in (mapping.__getitem__, mapping.__delitem__, mapping.pop, lambda _: mapping.popitem()):
        with pytest.raises(KeyError):
            operation("d")


def test_scan_and_count_take_bounds_and_prefixes(mapping):
    keys = [b"a", "a", "a\0", "ab", "b", -10, 2, 10, ("a",), ("a", 2), ("a", 255, "x"), ("a\0", 1), ("ab", 1)]
    mapping.update(dict.fromkeys(keys))
    for arguments, expected in [
        ({}, keys),
        ({"start": 0, "end": 10}, [2]),
        ({"end": "a"}, [b"a"]),
        ({"prefix": "a"}, ["a", "a\0", "ab"]),
        ({"prefix": ("a",)}, keys[8:11]),
        ({"prefix": ("a", 255)}, keys[10:11]),
        ({"prefix": ("a",), "start": ("a", 3)}, keys[10:11]),
    ]:
        assert [key for key, _ in mapping.scan(**arguments)] == expected
        assert [key for key, _ in mapping.scan(**arguments, reverse=True, limit=2)] == expected[::-1][:2]
        assert mapping.count(**arguments) == len(expected)
    with pytest.raises(argosy.BadType, match="prefix"):
        mapping.scan(prefix=1)


def test_names_do_not_collide(db, users):
    users[1] = "one"
    assert [len(db.mapping(name)) for name in ("user", "users", "users\0", "users1")] == [0, 1, 0, 0]
    assert db[b"\xfe\x20users\x00\x31\x01\x01"] == b"\x63one", "the stored format must not change"
    for name in ("", "n" * 101, b"users"):
        with pytest.raises(argosy.BadInput, match="name of a mapping"):
            db.mapping(name)


def test_iteration_does_not_get_each_key_and_bool_does_not_count(db, users, monkeypatch):
    users.update(a=1, b=2)
    monkeypatch.setattr(db, "get", None)
    assert list(users.items()) == [("a", 1), ("b", 2)] and list(users.values()) == [1, 2] and 2 in users.values()
    monkeypatch.setattr(db, "count", None)
    assert users and users.keys()


def test_snapshot_is_fixed_and_read_only(db, users):
    users["a"] = 1
    with db.snapshot() as past:
        users["b"] = 2
        assert past.mapping("users") == {"a": 1} and len(past.mapping("users")) == 1
        with pytest.raises(argosy.BadInput, match="read-only"):
            past.mapping("users").pop("a")


def test_concurrent_calls_are_atomic(users):
    users.update((number, number) for number in range(24))
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(lambda _: users.popitem()[0], range(24))) == list(range(24))
        assert len(set(pool.map(lambda number: users.setdefault("winner", number), range(8)))) == 1
        assert sum(pool.map(lambda _: users.pop("winner", None) is not None, range(8))) == 1


def test_failed_update_writes_nothing(mapping, monkeypatch):
    with pytest.raises(argosy.BadInput, match="key 'b'"):
        mapping.update(a=1, b=object())
    monkeypatch.setattr(rows, "LARGE_TRANSACTION_KEYS_MAX", 5)
    with pytest.raises(argosy.BadInput, match="update too large"):
        mapping.update((number, 0) for number in range(10**12))
    assert not mapping


def test_clear_beyond_the_transaction_limit(db, users, monkeypatch):
    users.update(dict.fromkeys(range(9)))
    limit_writes(monkeypatch, db._core, 5)
    monkeypatch.setattr(range_delete, "BATCH_KEYS", 3)
    with pytest.raises(argosy.BadInput, match="too large"):
        users.clear()
    assert len(users) == 9
    users.clear(atomic=False)
    assert not users


def test_long_key_is_refused(users):
    users["k" * 4086] = 1
    assert list(users) == ["k" * 4086]
    with pytest.raises(argosy.BadInput, match="of mapping 'users' is too long"):
        users["k" * 4087] = 1


def test_default_codec_keeps_common_types(users):
    value = {1: {b"x"}, (1, 2): [Decimal("1.10"), UUID(int=5), datetime(2020, 1, 2, tzinfo=UTC), -(2**80), 0.5]}
    users["a"], users["b"] = value, (1, 2)
    assert (users["a"], users["b"]) == (value, (1, 2))
    assert {codec.encode_object.__code__, codec.decode_object.__code__} <= interrupts.CODEC_FUNCTIONS


def unstorable_values():
    cycle, deep, wide = [], [], []
    cycle += [cycle, cycle]
    for _ in range(5_000):
        deep = [deep]
    for _ in range(50):
        wide = [wide] * 1000
    return [object(), cycle, deep, wide, re.compile("a"), 2**40_000, "x" * (16 << 20), "\ud800"]


@pytest.mark.parametrize("name", ["cbor", "json"])
def test_unstorable_value_names_its_key(db, users, name):
    for value in unstorable_values():
        with pytest.raises(argosy.BadInput, match="cannot store the value for key 'a' of mapping 'users'"):
            db.mapping("users", codec=name)["a"] = value
    assert not users


@pytest.mark.parametrize(
    "data", [b"", b"\x01\x02", b"\x81" * 9999 + b"\x00", b"\x9b" + b"\x7f" * 8, b"\xd8\x1c\x81\xd8\x1d\x00"], ids=len
)
def test_undecodable_value_names_its_key_and_is_kept(db, users, data):
    db[users.prefix + argosy.pack("a")] = data
    for operation in (lambda: users["a"], lambda: users.pop("a"), users.popitem, lambda: list(users.values())):
        with pytest.raises(argosy.DecodeError, match="key 'a' of mapping 'users'"):
            operation()
    assert list(users) == ["a"] and "a" in users
    del users["a"]


def test_foreign_key_is_reported_and_can_be_cleared(db, users):
    db[users.prefix + b"\x99"] = b""
    with pytest.raises(argosy.DecodeError, match="not written through it"):
        list(users)
    users.clear()
    assert not users


@pytest.mark.parametrize(
    ("choice", "stored"),
    [
        ("json", '{"é":1}'.encode()),
        (json, b'{"\\u00e9": 1}'),
        (SimpleNamespace(dumps=lambda value: b"own", loads=lambda data: {"é": 1}), b"own"),
    ],
)
def test_other_codecs(db, users, choice, stored):
    mapping = db.mapping("users", codec=choice)
    mapping["a"] = {"é": 1}
    assert mapping["a"] == {"é": 1} and db[users.prefix + argosy.pack("a")] == stored


@pytest.mark.parametrize("choice", [pickle, marshal, "pickle", 0, SimpleNamespace(dumps=repr, loads=pickle.loads)])
def test_unsafe_and_invalid_codecs_are_refused(db, choice):
    with pytest.raises(argosy.BadInput, match='"cbor"'):
        db.mapping("users", codec=choice)


def test_special_decimals_durations_and_naive_times_come_back_as_they_were():
    values = [*map(Decimal, ("Infinity", "-Infinity", "NaN", "sNaN", "-0.00")), timedelta.min, timedelta.max]
    values += [datetime(2020, 1, 2, 3, 4, 5, 6, fold=1), {datetime.min: {timedelta(microseconds=-1)}}]
    with argosy.open(":memory:") as db:
        for value in (values, *values, {datetime.min: 1}, [1, {"a": [Decimal("NaN")]}]):
            db.mapping("m")[1] = value
            assert repr(db.mapping("m")[1]) == repr(value)


def test_earlier_releases_read_special_decimals_as_they_did():
    values = [*map(Decimal, ("Infinity", "-Infinity", "NaN", "-0.00"))]
    assert repr(cbor2.loads(encode_object(values))) == "[inf, -inf, nan, Decimal('0.00')]"


def test_has_every_method_of_a_dict_except_its_constructor(users):
    assert set(dir(dict)) - set(dir(users)) == {"fromkeys"}


def test_copies_and_unions_are_dicts_from_one_scan(mapping, monkeypatch):
    mapping.update(b=2, a=1)
    monkeypatch.delattr(sync.ObjectMapping, "__iter__")  # Reading key by key would mix snapshots.
    results = [mapping.copy(), mapping | mapping, mapping | {"b": 0, "c": 3}, {"b": 0, "c": 3} | mapping]
    assert results == [{"a": 1, "b": 2}, {"a": 1, "b": 2}, {"a": 1, "b": 0, "c": 3}, {"a": 1, "b": 2, "c": 3}]
    assert {type(each) for each in results} == {dict}
    assert mapping == {"a": 1, "b": 2}
    with pytest.raises(TypeError, match="unsupported operand"):
        mapping | [("c", 3)]
    with pytest.raises(TypeError, match="unsupported operand"):
        [("c", 3)] | mapping


def test_a_union_in_place_stores_all_items_or_none(mapping):
    original = mapping
    mapping |= {"a": 1}
    mapping |= [("b", 2)]
    with pytest.raises(argosy.BadInput):
        mapping |= {"c": 3, "d": object()}
    assert mapping is original and mapping == {"a": 1, "b": 2}
