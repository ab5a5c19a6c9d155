"""Two instances of examples/order_service on a simulated cluster with faults. Each order must ship exactly once.

tests/live/test_order_service.py runs the service under uvicorn.
"""

import asyncio
import json
import time
from collections import Counter
from contextlib import asynccontextmanager
from random import Random
from uuid import UUID

import httpx
import pytest

import argosy.testing
from argosy import dbapi
from examples.order_service import background
from examples.order_service.app import create_app, lifespan
from examples.order_service.store import MAX_DELIVERIES

ORDERS = [str(UUID(int=number)) for number in range(40)]
ORDER_SECONDS = 60  # The customers arrive during this time.


@asynccontextmanager
async def instance():
    app = create_app()
    async with lifespan(app), httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop") as client:
        yield client


async def until_ok(request):
    while (response := await request()).status_code != 200:
        assert response.status_code in (503, 504), response.text
        await asyncio.sleep(1)
    return response


async def customer(clients, order_id, delay):
    """Place an order through each instance, as a customer does who has not seen the first response."""
    await asyncio.sleep(delay)
    for client in clients:
        await until_ok(lambda client=client: client.put(f"/orders/{order_id}", json={"item": "fig", "quantity": 2}))


async def follow_events(clients):
    """Return each order's statuses, from a stream that is resumed at the other instance after every event."""
    statuses, headers = {}, {}
    while sum("shipped" in each for each in statuses.values()) < len(ORDERS):
        clients = clients[::-1]
        response = await until_ok(lambda client=clients[0]: client.get("/events?limit=1", headers=headers))
        fields = dict(line.split(": ", 1) for line in response.text.splitlines() if line)
        headers["Last-Event-ID"] = fields["id"]
        for change in json.loads(fields["data"]):
            statuses.setdefault(change["new"]["id"], []).append(change["new"]["status"])
    return statuses


async def inject_faults(cluster, rng):
    for fault in rng.sample(["kill", "power cut", "isolate", "pause", "cut off the service", "all down"], 6):
        await asyncio.sleep(rng.uniform(2, 6))
        leader = cluster.leader("any key") or 1
        others = set(cluster.nodes) - {leader}
        if fault == "isolate":
            cluster.partition({leader}, others)
        elif fault == "pause":
            cluster.pause(leader, 4)
        elif fault == "cut off the service":  # This outlasts claims, the scheduler's term and the timeout of calls.
            cluster.partition(cluster.nodes, {"client"}, one_way=True)
            await asyncio.sleep(12)
        else:
            for node in cluster.nodes if fault == "all down" else [leader]:
                cluster.crash(node, silent=fault == "power cut")
        await asyncio.sleep(rng.uniform(2, 5))
        cluster.heal()
        for node in sorted(set(cluster.nodes) - set(cluster.running)):
            cluster.restart(node)


def run_shop(seed, monkeypatch):
    """Return the simulated duration, and the order ids of the shipments in the order in which they were made."""
    rng, packed = Random(seed), Counter()

    async def pack(order_id):
        """Fail for one order until its job is a dead letter, and outlast the claim once for a few others."""
        packed[order_id] += 1
        if order_id == ORDERS[0] and packed[order_id] <= MAX_DELIVERIES:
            raise argosy.Unavailable("the warehouse does not answer")
        is_slow = ORDERS.index(order_id) % 10 == 5 and packed[order_id] == 1
        await asyncio.sleep(background.VISIBILITY_SECONDS + 1 if is_slow else 0.05)

    async def main(cluster):
        async with asyncio.timeout(600), instance() as first, instance() as second:
            async with asyncio.TaskGroup() as group:
                events = group.create_task(follow_events([first, second]))
                group.create_task(inject_faults(cluster, rng))
                for order_id in ORDERS:
                    group.create_task(customer([first, second], order_id, rng.uniform(1, ORDER_SECONDS)))
            assert events.result() == dict.fromkeys(ORDERS, ["placed", "shipped"])  # noqa: RUF024 - only compared
            while (await until_ok(lambda: first.get("/report"))).json()["orders"] != {"shipped": len(ORDERS)}:  # noqa: ASYNC110
                await asyncio.sleep(1)
        db = cluster.database
        assert [await db.queue(name).count() for name in ("shipments", "failed shipments")] == [0, 0]
        async with dbapi.connect_async(db) as connection:
            rows = await (await connection.execute("SELECT order_id FROM shipments ORDER BY id")).fetchall()
        return cluster.now, [order_id for (order_id,) in rows]

    monkeypatch.setattr(background, "pack", pack)
    result = argosy.testing.run(main, seed=seed, library="asyncio", network="random")
    assert packed[ORDERS[0]] > MAX_DELIVERIES
    return result


def test_each_order_ships_exactly_once(argosy_cluster, monkeypatch):
    begin = time.perf_counter()
    seconds, shipped = run_shop(argosy_cluster.seed, monkeypatch)
    elapsed = time.perf_counter() - begin
    print(f"{seconds:.0f} simulated seconds in {elapsed:.1f} real seconds: {seconds / elapsed:.1f} per second")
    assert sorted(shipped) == ORDERS


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_more_seeds_each_twice_with_the_same_history(seed, monkeypatch):
    seconds, shipped = run_shop(seed, monkeypatch)
    assert sorted(shipped) == ORDERS
    assert run_shop(seed, monkeypatch) == (seconds, shipped)
