"""The types of values, keys and bounds, and the fields that a type does not know."""

from collections import deque
from contextlib import aclosing
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time
from ipaddress import IPv4Address, IPv6Interface, IPv6Network
from itertools import product
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from zoneinfo import ZoneInfo

import cbor2
import msgspec
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st

import argosy
import argosy.testing
from argosy.api import arguments
from argosy.api.mapping import formats
from argosy.txn.protocol.counters import COUNTER_MAX, COUNTER_MIN, CborAddition

type Tree = int | list[Tree] | dict[str, Tree]
DAY, NOON = date(2027, 3, 1), datetime(2027, 3, 1, 12, tzinfo=UTC)


class Cat(pydantic.BaseModel, extra="forbid", strict=True):
    kind: Literal["cat"] = "cat"
    born: date = pydantic.Field(alias="bornOn")


class Dog(pydantic.BaseModel):
    kind: Literal["dog"] = "dog"
    barks: bool = True


class Home(pydantic.BaseModel):
    pet: Cat | Dog
    rooms: dict[str, list["Home"]] = {}


class Toy(pydantic.BaseModel):
    name: str


class Basket(pydantic.BaseModel):
    first: Dog | Toy | None = None
    others: deque[Dog] = deque()
    notes: pydantic.JsonValue = None


class Gift(pydantic.BaseModel):
    toys: Toy | dict[str, Toy] | None = None
    prices: Toy | dict[str, int] | None = None


class Renamed(pydantic.BaseModel):
    color: str

    @pydantic.model_validator(mode="before")
    @classmethod
    def rename(cls, plain):
        return prefer_colour(plain)


def prefer_colour(plain):
    return plain | {"color": plain["colour"]} if "colour" in plain else plain


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


@dataclass
class Node:
    name: str
    children: dict[str, Node] = field(default_factory=dict)


@dataclass(frozen=True)
class Tag:
    name: str
    detail: Any = field(default=None, compare=False)


class Square(msgspec.Struct, tag=True, forbid_unknown_fields=True):
    side: int


class Circle(msgspec.Struct, tag=True, rename="upper"):
    radius: int


class Row(msgspec.Struct, array_like=True, tag="row"):
    a: int
    b: int = 0


class Options(TypedDict, total=False):
    color: str


@pytest.fixture
def db():
    with argosy.open(":memory:") as opened:
        yield opened


@pytest.mark.parametrize("codec", ["cbor", "json"])
def test_further_types_read_back(db, codec):
    home = Home(pet=Cat(bornOn=DAY), rooms={"shed": [Home(pet=Dog())]})
    cases = {
        Home: home,
        list[Home] | None: [home],
        pydantic.RootModel[list[Dog]]: pydantic.RootModel[list[Dog]]([Dog()]),
        tuple[Path, IPv4Address]: (Path("in/a.csv"), IPv4Address("192.0.2.1")),
        tuple[IPv6Network, IPv6Interface]: (IPv6Network("2001:db8::/32"), IPv6Interface("2001:db8::1/32")),
        list[Tree]: [1, [2, {"a": [3]}]],
    }
    for number, (kind, value) in enumerate([*cases.items(), (Annotated[int, []], 1)]):
        db.mapping(f"m{number}", kind, codec=codec)[1] = value
        assert repr(db.mapping(f"m{number}", kind)[1]) == repr(value)


@pytest.mark.parametrize(
    ("kind", "value", "message"),
    [
        (Tree, [1, ["text"]], "got `str`"),
        (make_dataclass("Forest", [("tree", Tree)]), None, "a recursive alias must not be"),
        (Login, Login(password="secret"), "changed"),
        (Any, Dog(), "pass the type"),
        (Path, 5, "Expected `str`"),
        (Tag, Tag("a", Tag("b")), "changed"),
        (frozenset[Tag], frozenset([Tag("a", Tag("b"))]), "changed"),
        (time, time(9, tzinfo=ZoneInfo("Europe/Berlin")), "changed"),
    ],
)
def test_a_value_that_would_change_is_refused_and_records_no_codec(db, kind, value, message):
    with pytest.raises(argosy.BadInput, match=message):
        db.mapping("m", kind)[1] = value
    db.mapping("m", codec="json")[1] = 1


