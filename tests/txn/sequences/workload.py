"""Draws from one sequence by its leaders, with `setval` and snapshots."""

from collections import defaultdict

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.counters import Counter, Counters
from argosy.sql.storage.key_encoding import sequence_counter_key
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload

COUNTER = Counter(sequence_counter_key(5), "s", settable=True, cache=1, sequence="s")
ERA = 1_000_000  # Each `setval` begins a new era of this many values.


class SequenceWorkload(Workload):
    name = "sequences"
    concurrency = 3
    keyspace = SQL_SPACE

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [sequence_counter_key(each) for each in range(3, 9)]
        self.engines = {}
        self.drawn = set()
        self.highest = defaultdict(int)  # by era
        self.begun_eras, self.ended_eras = {0}, set()
        self.errors = []

    def engine(self, database, counter, is_ordered):
        name = database, counter.sequence, is_ordered
        if name not in self.engines:
            self.engines[name] = Counters(database.with_keyspace(SQL_SPACE))
            self.engines[name].honors_cache = is_ordered
        return self.engines[name]

    def step(self, client, database):
        roll = self.rng.random()
        counter = COUNTER
        engine = self.engine(database, counter, is_ordered=self.rng.random() < 0.8)
        if roll < 0.02:
            operation = self.setval(engine, counter)
        elif roll < 0.06:
            operation = engine.give_back()
        else:
            operation = self.draw(database.with_keyspace(SQL_SPACE), engine, counter)
        yield from self.run_operation(client, operation)

    def setval(self, engine, counter):
        era, earlier = self.next_unique_id(), set(self.begun_eras)
        yield from engine.set(counter, era * ERA, used=False)
        self.begun_eras.add(era)
        self.ended_eras |= earlier

    def draw(self, database, engine, counter):
        highest, ended_eras = self.highest.copy(), set(self.ended_eras)
        values = yield from engine.take(counter, self.rng.choice((1, 1, 1, 5)))
        engine.put_back(counter, values[2:])
        values, era = values[:2], values[0] // ERA
        if not self.drawn.isdisjoint(values):
            self.errors.append(f"a value of {values} was drawn twice")
        if era in ended_eras or (engine.honors_cache and values[0] <= highest[era]):
            self.errors.append(f"{values} was drawn after a setval or after {highest[era]}")
        self.drawn.update(values)
        self.highest[era] = max(self.highest[era], values[-1])
        if self.rng.random() < 0.2:  # This is the earliest backup that can have a row with the values.
            stored = counter.decode((yield from database.read_at(engine.reserved_ts + 1).get(counter.key)))
            if stored.value // ERA == era and stored.value + stored.used <= values[-1]:
                self.errors.append(f"a restore of {stored} would repeat {values}")

    def finish(self, database):
        engine = self.engine(database, COUNTER, is_ordered=True)
        yield from self.retry_until_ok(lambda: self.draw(database.with_keyspace(SQL_SPACE), engine, COUNTER))

    def check(self):
        if self.errors:
            raise Violation(self.errors[0])
