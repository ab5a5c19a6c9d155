"""Checks of progress on uneven machines: `python -m tests.simulator.uneven_scenarios sickness --count 20`."""

from dataclasses import replace
from itertools import count
from random import Random

import click

from argosy.node.base.config import NodeSettings
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, ListNodes
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS
from argosy.testing.sim.network import LAN, Slowdown
from argosy.testing.sim.zones import random_layout
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.simulator.invariants.rest import check_rest, recent_changes
from tests.simulator.invariants.spread import groups
from tests.simulator.runner.simulation import Simulation

MIB = 1 << 20
RANGES = 6
ILLNESSES = ("slow disk", "hung disk", "slow link", "packet loss")


class UnevenCluster(Simulation):
    """A cluster with the default settings. Without `disks`, the seed draws its hardware."""

    def __init__(self, seed=1, nodes=3, disks=(), zones=None, link_model=LAN, **settings):
        super().__init__(seed, nodes=0 if zones else len(disks) or nodes, clients=1, ranges=1, zones=zones)
        self.settings, self.slowness = NodeSettings(clock_rate_error=self.settings.clock_rate_error), 1.0
        self.membership.cluster_settings = NEW_CLUSTER_SETTINGS.replace(merge_bytes=0, **settings)
        self.world.network.link_model = link_model or self.world.network.link_model
        self.cluster.compare_replicas = self.cluster.request_new_node = lambda: None
        self.cluster.memtable_flush_seconds = 0.0
        if not disks:
            self.cluster.make_uneven()
        for node, size in zip(self.cluster.nodes, disks, strict=False):
            node.disk.capacity = size
        self.db = self.clients[0].open_core()
        self._numbers = count()
        self.bootstrap()
        for prefix in range(1, RANGES):
            self.order(AdminSplit(USER_SPACE + b"%d" % prefix))
        check_rest(self.cluster)

    def order(self, message):
        self._run_until_done("an order", 120, self.admin_operations.send_until_done(message))

    def ask(self, message):
        return self._run_until_done("a query", 60, self.admin_client.client.router.call_pd(message, 30))

    def conditions(self):
        return [each.condition for each in self.ask(ListNodes()).nodes]

    def leaders(self):
        """Return the leader's node of each group."""
        return {group_id: leader.node for group_id, leader, _ in groups(self.cluster)}

    def start_put(self, results, value=b"x"):
        """Put a new key, and append its latency to `results`, or infinity if it fails."""

        def put(number):
            start = self.world.now
            try:
                yield from self.db.put(b"%d/%d" % (number % RANGES, number * 7919 % 100_003), value)
            except Unavailable, OutcomeUnknown:
                start = float("-inf")
            results.append(self.world.now - start)

        self.clients[0].spawn(put(next(self._numbers)))

    def load(self, seconds, rate=5, value=b"x"):
        """Put keys at a fixed rate, and return the sorted latencies."""
        results, total = [], int(seconds * rate)
        for _ in range(total):
            self.start_put(results, value)
            self.world.run(1 / rate)
        assert self.world.run(30, lambda: len(results) == total)
        return sorted(results)

    def infect(self, number, illness):
        node = self.cluster.nodes[number - 1]
        if illness.endswith("disk"):
            node.extra_sync_seconds = 0.4 if illness == "slow disk" else 70.0
        else:
            self.slow_links(number, Slowdown(extra_seconds=0.15) if illness == "slow link" else Slowdown(loss=0.2))

    def slow_links(self, number, slowdown):
        for other in self.cluster.process_names():
            for path in ((f"n{number}", other), (other, f"n{number}")):
                self.world.network.slowdowns[path] = replace(slowdown)


