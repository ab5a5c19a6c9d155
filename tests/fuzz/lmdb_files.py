"""Random LMDB histories, and a check that LMDB itself can use a file that passed the page check."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any

import lmdb

from argosy.node.storage.disk.lmdb_pages import check_pages

NAMES = (b"first", b"second")
MAP_BYTES = 256 << 20
# The contents of each named database, and of the main database under the name b"".
Contents = dict[bytes, dict[bytes, bytes]]


def open_environment(directory: Path) -> Any:
    return lmdb.open(str(directory), map_size=MAP_BYTES, max_dbs=len(NAMES), sync=False, metasync=False)


class History:
    """Makes random commits to an environment, and keeps the expected contents beside it.

    The operations aim at the unusual states of a file: overflow runs that are overwritten in place, pages that are
    allocated and freed in one transaction, large free list records, deep trees, emptied trees and old readers.
    """

    def __init__(self, environment: Any, rng: Random, contents: Contents, scale: int) -> None:
        self.contents = contents
        self._environment = environment
        self._rng = rng
        self._scale = scale  # The maximum number of operations in one step.
        self._databases = {name: environment.open_db(name or None) for name in contents}
        self._key_bytes = rng.choice((4, 40, 511))
        self._reader: Any = None

    def commit(self) -> None:
        """Run one write transaction. One in ten is aborted."""
        rng = self._rng
        if rng.random() < 0.15:
            self._toggle_reader()
        changed = {name: dict(rows) for name, rows in self.contents.items()}
        transaction = self._environment.begin(write=True)
        for _ in range(rng.randint(1, 3)):
            name = rng.choice(list(changed))
            for key, value in self._step(changed[name], rng.choice((1, 3, self._scale // 8 + 1, self._scale))):
                if value is None:
                    assert transaction.delete(key, db=self._databases[name])
                    del changed[name][key]
                else:
                    last = key > max(changed[name], default=b"") if key[0] == 0xFF else False
                    assert transaction.put(key, value, append=last, db=self._databases[name])
                    changed[name][key] = value
            if name and rng.random() < 0.03:
                transaction.drop(self._databases[name], delete=False)
                changed[name] = {}
        if rng.random() < 0.1:
            transaction.abort()
        else:
            transaction.commit()
            self.contents = changed

    def close(self) -> None:
        self._environment.close()

    def _toggle_reader(self) -> None:
        if self._reader is None:
            self._reader = self._environment.begin()
        else:
            self._reader.abort()
            self._reader = None

    def _step(self, rows: dict[bytes, bytes], count: int) -> Iterator[tuple[bytes, bytes | None]]:
        """Yield writes. A value of None is a delete."""
        rng, keys = self._rng, sorted(rows)
        match rng.choice(("insert", "insert", "append", "overwrite", "shrink", "delete", "delete span", "churn")):
            case "insert":
                yield from ((self._key(), self._value()) for _ in range(count))
            case "append":
                first = rng.getrandbits(32)
                yield from ((b"\xff" + (first + n).to_bytes(8, "big"), self._value()) for n in range(count))
            case "overwrite":
                yield from ((key, self._value()) for key in rng.sample(keys, min(count, len(keys))))
            case "shrink":
                key = self._key()
                yield key, bytes(rng.randrange(9000, 9000 + 4000 * self._scale))
                yield key, self._value()
            case "delete":
                yield from ((key, None) for key in rng.sample(keys, min(count, len(keys))))
            case "delete span":
                first = rng.randrange(len(keys) + 1) if rng.random() < 0.7 else 0
                yield from ((key, None) for key in keys[first : first + 3 * count])
            case "churn":
                fresh = sorted({self._key() for _ in range(count)} - rows.keys())
                yield from ((key, self._value()) for key in fresh)
                yield from ((key, None) for key in fresh)

    def _key(self) -> bytes:
        return b"k" + self._rng.randbytes(self._rng.randrange(self._key_bytes))

    def _value(self) -> bytes:
        limit = self._rng.choices((10, 300, 2500, 15_000), (4, 10, 3, 1))[0]
        return self._rng.randbytes(1) * self._rng.randrange(limit)


def start_history(directory: Path, rng: Random, scale: int) -> History:
    """Create an environment like a log store (only the main database) or like a state store (named databases)."""
    names = rng.choice(((b"",), NAMES, (b"", *NAMES)))
    return History(open_environment(directory), rng, {name: {} for name in names}, scale)


def read_contents(environment: Any, names: list[bytes]) -> Contents:
    """Read the databases, and assert that iterating in both directions, searching and counting all agree."""
    contents = {}
    databases = {name: environment.open_db(name or None, create=False) for name in names}
    with environment.begin() as transaction:
        for name, database in databases.items():
            cursor = transaction.cursor(database)
            rows = list(cursor)
            assert rows == sorted(dict(rows).items())
            assert rows == list(transaction.cursor(database).iterprev())[::-1]
            assert len(rows) == transaction.stat(database)["entries"]
            for key, value in rows:
                assert transaction.get(key, db=database) == value
                assert cursor.set_range(key) and cursor.key() == key
            contents[name] = {key: value for key, value in rows if name or key not in names}
    return contents


def stored_names(environment: Any, expected: Contents) -> list[bytes]:
    """Return the names of the databases. A flipped bit may have changed one of the names in `expected`."""
    with environment.begin() as transaction:
        keys = list(transaction.cursor().iternext(values=False))
    return [name and min(keys, key=lambda key: _distance(key, name)) for name in expected]


def _distance(one: bytes, other: bytes) -> int:
    return (int.from_bytes(one) ^ int.from_bytes(other)).bit_count()


def assert_usable(directory: Path, rng: Random, snapshots: list[Contents]) -> None:
    """Assert that a file with one flipped bit differs from one of `snapshots` in at most one row, and takes writes."""
    with closing(open_environment(directory)) as environment:
        names = stored_names(environment, snapshots[0])
        contents = read_contents(environment, names)
        assert any(_differs_in_one_row(contents, snapshot) for snapshot in snapshots), "rows were lost or changed"
        history = History(environment, rng, contents, scale=40)
        for _ in range(6):
            history.commit()
        assert read_contents(environment, names) == history.contents, "a write damaged other rows"
    check_pages(directory / "data.mdb", check_leaves=True)


def _differs_in_one_row(actual: Contents, expected: Contents) -> bool:
    pairs = list(zip(actual.values(), expected.values(), strict=True))
    same_counts = all(len(one) == len(other) for one, other in pairs)
    return same_counts and sum(len(one.items() - other.items()) for one, other in pairs) <= 1
