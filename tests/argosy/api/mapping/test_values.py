"""Values read back equal or are refused, with and without a type, and only through the codec that wrote them."""

import json
from collections import OrderedDict, deque, namedtuple
from contextlib import suppress
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum, StrEnum
from math import nan
from typing import Any
from unittest import mock
from uuid import UUID
from zoneinfo import ZoneInfo

import cbor2
import freezegun
import msgspec
import pytest
import trio
from hypothesis import given
from hypothesis import strategies as st

import argosy
from argosy.api.mapping import values
from argosy.api.mapping.rows import RowFormat
from argosy.api.mapping.shapes import has_unknown
from argosy.api.mapping.typed import schema_of
from argosy.node.base.coroutine import Sleep
from argosy.txn.client.codec_records import CodecRecord, Description

MEETING = datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
State, Size = StrEnum("State", "OPEN CLOSED"), Enum("Size", "SMALL LARGE")


class Note(msgspec.Struct):
    text: str
    data: bytes


@dataclass
class Ticket:
    title: str
    state: State = State.OPEN
    tags: tuple[str, ...] = ()
    due: date | None = None
    sizes: dict[int, frozenset[Size]] = field(default_factory=dict)
    notes: list[Note] = field(default_factory=list)
    cost: tuple[Decimal, UUID, timedelta] | None = None


@dataclass
class Person:
    name: str
    seen: datetime | None = None
    born: date | None = None

    def __str__(self):
        return self.name


@dataclass
class Employee(Person):
    salary: int = 0


@dataclass
class Login:
    password: str = field(repr=False)

    def __post_init__(self):
        self.password = f"hash of {self.password}"


class Shout(msgspec.Struct):
    words: tuple[str, ...]

    def __str__(self):
        return "!"


@dataclass(eq=False, repr=False)
class Opaque:
    size: float


TIMES = st.datetimes(timezones=st.none() | st.timezones()) | st.datetimes().map(
    lambda each: each.replace(tzinfo=UTC, fold=0)
)
SCALARS = st.none() | st.booleans() | st.integers() | st.floats() | st.text() | st.binary() | st.decimals()
SCALARS |= st.uuids() | st.dates() | st.timedeltas() | st.fractions() | TIMES
KEYS = st.text() | st.integers() | st.tuples(st.integers(), st.tuples(st.dates()))
VALUES = st.recursive(
    SCALARS, lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(KEYS, inner), max_leaves=8
)
NOTES = st.lists(st.builds(Note, st.text(), st.binary()))
COSTS = st.tuples(st.decimals(allow_nan=False), st.uuids(), st.timedeltas())
TICKETS = st.builds(Ticket, state=..., tags=..., due=..., sizes=..., notes=NOTES, cost=st.none() | COSTS)


@pytest.fixture
def db():
    with argosy.open(":memory:") as opened:
        yield opened


def read_back(value, codec="cbor", value_type=Any):
    row_format = RowFormat("m", codec, value_type)
    return row_format.decode_value(0, row_format.encode_value(0, value))


def forget_checks(db):
    db._core.context.codec_checks.clear()


@given(VALUES)
def test_generated_values_read_back_with_their_types_and_zones(value):
    assert repr(read_back(value)) == repr(value)


@given(TICKETS, st.sampled_from(["cbor", "json"]))
def test_generated_objects_read_back_equal(ticket, codec):
    read = read_back(ticket, codec, Ticket)
    assert read == ticket and type(read.state) is State


@given(VALUES)
def test_the_fast_search_for_classes_finds_the_same(value):
    with mock.patch.object(values, "SMALL_DEPTH", 0):
        expected = values._find_classes(value)
    assert values._find_classes(value) == expected


FIELDS = st.sampled_from(["title", "notes", "text", "data", "other"])


@given(st.recursive(st.none() | FIELDS, lambda inner: st.lists(inner) | st.dictionaries(FIELDS, inner), max_leaves=5))
def test_the_fast_test_for_unknown_fields_misses_none(plain):
    for kind in Ticket, list[Note], dict[str, Ticket | None], namedtuple("Pair", "a b"):
        schema = schema_of(kind)
        with suppress(TypeError, AttributeError):
            assert not (schema.is_known(plain) and has_unknown(schema.shapes, plain))


