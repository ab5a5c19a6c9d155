"""`crowd`: several operations of each client at the same moment, of every kind, on a handful of keys.

Whatever can come between two others does so here. Its own check is a weak one: nobody sees a value that was never
written, or whose writer was told that it was not. That each answer was right is checked by what nodes said
(argosy/testing/timeline.py). Read next: argosy/testing/workloads/followers.py.
"""

from collections.abc import Callable, Iterable
from random import Random
from typing import Any

from argosy.testing.history import Outcome
from argosy.testing.linear import Violation
from argosy.testing.workloads.workload import Workload
from node.flow import Flow, Gather, Sleep
from txn.database import Database
from txn.transaction import Transaction

KEYS = 8
AT_ONCE_MAX = 6  # operations of one client
TOUCHED_MAX = 3  # keys of one transaction
THOUGHT_SECONDS = (0.0, 0.0, 0.0, 1.0)  # after each of its reads, at most: others come between
MIXES = ((3, 2, 5, 1),) * 3 + ((6, 0, 3, 6),)  # puts, reads, changes, looks; with many looks, they push puts back (C1)


class Crowd(Workload):
    """Every write has a value of its own."""

    name = "crowd"

    def __init__(self, chance: Random, clock: Callable[[], float]) -> None:
        super().__init__(chance, clock)
        self.keys = [b"crowd-%d" % number for number in range(KEYS)]
        self._mix = chance.choice(MIXES)
        self._seen: set[bytes | None] = {None}
        self._written: dict[bytes | None, Outcome] = {None: Outcome.OK}
        self._moments: list[int] = []  # timestamps of commits

    def step(self, client: int, database: Database) -> Flow[None]:
        """Some operations at once."""
        near = Database(database.router, seconds=database.seconds, nearest=True)
        makers = self.chance.choices((self._put, self._read, self._change, self._look), self._mix, k=AT_ONCE_MAX)
        flows = [make(client, self.chance.choice((database, near))) for make in makers]
        yield from Gather(tuple(flows[: self.chance.randint(1, AT_ONCE_MAX)]))

    def finish(self, database: Database) -> Flow[None]:
        """Read every key once more."""
        _, values = yield from self.insist(lambda: database.get_many(self.keys))
        self._seen.update(values)

    def check(self) -> None:
        """All that was seen was written."""
        for value in self._seen:
            if self._written.get(value, Outcome.FAILED) is Outcome.FAILED:
                raise Violation(f"{value!r} was seen, but nobody wrote it, or who did was told that he had not")

    def _put(self, client: int, database: Database) -> Flow[None]:
        key, value = self.chance.choice(self.keys), self._value()
        (_, _, self._written[value], _), _ = yield from self.attempt(client, database.put(key, value))

    def _read(self, client: int, database: Database) -> Flow[None]:
        """One key, several, or a scan."""
        first, last = sorted(self.chance.sample(self.keys, 2))
        if self.chance.random() < 0.5:
            _, value = yield from self.attempt(client, database.get(first))
            self._seen.add(value)
        else:
            _, rows = yield from self.attempt(client, self.scan(database, first, last))
            self._see(rows)

    def _look(self, client: int, database: Database) -> Flow[None]:
        """As it is, or was at a commit of a moment ago: others that began before it may still be at work."""
        at = self.chance.choice([None, *self._moments[-3:]])

        def look() -> Flow[Any]:
            snapshot = yield from database.snapshot(at)
            return (yield from snapshot.scan(self.keys[0], self.keys[-1] + b"\x00"))

        _, rows = yield from self.attempt(client, look())
        self._see(rows)

    def _change(self, client: int, database: Database) -> Flow[None]:
        """Read some keys, write some: the same ones, or others."""
        read = self.chance.sample(self.keys, self.chance.randint(0, TOUCHED_MAX))
        write = self.chance.sample(read or self.keys, 1) + self.chance.sample(self.keys, self.chance.randint(0, 2))
        values = {key: self._value() for key in write}
        thought = self.chance.random() * self.chance.choice(THOUGHT_SECONDS)

        def body(transaction: Transaction) -> Flow[None]:
            for key in read:
                self._seen.add((yield from transaction.get(key)))
                yield Sleep(thought)
            for key, value in values.items():
                transaction.put(key, value)

        (_, _, outcome, _), commit = yield from self.attempt(client, self.once(database, body))
        self._written.update(dict.fromkeys(values.values(), outcome))
        if commit:
            self._moments.append(commit)

    def _value(self) -> bytes:
        """A fresh one, which somebody may see before its writer is told anything."""
        value = b"%d" % self.unique()
        self._written[value] = Outcome.UNKNOWN
        return value

    def _see(self, rows: Iterable[tuple[bytes, bytes]] | None) -> None:
        self._seen.update(value for _, value in rows or ())
