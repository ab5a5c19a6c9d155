"""The helpers that test_counts.py shares with other tests."""

from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload

KEYS_MAX = 12


class CountWorkload(Workload):
    """Transactions insert a key only if they count fewer than KEYS_MAX, so a missed phantom exceeds that number."""

    name = "counts"

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [b"k%02d" % number for number in range(40)]

    def step(self, client, database):
        operation = self.rng.choice((self._insert, self._insert, self._compare_snapshot, self._compare_buffered))
        yield from self.run_operation(client, operation(database))

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._compare(database.begin(), b"k", b"l"))

    def check(self):
        pass

    def _count(self, transaction):
        return transaction.count(b"k", b"l")

    def _insert(self, database):
        transaction = database.begin()
        count = yield from self._count(transaction)
        if count > KEYS_MAX:
            raise Violation(f"{count} keys exist")
        if count < KEYS_MAX:
            transaction.put(self.rng.choice(self.keys), b"")
        else:
            for key in self.rng.sample(self.keys, 3):
                transaction.delete(key)
        yield from transaction.commit(find_conflict=True)

    def _compare_snapshot(self, database):
        snapshot = yield from database.snapshot(None, self.rng.choice((0.0, 0.5)))
        yield from self._compare(snapshot, *sorted(self.rng.sample(self.keys, 2)))

    def _compare_buffered(self, database):
        transaction = database.begin()
        transaction.write_many({key: self.rng.choice((b"", None)) for key in self.rng.sample(self.keys, 8)})
        yield from self._compare(transaction, *sorted(self.rng.sample(self.keys, 2)))

    def _compare(self, transaction, start, end):
        count = yield from transaction.count(start, end)
        rows = yield from transaction.scan(start, end)
        if count != len(rows):
            raise Violation(f"counted {count} keys in [{start}, {end}), but a scan returned {rows}")
