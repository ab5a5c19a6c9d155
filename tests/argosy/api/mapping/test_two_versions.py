"""No path changes or loses a value while two versions of a program share data, and the model notices if one does."""

from contextlib import nullcontext
from operator import eq

import pytest

import argosy
from argosy.api.coordination.recipes.queues import QueueFormat
from argosy.api.mapping import equality, rows, shapes, watch
from argosy.api.mapping.formats import ValueFormat
from argosy.backup.copies.keys import KeyCopy
from argosy.cli import keys, queues
from argosy.cli.support import notation
from argosy.cli.support.target import Target
from argosy.sql.planner.binding import own_order
from argosy.sql.storage import user_keys
from argosy.txn.client.codec_records import Description
from argosy.txn.client.context import Refusal
from argosy.txn.protocol.counters import CborAddition
from argosy.txn.recipes.queue import KvQueue
from tests.argosy.api.mapping.program_model import CODECS, Model


def skip(*_):
    yield from ()


def refuse_at_once(self, error):
    raise error


def decode_all(row_format, has_previous, _, batch):
    return watch.MappingBatch(
        batch.timestamp, [watch._decode_change(row_format, False, each) for each in batch.changes]
    )


def ignore_the_record(self, database, writing=False):
    self._extended = database.context.extended_mappings
    return True


def expect_no_positions(self, codec, expect=ValueFormat._expect):
    expect(self, codec)
    self._wanted = Description(codec)


def named_codec(name, named, transaction, checked=user_keys._checked_codec):
    return named or (yield from checked(name, named, transaction))


FAULTS = {
    "a handle ignores the record": (ValueFormat, "is_checked", ignore_the_record),
    "a raw queue ignores the record": (
        QueueFormat,
        "is_checked",
        lambda self, *a, **k: self._is_raw or ValueFormat.is_checked(self, *a, **k),
    ),
    "SQL ignores the record": (user_keys, "_checked_codec", named_codec),
    "a copy has no record": (KeyCopy, "_describe_mappings", skip),
    "dead letters have no record": (KvQueue, "pass_on_codec", skip),
    "a command takes an item as a plain key": (
        keys,
        "_parse_item",
        lambda key, _: (notation.parse(key, "", None), None),
    ),
    "a command does not decode jobs": (queues, "describe", lambda *_: None),
    "a put drops unknown fields": (ValueFormat, "must_merge", False),
    "a list is merged by position": (shapes, "is_equal", lambda *_: True),
    "fields shift": (ValueFormat, "_expect", expect_no_positions),
    "a bad change costs its batch": (watch, "_decode", decode_all),
    "a bad job blocks the others": (QueueFormat, "decode_or_explain", QueueFormat.decode),
    "a bad job is lost": (KvQueue, "set_aside", skip),
    "a dead letter has no history": (KvQueue, "write_note", skip),
    "the check trusts ==": (equality, "is_equal", eq),
    "a bound can have any type": (rows, "check_bound", skip),
    "an add with a TTL is refused at the call": (Refusal, "__init__", refuse_at_once),
    "a range adds in decimal": (CborAddition, "format", lambda _, number: b"%d" % number),
    "JSONB sorts as text": (own_order, "_JSONB_KEY", lambda _: b""),
}


def run_model(folder, monkeypatch, seed, codec, rounds):
    with argosy.open(":memory:") as db:
        monkeypatch.setattr(Target, "open_database", lambda *_, **__: nullcontext(db))
        Model(db, folder, seed, codec).run(rounds)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("codec", CODECS)
@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 8))])
def test_no_value_is_changed_or_lost(tmp_path, monkeypatch, seed, codec):
    run_model(tmp_path, monkeypatch, seed, codec, rounds=12 if seed else 3)


@pytest.mark.long
@pytest.mark.parametrize("fault", FAULTS)
def test_the_model_finds_each_fault(tmp_path, monkeypatch, fault):
    monkeypatch.setattr(*FAULTS[fault])
    with pytest.raises((AssertionError, argosy.ArgosyError)):
        for codec in "json", "cbor":
            run_model(tmp_path / codec, monkeypatch, 1, codec, rounds=12)