def p90(latencies):
    return latencies[len(latencies) * 9 // 10]


def sickness(seed):
    """One node falls sick for good. Writes return to the latency of the others, and scheduling comes to rest."""
    rng, illness = Random(seed), ILLNESSES[seed % len(ILLNESSES)]
    run = UnevenCluster(seed, nodes=rng.choice((3, 3, 5)))
    leaders = run.leaders()
    victim = leaders[0] if seed // len(ILLNESSES) % 2 else rng.choice(sorted(leaders.values()))
    run.infect(victim, illness)
    start = run.world.now
    while victim in run.leaders().values():
        assert run.world.now < start + 30, f"node {victim} with {illness} still leads: {run.conditions()}"
        run.start_put([])
        run.world.run(0.2)
    seconds = run.world.now - start
    run.load(25 - seconds)
    during = p90(run.load(10))
    status = run.ask(GetClusterStatus())
    assert ([node for node, _ in status.sick_nodes], status.healthy) == ([victim], False)
    check_rest(run.cluster)
    assert victim not in run.leaders().values()
    run.cluster.nodes[victim - 1].crash()
    without = p90(run.load(10))
    assert during <= 2 * without
    return (
        f"{illness}: evicted after {seconds:.1f} s; p90 {during * 1000:.0f} ms, and {without * 1000:.0f} ms without it"
    )


def steady(seed, minutes=60):
    """Healthy, uneven nodes carry a steady load, on any kind of network. No node is ever taken for sick."""
    run = UnevenCluster(seed, nodes=3 + seed % 3, zones=random_layout(seed) if seed % 2 == 0 else None, link_model=None)
    for _ in range(minutes):
        run.load(60, rate=3)
        replicas = [node.store.replicas.by_group.get(0) for node in run.cluster.nodes]
        records = [each.machine.cluster_view.sick_list.records for each in replicas if each and each.machine]
        assert records and not any(records), records
    changes = recent_changes(run.cluster, 60 * minutes)
    return f"{run.world.network.link_model.name} network: no eviction, and {len(changes)} other changes"


def best_placement(disks, replicas=3):
    """Return the most data that the disks can hold. No disk holds a byte twice."""
    ascending = sorted(disks)
    return min(sum(ascending[: len(disks) - whole]) / (replicas - whole) for whole in range(replicas))


def capacity(seed, unit=4 * MIB):
    """Disks of 1, 2 and 4 units take 80% of the best placement before a write fails. Their reserves count as space."""
    units = [[1, 2, 4] * 2, [1, 2, 4] * 3, [1, 1, 2, 2, 4], [1, 1, 1, 2, 4, 4]][seed % 4]
    Random(seed).shuffle(units)
    disks = [each * unit for each in units]
    run = UnevenCluster(seed, disks=disks, split_bytes=unit // 8)
    value, stored, best = bytes(unit // 200), 0, best_placement(disks)
    was_warned = False
    # A full minority would go on accepting entries, so the run also ends when any node reports a full disk.
    while run.load(1, value=value)[-1] < 10 and not (status := run.ask(GetClusterStatus())).write_stall_reasons:
        was_warned |= status.healthy and any("room to rebuild" in each for each in status.warnings)
        stored += 5 * len(value)
    fills = " ".join(f"{node.disk.used_bytes / node.disk.capacity:.0%}" for node in run.cluster.nodes)
    result = f"disks {units} took {stored / best:.0%} of the best placement, and are filled to {fills}"
    assert stored >= 0.8 * best, result
    assert was_warned
    check_rest(run.cluster)
    return result


SCENARIOS = {each.__name__: each for each in (sickness, steady, capacity)}


@click.command()
@click.argument("scenario", type=click.Choice(list(SCENARIOS)))
@click.option("--seed", default=0, help="The first seed.")
@click.option("--count", "seeds", default=1, help="The number of seeds.")
def main(scenario, seed, seeds):
    """Run a scenario with consecutive seeds."""
    for each in range(seed, seed + seeds):
        click.echo(f"seed {each}: ", nl=False)
        click.echo(SCENARIOS[scenario](each))


if __name__ == "__main__":
    main()
