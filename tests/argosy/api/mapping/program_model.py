"""Two versions of a program, which use the same mappings and queues in every way, and a model of the result."""

import json
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import date
from enum import Enum
from random import Random
from typing import NamedTuple

import msgspec
import pytest
from click.testing import CliRunner

import argosy
from argosy import dbapi
from argosy.cli import keys, queues


class Packed:
    dumps, loads = staticmethod(msgspec.msgpack.encode), staticmethod(msgspec.msgpack.decode)


CODECS = {"cbor": "cbor", "json": "json", "custom": Packed}
OldState, NewState = Enum("State", {"OPEN": "open"}), Enum("State", {"OPEN": "open", "HELD": "held"})


class OldUse(NamedTuple):
    calls: int
    size: int


class NewUse(NamedTuple):
    calls: int
    size: int
    errors: int = 0


class ShiftedUse(NamedTuple):
    size: int
    errors: int = 0


@dataclass
class OldSeat:
    user: str


@dataclass
class NewSeat:
    user: str
    role: str = ""


@dataclass
class Old:
    quota: int
    state: OldState
    use: OldUse
    seats: list[OldSeat]
    owner: OldSeat = field(compare=False)


@dataclass
class New:
    quota: int
    state: NewState
    use: NewUse
    seats: list[NewSeat]
    owner: NewSeat
    suspended: bool = False


@dataclass
class Shifted:
    use: ShiftedUse


@dataclass
class Admin(OldSeat):
    rights: str


@contextmanager
def refused(error=argosy.BadInput):
    """Fail with AssertionError unless the block raises."""
    with suppress(error):
        yield
        raise AssertionError("the call was not refused")


