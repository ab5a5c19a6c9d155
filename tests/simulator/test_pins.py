"""Pinned keys under faults, splits and merges (rule R5)."""

from collections import Counter

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.reads.pinned import PinnedKey
from tests.simulator.runner.simulation import Simulation

SEEDS = range(3)


class PinWorkload(Workload):
    """Transactions give the pinned key and all others the same value, so they are equal at any one timestamp."""

    name = "pins"

    def __init__(self, rng, clock, counts):
        super().__init__(rng, clock)
        self.keys = [b"k%d" % number for number in range(4)]
        self._counts, self._pinned = counts, {}

    def step(self, client, database):
        yield from self.run_operation(client, (self._write if self.rng.random() < 0.1 else self._read)(database))

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._read(database))

    def check(self):
        pass

    def _write(self, database):
        transaction = database.begin()
        value = b"%d" % self.rng.getrandbits(32) if self.rng.random() < 0.8 else None
        transaction.write_many(dict.fromkeys(self.keys, value))
        transaction.in_keyspace(SQL_SPACE).write_many({VERSION_KEY: value})
        yield from transaction.commit()
        self._counts["writes"] += 1

    def _read(self, database):
        pinned = self._pinned.setdefault(database, PinnedKey(database, SQL_SPACE + VERSION_KEY))
        transaction, key, pin = database.begin(), self.rng.choice(self.keys), pinned.current
        value = yield from transaction.get(key)
        self._counts["pinned reads"] += pin is not None and transaction.start_ts <= pin.until_ts
        if (known := (yield from pinned.read(transaction.state))) != value:
            raise Violation(f"the pinned key had {known} at {transaction.start_ts}, but {key} had {value}")


def run_pins(seed, totals=None):
    """Run the workload for one seed. The planted bugs use this too."""
    totals = Counter() if totals is None else totals
    totals.update(Simulation(seed, lambda rng, clock: PinWorkload(rng, clock, totals), 12.0).run().totals())


def test_pin_holds_at_every_snapshot_that_it_covers_under_faults():
    totals = Counter()
    for seed in SEEDS:
        run_pins(seed, totals)
    assert totals["pinned reads"] > 100 and totals["writes"] > 20 and totals["faults"] and totals["AdminSplit"]
