"""The budgets of `python -m tests.perf cost`, so that no change lengthens the path of an operation unnoticed.

Lower a budget when a count has fallen. Raise one only for work that the operation itself needs: a feature that it does
not use must cost nothing. Calls have no budget, since a release compares CPU time instead (tests/release/compare.py).
"""

import gc

import pytest

from argosy.bench.results.environment import IS_COMPILED
from argosy.node.base.coroutine import Gather
from argosy.txn.leases.attachments import Lifetime
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.keeping import add_keeping
from tests.perf.cost.calls import count_calls
from tests.perf.cost.meter import CostMeter
from tests.perf.cost.run import run

pytestmark = pytest.mark.quick

BUDGETS = {
    "put": {"requests": 1, "log_entries": 1, "syncs": 1},
    "get": {"requests": 1, "log_entries": 0, "syncs": 0},
    "transfer": {"requests": 3, "log_entries": 1, "syncs": 1},
    "select-only": {"requests": 1, "log_entries": 0, "syncs": 0},
    "simple-update": {"requests": 3, "log_entries": 1, "syncs": 1},
    "tpcb-like": {"requests": 5, "log_entries": 1, "syncs": 1},
    "new-order": {"requests": 36, "log_entries": 1, "syncs": 1},
    "orm-select": {"requests": 1, "log_entries": 0, "syncs": 0},
    "orm-insert": {"requests": 3, "log_entries": 1, "syncs": 1},
    "put-ttl": {"requests": 2, "log_entries": 1, "syncs": 1},
    "add-ttl": {"requests": 1, "log_entries": 1, "syncs": 1},
    "index-10000-rows": {"requests": 40, "log_entries": 5, "syncs": 5},
    "delete-1000-rows": {"requests": 9, "log_entries": 1, "syncs": 1},
}
SHARDED_BUDGETS = {
    "put-sharded": {"log_entries": 1, "round_trips": 3},
    "get-sharded": {"log_entries": 0, "round_trips": 1},
    "transfer-sharded": {"log_entries": 3, "round_trips": 6},
    "select-only-sharded": {"log_entries": 0, "round_trips": 1},
    "simple-update-sharded": {"log_entries": 2, "round_trips": 7},
    "tpcb-like-sharded": {"log_entries": 5, "round_trips": 12},
    "new-order-sharded": {"log_entries": 8, "round_trips": 74},
    "orm-select-sharded": {"log_entries": 0, "round_trips": 1},
    "orm-insert-sharded": {"log_entries": 2, "round_trips": 8},
    "put-ttl-sharded": {"log_entries": 4, "round_trips": 5},
    "add-ttl-sharded": {"log_entries": 1, "round_trips": 3},
}
LOAD_BUDGETS = {
    "put-1-range": {"frames": 0.15, "socket_writes": 0.15, "syncs": 0.06, "steps": 0.2},
    "put-100-ranges": {"frames": 0.3, "socket_writes": 0.3, "syncs": 0.11, "steps": 0.27},
    "transfer-2-ranges": {"frames": 1.6, "socket_writes": 1.4, "syncs": 0.36, "steps": 0.7},
}
EMBEDDED_BUDGETS = {
    **{name: {} for name in ("embedded-first-put", "embedded-put", "embedded-get", "reader-first-get", "reader-get")},
    "open-put-close": {"modules": 550},  # An open loads all that the node can run by itself.
}


@pytest.mark.extended
def test_operations_stay_within_their_budgets():
    rows = {row.pop("operation"): row for row in run(lambda _: None)}
    budgets = BUDGETS if IS_COMPILED else BUDGETS | SHARDED_BUDGETS | LOAD_BUDGETS | EMBEDDED_BUDGETS
    assert rows.keys() == budgets.keys()
    for operation, row in rows.items():
        unbudgeted = row.keys() - budgets[operation].keys()
        assert all(name.endswith("calls") and row[name] > 0 for name in unbudgeted), operation
    # A count far below its budget means that the budget is stale, or that the counting is broken.
    misses = [
        f"{operation} has {rows[operation][name]} {name}, and a budget of {budget}"
        for operation, limits in budgets.items()
        for name, budget in limits.items()
        if not budget / 3 <= rows[operation][name] <= budget
    ]
    assert not misses, "\n".join(misses)


def test_the_finalizers_of_other_objects_are_not_counted():
    class Garbage:
        def __init__(self):
            self.cycle = self

        def __del__(self):
            pass

    def allocate():
        return [[] for _ in range(100_000)]

    gc.collect(0)
    Garbage()
    with count_calls({allocate.__qualname__: "client"}) as calls:
        allocate()
    assert calls == {"client": 1}
    assert gc.isenabled()


@pytest.mark.parametrize("leases", [200, pytest.param(100_000, marks=pytest.mark.long)])
def test_an_add_with_a_ttl_costs_the_same_beside_other_leases(leases):
    meter = CostMeter()

    def cheapest_add():
        return min(meter.measure(add_keeping(meter.database, b"calls", 1, Lifetime(ttl=86_400.0))) for _ in range(9))

    def grant_hundred():
        yield from Gather(tuple(lease_client(meter.database).grant(86_400, keep_alive=False) for _ in range(100)))

    alone = cheapest_add()
    for _ in range(leases // 100):
        meter.run(grant_hundred())
    # A few calls depend on whether the counter's rows have been flushed.
    assert cheapest_add() == alone._replace(node_calls=pytest.approx(alone.node_calls, abs=5))