@pytest.mark.parametrize("codec", ["cbor", "json"])
@pytest.mark.parametrize(
    ("kind", "stored", "written", "result"),
    [
        (Options, {"color": "red", "x": 1}, {}, {"x": 1}),
        (Row, ["row", 1, 2, 3], Row(5), ["row", 5, 0, 3]),
        (Square | Circle, {"type": "Square", "side": 1, "x": 1}, Square(2), {"type": "Square", "side": 2, "x": 1}),
        (Square | Circle, {"type": "Square", "side": 1, "x": 1}, Circle(2), {"type": "Circle", "RADIUS": 2}),
        (Options | None, {"x": 1}, None, None),
        (list[Options], [{"x": 1}], [], []),
        (list[Options], [{"x": 1}, {"x": 2}], [{}], argosy.BadInput),
        (tuple[int, Options], [1, {"x": 1}], (2, {}), [2, {"x": 1}]),
        (
            Node,
            {"name": "a", "children": {"b": {"name": "b", "x": 1}, "c": {"name": "c", "x": 2}}},
            Node("a", {"b": Node("B")}),
            {"name": "a", "children": {"b": {"name": "B", "children": {}, "x": 1}}},
        ),
        (
            Home,
            {"pet": {"kind": "cat", "born": "2020-01-01", "barks": False}},
            Home(pet=Cat(bornOn=DAY)),
            {"pet": {"kind": "cat", "born": "2027-03-01", "barks": False}, "rooms": {}},
        ),
        (
            Basket,
            {"first": {"barks": True, "x": 1}},
            Basket(first=Dog(), notes={"a": [1]}),
            {"first": {"kind": "dog", "barks": True, "x": 1}, "others": [], "notes": {"a": [1]}},
        ),
        (
            Gift,
            {"toys": {"name": "a", "x": 1}, "prices": {"a": 1, "b": 2}},
            Gift(toys=Toy(name="b"), prices={"a": 1}),
            {"toys": {"name": "b", "x": 1}, "prices": {"a": 1}},
        ),
        (
            Gift,
            {"toys": {"a": {"name": "a", "x": 1}}},
            Gift(toys={"a": Toy(name="b")}),
            {"toys": {"a": {"name": "b", "x": 1}}, "prices": None},
        ),
        (Basket, {"others": [{"x": 1}]}, Basket(others=deque([Dog(barks=False)])), argosy.BadInput),
    ],
)
def test_a_write_keeps_unknown_fields(db, codec, kind, stored, written, result):
    plain, typed = db.mapping("m", codec=codec), db.mapping("m", kind)
    plain[1] = stored
    typed[1]
    if result is argosy.BadInput:
        with pytest.raises(result, match="changes a list"):
            typed[1] = written
    else:
        typed[1] = written
    assert msgspec.json.decode(msgspec.json.encode(plain[1])) == (stored if result is argosy.BadInput else result)


def test_a_connection_that_has_met_no_unknown_field_replaces_items_with_one_request(db):
    plain, typed = db.mapping("m"), db.mapping("m", Options)
    typed[1] = plain[2] = {}
    plain[1] = {"x": 1}
    with db.trace() as trace:
        typed[1] = {}
    assert len(trace.requests) == 1 and plain[1] == {}


def test_an_upgrade_renames_and_drops_fields(db):
    def upgrade(plain):
        plain.pop("obsolete", None)
        return {"color" if name == "colour" else name: value for name, value in plain.items()}

    db.mapping("m")[1] = {"colour": "red", "obsolete": 1, "newer": 2}
    items = db.mapping("m", Options, upgrade=upgrade)
    items[1] = items[1]
    assert db.mapping("m")[1] == {"color": "red", "newer": 2}
    with pytest.raises(argosy.BadInput, match="changed"):  # It would apply again at each read.
        db.mapping("cents", int, upgrade=lambda plain: 100 * plain)[1] = 5


@pytest.mark.parametrize(("kind", "upgrade"), [(Renamed, None), (Options, prefer_colour)])
def test_a_write_is_refused_if_a_kept_field_would_override_it(db, kind, upgrade):
    db.mapping("m")[1] = {"colour": "red"}
    items = db.mapping("m", kind, upgrade=upgrade)
    items[1] = items[1]
    with pytest.raises(argosy.BadInput, match=r"read back changed.*drop those fields"):
        items[1] = kind(color="blue")