def test_new_tags_are_pinned_and_other_values_keep_their_bytes():
    encode = RowFormat("m", "cbor").encode_value
    assert encode(0, (1,)) == b"\xd8\x1b\x82\x65tuple\x01"
    assert encode(0, MEETING) == b"\xd8\x1b\x84\x65zoned\x732027-10-31T02:30:00\x01\x6dEurope/Berlin"
    value = {(1, (2,)): [{(3, 4)}, datetime(2027, 1, 9, tzinfo=UTC), Decimal("1.5")]}
    assert encode(0, value) == cbor2.dumps(value)


def test_subclasses_and_nan_are_stored():
    value = OrderedDict(row=namedtuple("Row", "a b")(nan, State.OPEN))
    assert repr(read_back(value)) == "{'row': (nan, 'open')}"
    assert repr(read_back([MEETING], value_type=list[datetime])) == repr([MEETING])


@pytest.mark.parametrize(
    ("value", "codec", "value_type", "message"),
    [
        (deque([1]), "cbor", Any, r"changed, as \[1\]"),
        ([range(2)], "cbor", Any, "changed"),
        ((1, 2), "json", Any, "changed"),
        ({5: 1}, "json", Any, "changed"),
        ([Ticket("a")], "cbor", Any, "pass the type"),
        (Ticket(5), "cbor", Ticket, r"Expected `str`, got `int` - at `\$.title`"),
        (Ticket("a", tags=["list"]), "json", Ticket, "changed"),
        ({"title": "a"}, "cbor", Ticket, "changed"),
        (Employee("Ada", salary=5), "cbor", Person, "changed"),
        ([Login("secret")], "cbor", list[Login], "changed"),
        (Shout(["list"]), "cbor", Shout, "changed"),
        (True, "cbor", int, "Expected `int`"),
        (1, "cbor", "json", "codec='json'"),
    ],
)
def test_other_values_are_refused(value, codec, value_type, message):
    with pytest.raises(argosy.BadInput, match=message):
        read_back(value, codec, value_type)


def test_objects_that_differ_from_their_copies_are_compared_by_field():
    assert read_back(Opaque(1), value_type=Opaque).size == 1.0
    # A time in a repeated hour equals no time of another zone.
    assert read_back(Person("Ada", MEETING), "json", Person).seen.timestamp() == MEETING.timestamp()


@pytest.mark.parametrize("codec", ["cbor", "json"])
def test_types_work_while_the_time_is_frozen(codec):
    with freezegun.freeze_time("2020-01-02"):
        frozen_type = make_dataclass("Visit", [("at", datetime | None), ("on", date)])  # with freezegun's classes
        for value in Person("Ada", datetime.now(UTC), date.today()), frozen_type(datetime.now(), date.today()):
            assert read_back(value, codec, type(value)) == value
        assert read_back([date.today()]) == [date.today()]


def test_a_new_field_with_a_default_reads_old_items(db):
    db.mapping("tickets").update({1: {"title": "old"}, 2: {"title": 2}})
    tickets = db.mapping("tickets", Ticket)
    assert tickets[1] == Ticket("old")
    with pytest.raises(argosy.DecodeError, match="key 2 of mapping 'tickets': Expected `str`"):
        tickets.pop(2)
    assert len(tickets) == 2


READS = (
    lambda m: m["a"],
    lambda m: m.get_many(["a"]),
    lambda m: m.get_versioned("a"),
    lambda m: list(m.values()),
    lambda m: m.pop("a"),
    lambda m: m.popitem(),
    lambda m: m.setdefault("a"),
)
WRITES = (lambda m: m.put("b", 1), lambda m: m.add("a"), lambda m: m.update(b=1), lambda m: m.setdefault("b", 1))


def test_every_call_without_a_codec_uses_the_recorded_one(db):
    for number, call in enumerate((*READS, *WRITES)):
        results = []
        for name, codec in (f"named{number}", "json"), (f"recorded{number}", None):
            items = db.mapping(name, codec=codec)
            assert items.get("a") is None
            db.mapping(name, codec="json")["a"] = 5
            result = call(items)
            results.append(
                (result[0] if call is READS[2] else call in READS and result, db.mapping(name, codec=json).copy())
            )
        assert results[0] == results[1]


