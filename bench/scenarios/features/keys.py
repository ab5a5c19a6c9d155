"""The key-value API of an embedded database, beside a SQLite table that has the same methods."""

import asyncio
import sqlite3
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any

import trio

import argosy
from argosy.bench.harness.launcher import Launcher
from argosy.bench.scenarios.embedded import connect_sqlite
from argosy.bench.scenarios.features.cases import Case, Interface, Trial
from argosy.bench.workloads.keys import expected_value, numeric_key
from argosy.node.base.child_process import child_environment

Pairs = Sequence[tuple[bytes, bytes]]
Work = Callable[[Any, Pairs], object]
EVENT_LOOPS: dict[str, Callable[[Any], object]] = {"asyncio": lambda main: asyncio.run(main()), "trio": trio.run}
TASKS = 64
PROBES = 100  # The number of short scans in a store of any size.
PUT = "INSERT OR REPLACE INTO kv VALUES (?, ?)"
OWNER = "import argosy, signal, sys; db = argosy.open(sys.argv[1], shared=True); print('ready'); signal.pause()"


class _SqliteKeys:
    """The methods of `Database` that the cases use, on a SQLite table."""

    def __init__(self, directory: Path) -> None:
        self._connection = connect_sqlite(directory)
        self._execute, self.close = self._connection.execute, self._connection.close
        self._execute("CREATE TABLE IF NOT EXISTS kv (k BLOB PRIMARY KEY, v BLOB) WITHOUT ROWID")

    def get(self, key: bytes) -> Any:
        return self._execute("SELECT v FROM kv WHERE k = ?", (key,)).fetchone()[0]

    def put(self, key: bytes, value: bytes) -> None:
        self._execute(PUT, (key, value))

    def scan(self, start: bytes = b"", end: bytes = b"\xff", limit: int = -1, reverse: bool = False) -> sqlite3.Cursor:
        query = f"SELECT * FROM kv WHERE k >= ? AND k < ? ORDER BY k {'DESC' if reverse else ''} LIMIT ?"
        return self._execute(query, (start, end, limit))

    def count(self) -> Any:
        return self._execute("SELECT count(*) FROM kv").fetchone()[0]

    def delete_range(self, start: bytes) -> int:
        return self._execute("DELETE FROM kv WHERE k >= ?", (start,)).rowcount

    def run(self, function: Callable[..., object], *arguments: object) -> object:
        self._execute("BEGIN")
        result = function(self, *arguments)
        self._execute("COMMIT")
        return result

    def batch(self, pairs: Pairs) -> None:
        self.run(lambda _: self._connection.executemany(PUT, pairs))

    def backup(self, path: Path) -> None:
        self._execute("VACUUM INTO ?", (str(path),))


def pairs_of(count: int, first: int = 0) -> Pairs:
    """Return consecutive keys with their values."""
    return [(key, expected_value(key)) for key in map(numeric_key, range(first, first + count))]


def _open(trial: Trial) -> AbstractContextManager[Any]:
    return argosy.open(trial.directory / "argosy") if trial.is_argosy else closing(_SqliteKeys(trial.directory))


@contextmanager
def _open_beside_owner(trial: Trial) -> Iterator[Any]:
    with Launcher() as launcher:
        path = trial.directory / "argosy"
        launcher.launch("owner", sys.executable, "-uc", OWNER, path, env=child_environment()).expect("ready")
        with argosy.open(path, shared=True) as db:
            yield db


def store_pairs(trial: Trial, is_stored: bool = True) -> Pairs:
    """Return the trial's pairs. With `is_stored`, first write them to its database."""
    pairs = pairs_of(trial.size)
    if is_stored:
        with _open(trial) as db:
            db.batch(pairs)
    return pairs


def _gets(db: Any, pairs: Pairs) -> object:
    return [db.get(key) for key, _ in pairs]


def _puts(db: Any, pairs: Pairs) -> None:
    for key, value in pairs:
        db.put(key, value)


async def gets_async(db: Any, pairs: Pairs) -> object:
    """Return the value of each key."""
    return [await db.get(key) for key, _ in pairs]


async def puts_async(db: Any, pairs: Pairs, ttl: int | None = None) -> None:
    """Commit one pair after the other."""
    for key, value in pairs:
        await db.put(key, value, ttl=ttl)


async def _concurrent_puts(db: Any, pairs: Pairs) -> None:
    shares = [pairs[first::TASKS] for first in range(TASKS)]
    if trio.lowlevel.in_trio_run():
        async with trio.open_nursery() as nursery:
            for share in shares:
                nursery.start_soon(puts_async, db, share)
    else:
        await asyncio.gather(*(puts_async(db, share) for share in shares))


