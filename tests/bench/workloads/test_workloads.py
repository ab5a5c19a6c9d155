"""Tests of the bench's workloads: operation mixes, key distributions, and the detection of wrong reads."""

from collections import Counter
from random import Random

import pytest

from argosy.bench.workloads import ycsb
from argosy.bench.workloads.distributions import DISTRIBUTIONS, THETA
from argosy.bench.workloads.keys import numeric_key, split_keys
from argosy.bench.workloads.transfers import INITIAL_BALANCE, TransferWorkload, account_key
from argosy.bench.workloads.ycsb import MIXES, RecordTracker, YcsbWorkload, record_value
from argosy.testing.checkers.history import Violation
from tests.simulator.runner.simulation import Simulation

DRAWS = 20_000


def draw_counts(name: str, count: int) -> Counter[int]:
    choose = DISTRIBUTIONS[name](Random(7))
    return Counter(choose(count) for _ in range(DRAWS))


@pytest.mark.parametrize("name", DISTRIBUTIONS)
@pytest.mark.parametrize("count", [1, 2, 3, 10])
def test_distribution_covers_exactly_its_range(name, count):
    assert set(draw_counts(name, count)) == set(range(count))


def test_uniform_distribution_is_even():
    counts = draw_counts("uniform", 10)
    assert all(abs(counts[number] - DRAWS / 10) < 200 for number in range(10))


def test_zipfian_frequency_follows_the_exponent():
    counts = draw_counts("zipfian", 1_000)
    total_weight = sum(1 / rank**THETA for rank in range(1, 1_001))
    for rank in (1, 2, 10):
        assert counts[rank - 1] / DRAWS == pytest.approx(1 / rank**THETA / total_weight, rel=0.25)
    assert sum(counts[number] for number in range(100)) > 0.6 * DRAWS


def test_grown_zipfian_matches_a_fresh_one():
    grown, fresh = DISTRIBUTIONS["zipfian"](Random(3)), DISTRIBUTIONS["zipfian"](Random(3))
    Counter(grown(count) for count in range(1, 1_000))
    for _ in range(999):
        fresh(1)
    assert [grown(1_000) for _ in range(100)] == [fresh(1_000) for _ in range(100)]


def test_latest_is_zipfian_in_reverse():
    first, last = draw_counts("zipfian", 50), draw_counts("latest", 50)
    assert {49 - number: count for number, count in first.items()} == last


def test_split_keys_divide_the_key_space_evenly():
    assert split_keys(4) == [numeric_key(25 * 10**14), numeric_key(50 * 10**14), numeric_key(75 * 10**14)]


class FakeDatabase(dict):
    """A database that responds immediately. `corrupt` can alter the values that are read."""

    def __init__(self):
        super().__init__()
        self.corrupt = lambda key, value: value

    def get(self, key):
        return self.corrupt(key, super().get(key))
        yield

    def put(self, key, value):
        self[key] = value
        return 1
        yield

    def bulk_load(self, rows):
        self.update(rows)
        return len(self)
        yield

    def scan(self, start, end, limit):
        rows = [(key, self.corrupt(key, self[key])) for key in sorted(self) if key >= start]
        return [(key, value) for key, value in rows if value is not None][:limit]
        yield

    def run(self, body):
        return (yield from body(self._Transaction(self)))

    class _Transaction:
        def __init__(self, database):
            self.get, self._database = database.get, database

        def put(self, key, value):
            self._database[key] = value


def run_to_completion(coroutine):
    assert list(coroutine) == []


def run_mix(name: str, database: FakeDatabase, records: RecordTracker, steps: int = 600) -> YcsbWorkload:
    rng = Random(5)
    workload = YcsbWorkload(rng, lambda: 0.0, MIXES[name], records, DISTRIBUTIONS[MIXES[name].distribution](rng))
    run_to_completion(workload.prepare(database))
    for _ in range(steps):
        run_to_completion(workload.step(1, database))
    return workload


