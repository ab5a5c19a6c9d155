"""The service registry: thresholds of health checks, TTLs, and registering again."""

from argosy.txn.recipes.registry import KvRegistration, Probe
from tests.txn.recipes.support import cut_off, simulated


class ScriptedProbe(Probe):
    def __init__(self, *failures):
        self.failures, self.runs = failures, 0

    def interval(self):
        return 1.0

    def start(self):
        self.runs += 1

    def poll(self):
        return self.failures[min(self.runs, len(self.failures)) - 1]


@simulated
async def test_three_failures_in_a_row_are_critical_and_one_success_is_passing(cluster, db):
    probe = ScriptedProbe("", "a", "b", "", "c", "d", "e", "f", "")
    registration = KvRegistration(db._core, "api", "host:1", probe=probe)
    await db._runner.run(registration.register())
    seen = []
    async for (instance,) in db.watch_services("api", passing=False):
        seen.append((probe.runs, instance.status, instance.output, len(await db.services("api"))))
        if len(seen) == 3:
            break
    assert seen == [(1, "passing", "", 1), (7, "critical", "e", 0), (9, "passing", "", 1)]
    await db._runner.run(registration.entry.remove())
    await cluster.run_for(3)
    assert probe.runs == 9


@simulated
async def test_instance_with_a_ttl_needs_heartbeats_and_comes_back_with_one(cluster, db):
    async with db.register("api", "host:1", ttl=1, metadata={"zone": "a"}) as registration:
        for _ in range(3):
            await cluster.run_for(0.7)
            assert [(each.id, each.metadata) for each in await db.services()] == [(registration.id, {"zone": "a"})]
            await registration.heartbeat()
        await cluster.run_for(2)
        assert await db.services() == []
        await registration.heartbeat()
        assert len(await db.services("api")) == 1
    await cluster.run_for(2)
    assert await db.services() == []


@simulated
async def test_instance_is_registered_again_after_the_shared_lease_expired(cluster, db):
    await db.register("api", "host:1")
    changes = db.watch_services("api")
    before = await anext(changes)
    cut_off(cluster)
    await cluster.run_for(12)
    cluster.heal()
    assert [await anext(changes), await anext(changes)] == [[], before]