def test_every_call_refuses_another_codec(db):
    stock = db.mapping("stock", codec="cbor")
    assert stock.get("a") is None and list(stock.scan()) == []  # These must not count as checks.
    with stock.watch() as watch:
        db.mapping("stock", codec="json")["a"] = 5
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            next(watch)
    for call in (*READS, *WRITES):
        with pytest.raises(argosy.BadInput, match="'json', not 'cbor'"):
            call(stock)
        with db.transaction() as tx, pytest.raises(argosy.BadInput, match="'json', not 'cbor'"):
            call(tx.mapping("stock", codec="cbor"))
    with pytest.raises(argosy.BadInput, match="'json', not 'cbor'"):
        stock.batch({"b": 1})
    assert list(db.scan()) == [(stock.prefix + argosy.pack("a"), b"5")]
    assert db.mapping("stock", codec=json).copy() == {"a": 5}


async def test_async_iteration_refuses_another_codec():
    async with argosy.open(":memory:") as db:
        await db.mapping("stock", codec="json").put("a", 5)
        stock = db.mapping("stock", codec="cbor")
        for items in stock.items(), stock.values():
            with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
                await anext(items)
            assert await anext(items, None) is None


def test_the_codec_of_existing_items_is_never_guessed_but_can_be_set(db):
    stock, as_json = db.mapping("stock", codec="cbor"), db.mapping("stock", codec="json")
    db[stock.prefix + argosy.pack("a")] = "5"
    stock["b"] = None
    forget_checks(db)
    assert as_json["a"] == 5
    db.set_codec("stock", "json")
    with pytest.raises(argosy.DecodeError):
        stock["a"]
    db.set_codec("stock", None)
    assert stock["b"] is None


@pytest.mark.parametrize("is_recorded", [True, False])
def test_a_connection_checks_once_for_reading_and_once_for_writing(db, monkeypatch, is_recorded):
    db.mapping("m")[0] = 0
    db.set_codec("m", "cbor" if is_recorded else None)
    reads, read = [], CodecRecord.read
    monkeypatch.setattr(CodecRecord, "read", lambda *arguments: reads.append(1) or read(*arguments))
    for number in range(3):
        db.run(lambda tx: tx.mapping("m").put(1, tx.mapping("m")[0]))
        assert db.mapping("m").add(2) == number + 1
    assert len(reads) == 2


def test_first_writers_do_not_conflict_and_a_snapshot_records_nothing(db):
    with db.snapshot() as past, pytest.raises(argosy.BadInput):
        past.mapping("m", codec="json")[1] = 1
    with db.transaction() as first, db.transaction() as second:
        first.mapping("m")[1] = 1
        forget_checks(db)
        second.mapping("m")[2] = 2
    assert db.mapping("m").copy() == {1: 1, 2: 2}


def test_a_transaction_sees_a_record_that_is_newer_than_its_snapshot(db):
    with db.transaction() as tx:
        tx.get("fixes the snapshot")
        tx.mapping("m", codec="json")[1] = 5
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            tx.mapping("m", codec="cbor")[1]


def test_only_one_of_two_first_writers_records_its_codec(db):
    record, run = RowFormat("m", "cbor").record, db.runner.run
    first, second = db._core.begin(), db._core.begin()
    for codec, transaction in ("cbor", first), ("json", second):
        assert run(record.extend(Description(codec), transaction)).codec == codec
    run(first.commit())
    with pytest.raises(argosy.Aborted):
        run(second.commit())


def test_a_backup_keeps_the_record(db, tmp_path):
    db.mapping("stock", codec="json")["a"] = 5
    db.backup(tmp_path / "backup")
    with argosy.open(":memory:") as copy:
        copy.restore(tmp_path / "backup")
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            copy.mapping("stock", codec="cbor")["a"]


def test_a_restore_drops_the_records_of_cleared_mappings(db, tmp_path):
    db.mapping("stock", codec="json")["a"] = db.mapping("unrecorded", codec="json")["a"] = 5
    db.set_codec("unrecorded", None)
    db.backup(tmp_path / "backup")
    with argosy.open(":memory:") as copy:
        for name in "stock", "unrecorded":
            copy.mapping(name)["a"] = 1
            copy.mapping(name).clear()
        copy.restore(tmp_path / "backup")
        assert copy.mapping("stock", codec="json")["a"] == copy.mapping("unrecorded", codec="json")["a"] == 5
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            copy.mapping("stock", codec="cbor")["a"]


