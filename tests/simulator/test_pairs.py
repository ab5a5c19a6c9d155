"""Pairs of keys that are read in one round trip, under faults, splits and merges (rule R5)."""

from collections import Counter

from argosy.testing.checkers.history import Violation
from argosy.testing.runner.simulation import Simulation
from argosy.testing.workloads.base import Workload

SEEDS = range(4)


class PairWorkload(Workload):
    """Transactions give all keys the same value, so any two keys are equal at any one timestamp."""

    name = "pairs"

    def __init__(self, rng, clock, reads):
        super().__init__(rng, clock)
        self.keys = [b"k%d" % number for number in range(4)]
        self._reads = reads

    def step(self, client, database):
        yield from self.run_operation(client, self.rng.choice((self._write, self._read, self._read))(database))

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self._read(database))

    def check(self):
        pass

    def _write(self, database):
        transaction = database.begin()
        value = b"%d" % self.rng.getrandbits(32) if self.rng.random() < 0.8 else None
        transaction.write_many(dict.fromkeys(self.keys, value))
        yield from transaction.commit()

    def _read(self, database):
        keys = self.rng.sample(self.keys, 2)
        is_across = database.pair_read(*keys) is None
        values = yield from database.get_pair(*keys)
        if values is None:
            values = yield from database.begin().get_many(keys)
        elif is_across:
            self._reads["across ranges"] += 1
        if values[0] != values[1]:
            raise Violation(f"{keys} were read as {values}")


def test_pairs_are_read_at_one_timestamp_under_faults():
    totals = Counter()
    for seed in SEEDS:
        totals.update(Simulation(seed, lambda rng, clock: PairWorkload(rng, clock, totals), 15.0).run().totals())
    assert totals["across ranges"] > 10 and totals["faults"] and totals["AdminSplit"]