def _append(tx: Any, pairs: Pairs) -> None:
    for key, _ in pairs:
        tx.put(key, tx.get(key) + b"!")


def _puts_and_scans(tx: Any, pairs: Pairs) -> object:
    found = []
    for key, value in pairs:
        tx.put(key, value)
        found += tx.scan(key, key + b"\0")
    return found


def _sync(work: Work, trial: Trial, is_stored: bool = True, operations: int = 0, is_shared: bool = False) -> object:
    pairs = store_pairs(trial, is_stored)
    with _open_beside_owner(trial) if is_shared and trial.is_argosy else _open(trial) as db:
        with trial.timed(operations):
            result = work(db, pairs)
        return result, list(db.scan())


def _scan_after_writes(trial: Trial) -> object:
    pairs = store_pairs(trial)
    with _open(trial) as db:
        _puts(db, pairs[:: len(pairs) // 10 or 1])
        with trial.timed():
            return list(db.scan())


def _async(library: str, work: Callable[[Any, Pairs], Awaitable[object]], trial: Trial) -> object:
    async def main() -> object:
        pairs = store_pairs(trial, is_get)
        async with argosy.open(trial.directory / "argosy") as db:
            with trial.timed():
                result = await work(db, pairs)
            return result, [pair async for pair in db.scan()]

    is_get = work is gets_async
    return EVENT_LOOPS[library](main) if trial.is_argosy else _sync(_gets if is_get else _puts, trial, is_get)


def _batch(trial: Trial) -> object:
    pairs = pairs_of(trial.size)
    with _open(trial) as db, trial.timed():
        db.batch(pairs)
        db.close()  # This is timed too, because both systems defer much of a load.
    with _open(trial) as db:
        return list(db.scan())


def _backup_and_restore(trial: Trial, times_restore: bool) -> object:
    store_pairs(trial)
    backup = trial.directory / "backup"
    with _open(trial) as db, nullcontext() if times_restore else trial.timed():
        db.backup(backup)
    trial.directory /= "restored"
    trial.directory.mkdir()
    with trial.timed() if times_restore else nullcontext():
        if trial.is_argosy:
            argosy.restore(backup, trial.directory / "argosy")
        else:
            with closing(sqlite3.connect(backup)) as source:
                source.execute("VACUUM INTO ?", (str(trial.directory / "peer.sqlite3"),))
    with _open(trial) as db:
        return list(db.scan())


def _case(name: str, size: int, work: Work, **options: Any) -> Case:
    return Case(name, size, partial(_sync, work, **options))


def _probes(name: str, scan: Callable[[Any, bytes], object]) -> Case:
    numbers = range(0, PROBES * 7919, 7919)
    return _case(name, 1000, lambda db, pairs: [scan(db, pairs[n % len(pairs)][0]) for n in numbers], operations=PROBES)


CASES = (
    _case("get", 300, _gets),
    _case("put", 10, _puts, is_stored=False),
    _case("short-transaction", 10, lambda db, pairs: [db.run(_append, each) for each in zip(pairs)]),
    _case("long-transaction", 300, lambda db, pairs: db.run(_append, pairs)),
    _case("scan-own-writes", 100, lambda db, pairs: db.run(_puts_and_scans, pairs), is_stored=False),
    _case("scan", 1000, lambda db, _: list(db.scan())),
    Case("scan-after-writes", 1000, _scan_after_writes),
    _case("scan-reverse", 1000, lambda db, _: list(db.scan(reverse=True))),
    _probes("scan-limit-10", lambda db, key: list(db.scan(key, limit=10))),
    _probes("scan-first-row", lambda db, key: next(db.scan(key))),
    _case("count", 1000, lambda db, _: db.count()),
    _case("delete-range", 1000, lambda db, pairs: db.delete_range(pairs[0][0])),
    Case("batch", 1000, _batch),
    Case("backup", 1000, partial(_backup_and_restore, times_restore=False)),
    Case("restore", 1000, partial(_backup_and_restore, times_restore=True)),
)
ASYNC_WORK = (("get", 300, gets_async), ("put", 10, puts_async), ("concurrent-put", 20, _concurrent_puts))
SHARED_CASES = (_case("get", 50, _gets, is_shared=True), _case("put", 10, _puts, is_stored=False, is_shared=True))
INTERFACES = (
    Interface("keys", "sqlite3", CASES),
    *(
        Interface(
            library, "sqlite3", [Case(name, size, partial(_async, library, work)) for name, size, work in ASYNC_WORK]
        )
        for library in EVENT_LOOPS
    ),
    Interface("shared", "sqlite3", SHARED_CASES),
)
