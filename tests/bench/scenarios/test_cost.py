"""The budgets of `argosy bench cost`, so that no change lengthens the path of an operation unnoticed.

Lower a budget when a count has fallen. Raise one only for work that the operation itself needs: a feature that it does
not use must cost nothing. The calls have a few percent of room, because Python's versions differ slightly.
"""

import gc

import pytest

from argosy.bench.results.environment import IS_COMPILED
from argosy.bench.scenarios.cost.calls import count_calls
from argosy.bench.scenarios.cost.embedded import EmbeddedCost, StartCost
from argosy.bench.scenarios.cost.load import LoadCost
from argosy.bench.scenarios.cost.meter import Cost, CostMeter
from argosy.bench.scenarios.cost.run import run
from argosy.bench.scenarios.cost.sharded import ShardedCost
from argosy.node.base.coroutine import Gather
from argosy.txn.leases.attachments import Lifetime
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.keeping import add_keeping

pytestmark = pytest.mark.quick

BUDGETS = {
    "put": Cost(client_calls=36, node_calls=129, requests=1, log_entries=1, syncs=1),
    "get": Cost(client_calls=32, node_calls=38, requests=1, log_entries=0, syncs=0),
    "transfer": Cost(client_calls=170, node_calls=245, requests=3, log_entries=1, syncs=1),
    "select-only": Cost(client_calls=86, node_calls=50, requests=1, log_entries=0, syncs=0),
    "simple-update": Cost(client_calls=625, node_calls=266, requests=3, log_entries=1, syncs=1),
    "tpcb-like": Cost(client_calls=935, node_calls=392, requests=5, log_entries=1, syncs=1),
    "new-order": Cost(client_calls=5_450, node_calls=2_150, requests=36, log_entries=1, syncs=1),
    "orm-select": Cost(client_calls=156, node_calls=56, requests=1, log_entries=0, syncs=0),
    "orm-insert": Cost(client_calls=582, node_calls=325, requests=3, log_entries=1, syncs=1),
    "put-ttl": Cost(client_calls=175, node_calls=224, requests=2, log_entries=1, syncs=1),
    "add-ttl": Cost(client_calls=49, node_calls=176, requests=1, log_entries=1, syncs=1),
    "index-10000-rows": Cost(client_calls=7_000, node_calls=3_200, requests=40, log_entries=5, syncs=5),
    "delete-1000-rows": Cost(client_calls=3_500, node_calls=1_000, requests=9, log_entries=1, syncs=1),
}
SHARDED_BUDGETS = {
    "put-sharded": ShardedCost(client_calls=35, node_calls=330, log_entries=1, round_trips=3),
    "get-sharded": ShardedCost(client_calls=31, node_calls=45, log_entries=0, round_trips=1),
    "transfer-sharded": ShardedCost(client_calls=170, node_calls=1_100, log_entries=3, round_trips=6),
    "select-only-sharded": ShardedCost(client_calls=89, node_calls=109, log_entries=0, round_trips=1),
    "simple-update-sharded": ShardedCost(client_calls=730, node_calls=1_030, log_entries=2, round_trips=7),
    "tpcb-like-sharded": ShardedCost(client_calls=1_060, node_calls=1_990, log_entries=5, round_trips=12),
    "new-order-sharded": ShardedCost(client_calls=5_850, node_calls=8_200, log_entries=8, round_trips=74),
    "orm-select-sharded": ShardedCost(client_calls=141, node_calls=114, log_entries=0, round_trips=1),
    "orm-insert-sharded": ShardedCost(client_calls=640, node_calls=1_260, log_entries=2, round_trips=8),
    "put-ttl-sharded": ShardedCost(client_calls=179, node_calls=1_130, log_entries=4, round_trips=5),
    "add-ttl-sharded": ShardedCost(client_calls=48, node_calls=370, log_entries=1, round_trips=3),
}
LOAD_BUDGETS = {
    "put-1-range": LoadCost(client_calls=24, node_calls=58, frames=0.15, socket_writes=0.15, syncs=0.06, steps=0.2),
    "put-100-ranges": LoadCost(client_calls=24, node_calls=140, frames=0.3, socket_writes=0.3, syncs=0.11, steps=0.27),
    "transfer-2-ranges": LoadCost(
        client_calls=172, node_calls=470, frames=1.6, socket_writes=1.4, syncs=0.36, steps=0.7
    ),
}
EMBEDDED_BUDGETS = {
    "embedded-first-put": EmbeddedCost(calls=158),
    "embedded-put": EmbeddedCost(calls=153),
    "embedded-get": EmbeddedCost(calls=23),
    "reader-first-get": EmbeddedCost(calls=30),
    "reader-get": EmbeddedCost(calls=23),
    "open-put-close": StartCost(modules=560),
}


@pytest.mark.extended
def test_operations_stay_within_their_budgets():
    rows = {row.pop("operation"): row for row in run(lambda _: None)}
    budgets = BUDGETS if IS_COMPILED else BUDGETS | SHARDED_BUDGETS | LOAD_BUDGETS | EMBEDDED_BUDGETS
    assert rows.keys() == budgets.keys()
    assert all(len(row) == (3 if IS_COMPILED else len(budgets[operation])) for operation, row in rows.items())
    # A count far below its budget means that the budget is stale, or that the counting is broken.
    misses = [
        f"{operation} has {count} {name}, and a budget of {budget}"
        for operation, row in rows.items()
        for name, count in row.items()
        if not (budget := getattr(budgets[operation], name)) / 3 <= count <= budget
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