@pytest.mark.parametrize("name", MIXES)
def test_operation_frequencies_match_the_mix_weights(name):
    rng, counts = Random(9), Counter()
    workload = YcsbWorkload(rng, lambda: 0.0, MIXES[name], RecordTracker(50, 100), DISTRIBUTIONS["uniform"](rng))
    database = FakeDatabase()
    run_to_completion(workload.prepare(database))
    for _ in range(2_000):
        run_to_completion(workload.step(1, database))
        counts[workload.current_operations[1]] += 1
    for operation, weight in MIXES[name].weights:
        assert counts[operation] / 2_000 == pytest.approx(weight, abs=0.03)
    assert counts.total() == 2_000
    workload.check()


def test_mixes_match_the_ycsb_definitions():
    assert {name: dict(mix.weights) for name, mix in MIXES.items()} == {
        "A": {"read": 0.5, "update": 0.5},
        "B": {"read": 0.95, "update": 0.05},
        "C": {"read": 1.0},
        "D": {"read": 0.95, "insert": 0.05},
        "E": {"scan": 0.95, "insert": 0.05},
        "F": {"read": 0.5, "modify": 0.5},
    }
    assert [MIXES[name].distribution for name in "ABCDEF"] == ["zipfian"] * 3 + ["latest"] + ["zipfian"] * 2


def test_consecutive_mixes_share_their_records():
    database, records = FakeDatabase(), RecordTracker(50, 100)
    for name in MIXES:
        workload = run_mix(name, database, records)
        run_to_completion(workload.finish(database))
        workload.check()
    assert len(records.acked_keys) == len(database) > 50


@pytest.mark.parametrize("name", ["A", "C", "E", "F"])
@pytest.mark.parametrize(
    ("wrong", "text"),
    [
        (lambda key, value: None, "is missing|missed"),
        (lambda key, value: value[:-1] + b"?", "never written"),
        (lambda key, value: record_value(ycsb_number(key), 10_000, 100), "never written"),
        (lambda key, value: record_value(ycsb_number(key) + 1, 0, 100), "never written"),
    ],
)
def test_missing_or_unwritten_value_is_detected(name, wrong, text):
    database, records = FakeDatabase(), RecordTracker(50, 100)
    bad = ycsb.record_key(3)
    database.corrupt = lambda key, value: wrong(key, value) if key == bad else value
    with pytest.raises(Violation, match=text):
        run_mix(name, database, records).check()


def ycsb_number(key: bytes) -> int:
    return next(number for number in range(50) if ycsb.record_key(number) == key)


def test_final_check_detects_a_lost_record():
    database, records = FakeDatabase(), RecordTracker(50, 100)
    workload = run_mix("A", database, records)
    del database[ycsb.record_key(7)]
    run_to_completion(workload.finish(database))
    with pytest.raises(Violation, match="50 records were written, but only 49 were read back"):
        workload.check()


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("name", MIXES)
def test_mix_passes_its_checks_on_a_simulated_cluster(name):
    def make_workload(rng, clock):
        return YcsbWorkload(
            rng, clock, MIXES[name], RecordTracker(40, 100), DISTRIBUTIONS[MIXES[name].distribution](rng)
        )

    simulation = Simulation(11, make_workload, 1.0, nodes=3, faults=()).run()
    assert simulation.workload.outcomes["committed"] > 10


def test_transfers_keep_the_total_and_a_wrong_total_is_detected():
    def make_workload(rng, clock):
        return TransferWorkload(rng, clock, banks=3, accounts=10)

    workload = Simulation(12, make_workload, 2.0, nodes=3, faults=()).run().workload
    assert len(workload._totals) == 6
    assert set(workload._totals) == {30 * INITIAL_BALANCE}
    workload._totals[2] -= 1
    with pytest.raises(Violation, match="total balance is 29999, expected 30000"):
        workload.check()


def test_account_keys_sort_within_their_bank():
    assert account_key(0, 99_999_999) < b"bank-001/" < account_key(1, 0)
