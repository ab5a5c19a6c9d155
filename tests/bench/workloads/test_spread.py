"""Tests that the workloads of the scaling benchmark stay under their prefix and notice wrong values."""

from bisect import bisect_right
from random import Random

import pytest

from argosy.bench.harness.wire.load_generator import route_key
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.bench.workloads.keys import KEY_SPACE_SIZE
from argosy.bench.workloads.spread import KEYS_PER_RANGE, SPREAD_WORKLOADS, KeyLayout, Transfers
from argosy.testing.checkers.history import Violation

LAYOUT = KeyLayout(3, "mine/")


class FakeDatabase:
    def __init__(self, rows):
        self.rows = dict(rows)

    def get(self, key):
        yield from ()
        return self.rows.get(key)

    def get_many(self, keys):
        yield from ()
        return [self.rows.get(key) for key in keys]

    def put(self, key, value):
        yield from ()
        self.rows[key] = value


@pytest.mark.parametrize("name", SPREAD_WORKLOADS)
def test_keys_lie_under_the_prefix_and_in_every_range(name):
    workload = SPREAD_WORKLOADS[name](LAYOUT, Random(1))
    assert all(key.startswith(b"mine/") for key in workload.keys + LAYOUT.split_keys())
    assert {key for key, _ in workload.initial_rows()} <= set(workload.keys)
    assert {bisect_right(LAYOUT.split_keys(), key) for key in workload.keys} == {0, 1, 2}


def test_wire_generator_uses_the_same_keys():
    bounds = [0, *map(int, KeyLayout(3).split_keys()), KEY_SPACE_SIZE]
    routes = [LoadRoute("", 0, 0, bounds[index], bounds[index + 1]) for index in range(3)]
    keys = [route_key(route, KEYS_PER_RANGE, index) for route in routes for index in range(KEYS_PER_RANGE)]
    assert keys == KeyLayout(3).keys()


def test_transfers_cross_ranges_and_a_wrong_total_is_noticed():
    workload = Transfers(LAYOUT, Random(1))
    pairs = {tuple(bisect_right(LAYOUT.split_keys(), key) for key in workload.pick_pair()) for _ in range(200)}
    assert pairs == {(one, other) for one in range(3) for other in range(3) if one != other}
    database = FakeDatabase(workload.initial_rows())
    list(workload.verify(database))
    database.rows[workload.keys[0]] = b"1"
    with pytest.raises(Violation, match="total balance"):
        list(workload.verify(database))


@pytest.mark.parametrize("name", ["get", "ycsb-A"])
def test_value_of_another_key_is_noticed(name):
    workload = SPREAD_WORKLOADS[name](LAYOUT, Random(1))
    database = FakeDatabase(workload.initial_rows())

    def run_steps():
        for _ in range(100):
            list(workload.step(database))

    run_steps()
    database.rows = dict.fromkeys(database.rows, database.rows[workload.keys[-1]])
    with pytest.raises(Violation, match="never written"):
        run_steps()