def test_a_queue_takes_types_and_joins_a_transaction(db):
    jobs = db.queue("jobs", Ticket)
    with pytest.raises(ZeroDivisionError), db.transaction() as tx:
        tx.queue("jobs", Ticket).put(Ticket("rolled back"))
        raise ZeroDivisionError
    db.run(lambda tx: (tx.queue("jobs", Ticket).put(Ticket("a")), jobs.put(Ticket("b"), tx=tx)))
    assert [each.value for each in jobs.peek()] == [Ticket("a"), Ticket("b")]
    assert db.run(lambda tx: tx.queue("jobs", Ticket).pop()).value == Ticket("a")
    with pytest.raises(argosy.BadInput, match="a new item of queue 'jobs'"):
        jobs.put(b"bytes")
    for call in lambda queue: queue.put(5), lambda queue: queue.take():
        with pytest.raises(argosy.BadInput, match="'cbor', not 'json'"):
            call(db.queue("jobs", codec="json"))
    with jobs.take() as item:
        assert (item.value, item.deliveries) == (Ticket("b"), 1)
    assert db.queues() == {}


def test_a_consumer_of_an_empty_queue_checks_the_codec_that_is_recorded_later(db):
    with pytest.raises(TimeoutError):
        db.queue("jobs", int).take(timeout=0)
    db.queue("jobs", codec="json").put(5)
    with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
        db.queue("jobs", int, codec="cbor").take()
    assert db.queue("jobs", int).take(timeout=5).value == 5


def test_items_move_only_to_a_queue_of_their_codec(db):
    jobs = db.queue("jobs", codec="json", max_deliveries=1, dead_letter="cbor")
    jobs.put(5)
    db.queue("cbor", codec="cbor").put(1)
    jobs.take().release()
    for call in lambda: jobs.requeue("cbor"), jobs.take:
        with pytest.raises(argosy.BadInput, match="'cbor', not 'json'"):
            call()
    assert jobs.requeue("new") == 1
    with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
        db.queue("new", int, codec="cbor").peek()


def test_a_read_of_the_past_checks_the_present_record(db):
    version = db.put(db.mapping("stock").prefix + argosy.pack("a"), "5")
    db.next_id()
    db.set_codec("stock", "json")
    with db.snapshot(at=version) as past, pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
        past.mapping("stock", codec="cbor")["a"]


def test_an_undecodable_queue_item_is_kept_and_lets_the_next_one_pass(db):
    jobs = db.queue("jobs", int)
    db.queue("jobs", str).put("text")
    jobs.put(2)
    assert db.run(jobs.pop).value == 2 and db.run(jobs.pop) is None
    assert [each.value for each in db.queue("jobs", str).peek()] == ["text"]


def test_a_transaction_cannot_commit_a_pop_that_has_failed(db):
    db.queue("jobs", str).put("text")
    with pytest.raises(argosy.DecodeError, match="not committed"), db.transaction() as tx:
        with pytest.raises(argosy.DecodeError, match="queue 'jobs'"):
            tx.queue("jobs", codec="json").pop()
        tx.put("done", "")
    assert db.queues() == {"jobs": 1} and "done" not in db


async def test_a_take_that_is_cancelled_during_the_check_returns_its_item(monkeypatch):
    reads = []

    def read(*_):  # The first read finds an empty queue, and the second is cancelled.
        reads.append(1)
        if len(reads) == 2:
            scope.cancel()
            yield Sleep(60.0)

    async with argosy.open(":memory:") as db:
        await db.queue("jobs", int, codec="cbor").put(5)
        monkeypatch.setattr(CodecRecord, "read", read)
        with trio.CancelScope() as scope:
            await db.queue("jobs", int).take()
        monkeypatch.undo()
        assert (await db.queue("jobs", int).take(timeout=5)).value == 5


async def test_an_async_transaction_notices_a_put_to_its_queue_without_await():
    async with argosy.open(":memory:") as db:
        with pytest.raises(RuntimeError, match="never awaited"):
            async with db.transaction() as tx:
                call = tx.queue("jobs", int).put(1)
        call.close()
        await db.run(lambda tx: tx.queue("jobs", int).put(2))
        async with db.queue("jobs", int).take() as item:
            assert item.value == 2
