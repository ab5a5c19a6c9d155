"""Partitions that drop packets: the length of the outage, the status report, and the absence of false alarms."""

from collections.abc import Callable, Sequence
from functools import partial
from itertools import combinations, pairwise

import pytest

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus, MoveLeader
from argosy.testing.controls import split_at
from argosy.testing.sim.builder import SimClient
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from tests.simulator.cluster_harness import ClusterHarness

OUTAGE_SECONDS_MAX = 2.5
PREFIXES = (b"a", b"m", b"t")  # keys in the ranges that nodes 1, 2 and 3 lead
Paths = list[tuple[str, str]]


def both_directions(one: str, *others: str) -> Paths:
    return [path for other in others for path in ((one, other), (other, one))]


CUTS: dict[str, Paths] = {
    "1 and 2": both_directions("n1", "n2"),
    "2 and 3": both_directions("n2", "n3"),
    "1 to 2": [("n1", "n2")],
    "2 to 1": [("n2", "n1")],
    "1 from its peers": both_directions("n1", "n2", "n3"),
    "2 from its peers": both_directions("n2", "n1", "n3"),
    "1 from all": both_directions("n1", "n2", "n3", "client"),
    "2 from all": both_directions("n2", "n1", "n3", "client"),
    "2 cannot send": [("n2", "n1"), ("n2", "n3")],
    "2 cannot receive": [("n1", "n2"), ("n3", "n2")],
    "the client and 1": both_directions("client", "n1"),
    "the client to 2": [("client", "n2")],
    "2 to the client": [("n2", "client")],
}


class ProbedCluster(ClusterHarness):
    """Three nodes that each lead one range. Node 1 also leads the placement driver.

    The simulated network does not close a blocked connection within the length of a test.
    """

    def __init__(self, seed: int = 1, reports_loss: bool = True) -> None:
        super().__init__(seed)
        self.network = self.world.network
        self.network.reports_loss, self.network.connection_timeout_seconds = reports_loss, (60.0, 60.0)
        self.router = self.admin_client.client.router
        for prefix in PREFIXES[1:]:
            self.execute(split_at(self.router, prefix))
        self.world.run(10.0)
        self.execute(self._move_leader(0, 1))
        for node, prefix in enumerate(PREFIXES, 1):
            self.execute(self._move_leader(self.execute(self.router.locate(USER_SPACE + prefix, 5.0)).group_id, node))
        self.world.run(2.0)
        self.client = SimClient(self.world, "client", [node.address for node in self.cluster.nodes])
        self.client.database = KvDatabase(self.client.client.router)
        self.successes: dict[str, list[float]] = {}

    def _move_leader(self, group: int, node: int) -> Coro[None]:
        while self.leader(group).node != node:
            reply = yield from self.router.call_pd(MoveLeader(group, node), 10.0)
            yield Sleep(1.0 if type(reply) is Done else 0.5)

    def probe(self, transactions: bool = True) -> None:
        """Start client loops that write and read each range, and that run transactions on each pair of ranges."""
        database = self.client.database
        for prefix in PREFIXES:
            self._repeat(f"put {prefix}", partial(database.put, prefix, b"value"))
            self._repeat(f"get {prefix}", partial(database.get, prefix))
        for left, right in combinations(PREFIXES, 2) if transactions else ():
            self._repeat(f"commit {left + right}", partial(database.run, partial(_swap, left + right, right + left)))
        self.world.run(1.0)

    def _repeat(self, name: str, operation: Callable[[], Coro[object]]) -> None:
        times = self.successes[name] = [self.world.now]

        def loop() -> Coro[None]:
            while True:
                try:
                    yield from operation()
                    times.append(self.world.now)
                except Aborted, OutcomeUnknown, Unavailable:
                    pass
                yield Sleep(0.2)

        self.client.spawn(loop())

    def cut(self, paths: Paths, seconds: float) -> None:
        number = self.network.block(paths)
        self.world.run(seconds)
        self.network.unblock(number)

    def longest_outage(self, cut_times: Sequence[float] = ()) -> tuple[float, str]:
        """Return the longest time without a success, and its probe. The time restarts at each of `cut_times`."""
        return max(
            (end - start, name)
            for name, times in self.successes.items()
            for start, end in pairwise(sorted([*times, *cut_times, self.world.now]))
        )

    def status(self) -> ClusterStatusResponse:
        return self.execute(self.router.call_pd(GetClusterStatus(), 10.0))


def _swap(one: bytes, other: bytes, transaction: KvTransaction) -> Coro[None]:
    first, second = yield from transaction.get_many((one, other))
    transaction.put(one, second or b"1")
    transaction.put(other, first or b"2")