def command(function, *arguments):
    result = CliRunner().invoke(function, [*map(str, arguments), "--data", "."], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


class Model:
    """The steps are the methods that start with `do_`. `accounts`, `counters` and `jobs` are what must be stored."""

    def __init__(self, db, folder, seed, codec):
        self.db, self.folder, self.rng, self.codec = db, folder, Random(seed), codec
        self.sql = dbapi.connect(db, autocommit=True)
        self.accounts, self.counters, self.jobs, self.serial = {}, {"a": 5}, {}, 0
        self.connections = {}
        db.mapping("counters", int, codec=CODECS[codec])["a"] = 5
        db.queue("jobs", New, codec=CODECS[codec]).put(self.new_value())
        db.queue("jobs").purge()
        db.mapping("accounts", New, codec=CODECS[codec])[0] = self.accounts[0] = self.new_value()

    def run(self, rounds):
        steps = [getattr(self, each) for each in dir(self) if each.startswith("do_")]
        try:
            for _ in range(rounds):
                for step in self.rng.sample(steps, len(steps)):
                    step()
                    self.check(self.connect(New))
        finally:
            self.sql.close()

    def connect(self, version):
        """Return the database with what the connection of this version has learned, and with nothing else."""
        context = self.db._core.context
        context.codec_checks, context.extended_mappings = self.connections.setdefault(version, ({}, set()))
        return self.db

    def options(self):
        return {"codec": CODECS[self.codec]} if self.codec == "custom" or self.rng.random() < 0.3 else {}

    def new_value(self, state=None):
        rng = self.rng
        self.serial += 1
        seats = [NewSeat(f"u{number}", rng.choice("rw")) for number in range(rng.randrange(3))]
        use = NewUse(*rng.sample(range(1, 99), 3))
        return New(self.serial, state or NewState.OPEN, use, seats, NewSeat("ada", "boss"), True)

    def check(self, db, prefix=""):
        assert db.mapping(f"{prefix}accounts", New, **self.options()).copy() == self.accounts
        assert db.mapping(f"{prefix}counters", **self.options()).copy() == self.counters
        entries = [each for name in ("jobs", "dead") for each in db.queue(name, New, **self.options()).peek()]
        assert Counter(each.id for each in entries) == Counter(self.jobs.keys())
        assert {each.id: each.value for each in entries} == self.jobs

    def readable_key(self):
        return self.rng.choice([key for key, value in self.accounts.items() if value.state is NewState.OPEN])

    def do_restart(self):
        self.connections.pop(self.rng.choice((Old, New)), None)

    def do_put(self):
        key, value = self.rng.randrange(6), self.new_value()
        self.connect(New).mapping("accounts", New, **self.options())[key] = self.accounts[key] = value

    def do_edit_with_the_old_version(self):
        db, key, declared = (
            self.connect(Old),
            self.readable_key(),
            argosy.DeclaredMapping("accounts", Old, **self.options()),
        )

        def edited(old):
            return replace(old, quota=old.quota + 1, use=old.use._replace(calls=0), owner=OldSeat("bob"))

        def put_if_unchanged(items):
            value, version = items.get_versioned(key)
            assert items.put(key, edited(value), if_version=version) == items.get_versioned(key)[1] > version
            with refused(argosy.VersionMismatch):
                items.put(key, value, if_version=version)

        self.rng.choice(
            (
                lambda items: items.put(key, edited(items[key])),
                lambda items: items.put(key, edited(items[key]), keep_ttl=True),
                lambda _: db.run(lambda tx: declared(tx).put(key, edited(declared(tx)[key]))),
                lambda items: items.update({key: edited(items[key])}),
                lambda items: items.batch((each, edited(value)) for each, value in items.scan(key, key + 1)),
                put_if_unchanged,
            )
        )(declared(db))
        new = self.accounts[key]
        self.accounts[key] = replace(
            new, quota=new.quota + 1, use=new.use._replace(calls=0), owner=NewSeat("bob", "boss")
        )

    def do_write_back_after_a_newer_write(self):
        key = self.readable_key()
        old = self.connect(Old).mapping("accounts", Old, **self.options())[key]
        self.accounts[key] = replace(self.accounts[key], suspended=not self.accounts[key].suspended)
        self.connect(New).mapping("accounts", New, **self.options())[key] = self.accounts[key]
        self.connect(Old).mapping("accounts", Old, **self.options())[key] = old

    def do_edit_a_list(self):
        items, key = self.connect(Old).mapping("accounts", Old, **self.options()), self.readable_key()
        old = items[key]
        if old.seats:
            with refused():
                items[key] = replace(old, seats=[OldSeat("eve"), *old.seats])
        else:
            items[key] = replace(old, seats=[OldSeat("eve")])
            self.accounts[key] = replace(self.accounts[key], seats=[NewSeat("eve")])
            self.connect(New).mapping("accounts", New, **self.options())[key] = self.accounts[key]

    def do_what_must_be_refused(self):
        db, key = self.connect(Old), self.readable_key()
        items, other = db.mapping("accounts", Old, **self.options()), "cbor" if self.codec == "json" else "json"
        for call in (
            lambda: items.put(key, replace(items[key], owner=Admin("eve", "all"))),
            lambda: items.delete_range(start=self.rng.choice(("9", b"9"))),
            lambda: items.delete_range(end=self.rng.choice((date(2000, 1, 1), (0,)))),
            lambda: db.mapping("accounts", Shifted, **self.options())[key],
            lambda: db.mapping("accounts", Shifted, **self.options()).put(9, Shifted(ShiftedUse(1))),
            lambda: db.mapping("counters", codec=other)["a"],
            lambda: db.queue("jobs").put("5"),
        ):
            with refused():
                call()
        with refused(dbapi.Error):
            self.sql.execute(f"SELECT value FROM argosy_mapping('counters', '{other}')").fetchall()

    def do_watch_and_scan_past_a_bad_item(self):
        reader = self.connect(Old).mapping("accounts", Old, **self.options())
        changes = {6: self.new_value(), 7: self.new_value(NewState.HELD), 8: self.new_value()}
        with reader.watch() as watch:
            self.connect(New).mapping("accounts", New, **self.options()).update(changes)
            self.accounts |= changes
            self.connect(Old)
            assert [each.key for each in next(watch).changes] == [6, 8]
            with pytest.raises(argosy.DecodeError, check=lambda error: error.key == 7):
                next(watch)
        rows = reader.scan(7)
        with pytest.raises(argosy.DecodeError, check=lambda error: error.key == 7):
            next(rows)
        assert [key for key, _ in rows] == [key for key, _ in reader.scan(after=7)] == [8]

    def do_add(self):
        db, key, amount = self.connect(Old), self.rng.choice("abc"), self.rng.choice((-30, 4, 20, 300))
        ttl, fits = self.rng.choice((None, 3_600)), self.counters.get(key, 0) + amount >= 0
        db.mapping("counters", **self.options()).add(key, amount, ttl=ttl)
        self.counters[key] = self.counters.get(key, 0) + amount
        for ttl in None, 3_600:
            reached = False
            with suppress(argosy.OutOfBounds), db.transaction() as tx:
                tx.mapping("counters", int, **self.options()).add(key, 1, minimum=1, ttl=ttl)
                reached = True
            assert reached, "only the commit refuses an add"
            self.counters[key] += fits

    def do_queue_jobs(self):
        for state in self.rng.choices(list(NewState), k=2):
            value = self.new_value(state)
            self.jobs[self.connect(New).queue("jobs", New, **self.options()).put(value)] = value

    def do_work_with_the_old_version(self):
        value = self.new_value(NewState.HELD), self.new_value(), self.new_value()
        self.jobs |= {self.connect(New).queue("jobs", New, **self.options()).put(each): each for each in value}
        db = self.connect(Old)
        jobs = argosy.DeclaredQueue("jobs", Old, max_deliveries=1, dead_letter="dead", **self.options())
        with suppress(KeyError), jobs(db).take(timeout=5) as failed:
            raise KeyError("no such user")
        while item := db.run(lambda tx: jobs(tx).pop()) or jobs(db).count():
            if isinstance(item, argosy.QueueItem):
                assert item.value.quota == self.jobs.pop(item.id).quota
        dead = {each.id: each for each in db.queue("dead", Old, **self.options()).peek()}
        assert (dead[failed.id].deliveries, dead[failed.id].error) == (1, "KeyError: 'no such user'")
        assert all(each.is_decoded or "DecodeError" in each.error for each in dead.values())

    def do_requeue_or_purge(self):
        if self.rng.random() < 0.5:
            command(queues.queues_command, "dead", "--requeue-to", "jobs")
        else:
            for each in self.db.queue("dead", New, **self.options()).peek():
                del self.jobs[each.id]
            command(queues.queues_command, "dead", "--purge")

    def do_commands(self):
        self.connect("command")
        if self.codec == "custom":
            with refused():
                command(keys.put_command, "mapping:counters['d']", 5)
            return
        self.counters["d"], self.counters["e"] = self.rng.choice((5, 25, 100)), 0
        command(keys.put_command, "mapping:counters['d']", self.counters["d"])
        command(keys.put_command, "mapping:counters['e']", 0)
        assert command(keys.get_command, "mapping:counters['d']") == str(self.counters["d"])
        command(keys.delete_command, "mapping:counters['e']")
        del self.counters["e"]
        for line in map(json.loads, command(queues.queues_command, "jobs", "--json").splitlines()):
            assert f"'quota': {self.jobs[line['id']].quota}," in (line["decoded"] or "")

    def do_sql(self):
        if self.codec != "custom":
            key = self.rng.choice(list(self.accounts))
            ((text,),) = self.sql.execute("SELECT value FROM argosy_mapping('accounts') WHERE key = ?", (str(key),))
            assert json.loads(text)["owner"] == asdict(self.accounts[key].owner)
            rows = self.sql.execute("SELECT value FROM argosy_mapping('counters') ORDER BY value")
            assert [int(value) for (value,) in rows] == sorted(self.counters.values())

    def do_backup_and_restore(self):
        db = self.connect("operator")
        self.serial += 1
        prefix, source = f"copy{self.serial} ", self.rng.choice((None, self.folder))
        at = db.backup(self.folder).timestamp
        for name in "accounts", "counters":
            db.restore_copy(prefix=db.mapping(name).prefix, to=db.mapping(prefix + name).prefix, source=source, at=at)
        self.check(db, prefix)
        with refused():
            db.mapping(prefix + "accounts", Shifted, **self.options()).copy()
        if source:
            with argosy.open(":memory:") as restored:
                restored.restore(source)
                self.check(restored)