def test_a_batch_that_merges_writes_large_values_in_small_transactions(db, monkeypatch):
    monkeypatch.setattr(arguments, "CHUNK_BYTES", 2_000)
    db.mapping("m").update({key: {"x": key} for key in range(4)})
    items, counts = db.mapping("m", Options), []
    assert items.batch(((key, {"color": "r" * 1_000}) for key, _ in items.items()), counts.append) == 4
    assert counts == [2, 4] and db.mapping("m")[3] == {"color": "r" * 1_000, "x": 3}


def test_a_thread_never_writes_with_the_codec_that_another_is_replacing(db, monkeypatch):
    db.mapping("m", codec="json")[1] = 0
    db.mapping("m")[1] = 0  # The connection now knows the codec for handles that name none.
    items = db.mapping("m", int)

    def write_meanwhile(*arguments):
        monkeypatch.undo()
        items[2] = 5
        return formats.TypedCodec(*arguments)

    monkeypatch.setattr(formats, "TypedCodec", write_meanwhile)
    items[1] = 5
    assert [value for _, value in db.scan(prefix=items.prefix)] == [b"5", b"5"]


def test_names_of_positions_are_recorded_wherever_a_class_is_used(db):
    point, turned = (NamedTuple("T", [(name, int) for name in names]) for names in ("xy", "yx"))
    place, other = (make_dataclass("Place", [("at", each)]) for each in (point, turned))
    trip = make_dataclass("Trip", [("start", place), ("end", place)])
    db.mapping("m", trip)[1] = trip(place(point(1, 2)), place(point(3, 4)))
    with pytest.raises(argosy.DecodeError, match=r"at '\$\.end\.at'"):
        db.mapping("m", make_dataclass("Trip", [("end", other)]))[1]


def test_names_of_positions_can_grow_but_not_change(db):
    short, long, other = (NamedTuple("T", [(name, int) for name in names]) for names in ("a", "ab", "ac"))
    db.mapping("m", list[short])[1] = [short(1)]
    db.mapping("m", list[long])[2] = [long(1, 2)]
    assert db.mapping("m", list[short])[2] == [short(1)]
    with pytest.raises(argosy.DecodeError, match=r"\('a', 'b'\) by position at '\$\[\]', not \('a', 'c'\)"):
        db.mapping("m", list[other])[2]
    db.set_codec("m", "cbor")
    assert db.mapping("m", list[other])[2] == [other(1, 2)]


@pytest.mark.parametrize(
    ("keys", "good", "bad"),
    [
        ([1, 2], [0, 9, -1], ["9", b"", DAY, (1,), ()]),
        ([None, 1], [0], ["9"]),
        ([DAY], [date.max], [NOON, "2030"]),
        (
            [("de", NOON), ("eu", NOON)],
            [("eu",), ("eu", None), ("eu", NOON, 1), ("fr", 1), ()],
            [("eu", DAY), "eu", (1,)],
        ),
        ([((1, 2), 3)], [((1,),), ((1, 5),)], [((1, "2"),), ((1, 2), "3"), (1,)]),
        (["a", 1, (DAY,)], ["z", -5, (DAY, 1)], [b"", DAY]),
        ([], [1, "a"], []),
    ],
)
def test_a_bound_must_have_the_type_of_a_stored_key(db, keys, good, bad):
    items = db.mapping("m")
    items.update(dict.fromkeys(keys))
    for method, name in product((items.count, items.scan, items.watch, items.delete_range), ("start", "end")):
        for bound in bad:
            with pytest.raises(argosy.BadInput, match="does not have the type"):
                method(**{name: bound})
    for bound in good:
        assert items.count(end=bound) + items.count(start=bound) == len(keys)
    assert all(len(list(items.scan(after=bound))) <= len(keys) for bound in bad)
    items.clear()


def test_the_neighbors_of_a_bound_cause_no_conflict(db):
    db.mapping("m").update({1: 0, 5: 0, 9: 0})
    with db.transaction() as tx:
        assert tx.mapping("m").delete_range(4, 6) == 1
        db.mapping("m").update({1: 1, 3: 1, 7: 1, 9: 1})