@pytest.mark.sampled(every=15)
@pytest.mark.parametrize("cut", CUTS)
def test_partition_causes_a_short_outage(cut: str) -> None:
    harness = ProbedCluster()
    harness.probe()
    harness.cut(CUTS[cut], 4.0)
    harness.world.run(1.5)
    seconds, probe = harness.longest_outage()
    assert seconds < OUTAGE_SECONDS_MAX, probe


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("cut", ["1 and 2", "1 to 2", "2 to 1", "2 from all", "the client and 1"])
def test_heartbeats_alone_route_around_a_partition(cut: str) -> None:
    """TCP reports nothing behind a proxy, and on systems other than Linux."""
    harness = ProbedCluster(reports_loss=False)
    harness.probe(transactions=False)
    harness.cut(CUTS[cut], 4.0)
    seconds, probe = harness.longest_outage()
    assert seconds < OUTAGE_SECONDS_MAX, probe


@pytest.mark.sampled(every=6)
@pytest.mark.parametrize("fault", ["pause", "cut"])
@pytest.mark.parametrize("node", [1, 2])
def test_commit_does_not_wait_long_for_a_silent_coordinator(fault: str, node: int) -> None:
    """The client's probe goes through a proxy, whose refusal says nothing about the coordinator."""
    harness = ProbedCluster(reports_loss=False)
    harness.probe()
    name = f"n{node}"
    left, right = PREFIXES[node - 1 : node + 1]
    attempts = []

    def write(transaction: KvTransaction) -> Coro[None]:
        yield from _swap(left + b"!", right + b"!", transaction)
        if not attempts and fault == "pause":
            harness.cluster.nodes[node - 1].pause(12.0)
        elif not attempts:
            harness.network.block(both_directions(name, *sorted({"n1", "n2", "n3", "client"} - {name})))
        attempts.append(harness.world.now)

    harness.client.spawn(harness.client.database.run(write))
    harness.world.run(10.0)
    assert len(attempts) == 2
    assert attempts[1] - attempts[0] < 5.0


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("seed", range(4))
def test_each_cut_of_a_flapping_link_causes_a_short_outage(seed: int) -> None:
    """A link that is up for less than a request's timeout may fail again before the retry. The outages add up."""
    harness, cut_times = ProbedCluster(seed), []
    harness.probe(transactions=False)
    for seconds in (0.4, 1.5, 0.8, 2.5):
        cut_times.append(harness.world.now)
        harness.cut(CUTS["1 and 2"], seconds)
        harness.world.run(seconds / 2)
    seconds, probe = harness.longest_outage(cut_times)
    assert seconds < OUTAGE_SECONDS_MAX, probe
    seconds, probe = harness.longest_outage()
    assert seconds < cut_times[3] - cut_times[2] + OUTAGE_SECONDS_MAX, probe


def test_new_client_routes_around_a_node_that_it_cannot_dial() -> None:
    harness = ProbedCluster()
    harness.network.block(both_directions("client", "n2"))
    harness.probe(transactions=False)
    harness.world.run(3.0)
    seconds, probe = harness.longest_outage()
    assert seconds < 1.0, probe


@pytest.mark.parametrize(("cut", "link"), [("1 and 2", (1, 2)), ("2 and 3", (2, 3)), ("2 to 1", (1, 2))])
def test_status_names_a_broken_link_until_it_is_repaired(cut: str, link: tuple[int, int]) -> None:
    harness = ProbedCluster()
    number = harness.network.block(CUTS[cut])
    harness.world.run(5.0)
    status = harness.status()
    assert (status.healthy, status.broken_links, status.suspect_nodes, status.fault_tolerance) == (
        False,
        (link,),
        (),
        0,
    )
    harness.network.unblock(number)
    harness.world.run(2.0)
    status = harness.status()
    assert (status.healthy, status.broken_links, status.fault_tolerance) == (True, (), 1)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("fault", ["pause", "long pause", "kill", "paused client"])
def test_stopped_process_is_not_reported_as_a_broken_link(fault: str) -> None:
    harness = ProbedCluster()
    harness.probe(transactions=False)
    node, links = harness.cluster.nodes[1], harness.network.connection_ids()
    if fault == "kill":
        node.crash()
        harness.world.call_later(4.0, node.restart)
    else:
        (harness.client if fault == "paused client" else node).pause(12.0 if fault == "long pause" else 4.0)
    for _ in range(160 if fault == "long pause" else 80):
        harness.world.run(0.1)
        assert harness.status().broken_links == ()
    if fault in ("pause", "paused client"):
        assert set(links) <= set(harness.network.connection_ids()), "every connection has survived"