def test_a_declared_type_of_keys_is_checked(db):
    items = db.mapping("m", key_type=tuple[date, int | None])
    items[DAY, 1] = items[DAY, None] = 0
    for key in DAY, (DAY,), (NOON, 1), (DAY, "1"), (DAY, 1, 1):
        with pytest.raises(argosy.BadInput, match="declared type"):
            items[key] = 0
    assert items.count((DAY,)) == items.count(prefix=(DAY,)) == 2
    db.mapping("m")["stray"] = 0
    with pytest.raises(argosy.DecodeError, check=lambda error: error.key == "stray"):
        list(items)
    assert len(list(items.scan(after="stray"))) == 2
    with pytest.raises(argosy.BadInput, match="key_type must be"):
        db.mapping("m", key_type=float)


async def test_an_async_scan_checks_its_bounds_and_can_be_closed():
    async with argosy.open(":memory:") as db:
        items = argosy.DeclaredMapping("m", int)(db)
        await items.update({1: 1, 2: 2})
        with pytest.raises(argosy.BadInput, match="does not have the type"):
            await anext(items.scan("1"))
        async with aclosing(items.values()) as values:
            assert await anext(values) == 1
        assert await anext(values, None) is None


def test_an_error_in_the_arguments_names_the_class_that_was_called(db):
    with pytest.raises(TypeError, match=r"^Database\.put\(\) missing"):
        db.put("a")
    with db.transaction() as tx, pytest.raises(TypeError, match=r"^Transaction\.ttl\(\) missing"):
        tx.ttl()


EDGES = st.builds(
    lambda bits, step, sign: sign * (1 << bits) + step, st.integers(0, 64), st.integers(-1, 1), st.sampled_from((1, -1))
)


@given(EDGES | st.integers(-30, 30), st.binary(max_size=10))
def test_a_counter_in_cbor_is_what_the_codec_reads_and_writes(number, data):
    counter, fits = CborAddition(0), COUNTER_MIN <= number <= COUNTER_MAX
    assert counter.parse(cbor2.dumps(number)) == (number if fits else None)
    assert not fits or counter.format(number) == cbor2.dumps(number)
    assert counter.parse(cbor2.dumps(number) + b"\x00") is None
    assert counter.parse(data) is None or counter.parse(data) == cbor2.loads(data)


@pytest.mark.parametrize(("codec", "kind"), list(product(("cbor", "json"), (Any, int))))
def test_all_ways_to_add_refuse_the_same_values(db, codec, kind):
    declared = argosy.DeclaredMapping("m", kind, codec=codec)
    for stored, ttl in product(("5", True, 5.0, None, COUNTER_MAX, COUNTER_MIN - 1), (None, 600)):
        db.mapping("m", codec=codec)[1] = stored
        with pytest.raises(argosy.NotACounter):
            declared(db).add(1, ttl=ttl)
        with pytest.raises(argosy.NotACounter), db.transaction() as tx:
            declared(tx).add(1, ttl=ttl)


@pytest.mark.parametrize("codec", ["cbor", "json"])
def test_an_add_with_a_ttl_to_an_existing_item_is_one_request(db, codec):
    items = db.mapping("m", int, codec=codec)
    items.add(1, ttl=600)
    with db.trace() as trace:
        assert items.add(1, ttl=600) == 2
    assert len(trace.requests) == 1


@pytest.mark.parametrize("keys", ["a", "az"])
def test_adds_to_cbor_do_not_conflict_in_one_range_or_across_two(keys):
    with argosy.testing.cluster(nodes=1) as cluster:
        db = cluster.database
        items = db.mapping("m")
        db.split(items.prefix + argosy.pack("m"))
        assert [items.add(key, 20, ttl=600) for key in keys] == [20] * len(keys)
        with db.transaction() as tx:
            tx.add("plain", 5)
            for key in keys:
                tx.mapping("m").add(key, -300, maximum=0)
                assert items.add(key, 5) == 25
        assert items.copy() == dict.fromkeys(keys, -275) and items.ttl("a") < 700 and db["plain"] == b"5"
        with pytest.raises(argosy.OutOfBounds, match=r"mapping:m\['a'\]: its value is -275"):
            items.add("a", minimum=0)
