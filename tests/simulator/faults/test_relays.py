"""Tests of timestamp relays in a simulated cluster whose threshold for them is lowered."""

import pytest

from argosy.node.base.coroutine import LOCAL_NODE, Gather, Send, Sleep
from argosy.node.protocol.messages import Busy, Refused
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.config import RELAY_HOLD_SECONDS, RELAY_TIMEOUT_SECONDS, RELAYED_TIMESTAMPS_MAX
from argosy.ranges.placement.protocol.messages import GetTimestamps, RelayTimestamps, TimestampsResponse
from tests.simulator.cluster_harness import ClusterHarness
from tests.simulator.runner.simulation import EAGER_RELAY_LIMITS, Simulation


def run_with_relays(seed):
    simulation = Simulation(seed, "bank", nodes=5, clients=8, ranges=6)
    simulation.relay_limits = EAGER_RELAY_LIMITS
    return simulation.run()


def router_of(node):
    return node.store.hooks.fetch_timestamps.__self__


class RelayCluster(ClusterHarness):
    """Five nodes: the oracle, a relay and three callers."""

    def __init__(self):
        super().__init__(nodes=5)
        self.world.run(15.0)
        self.oracle = self.leader(0)
        assert not any(router_of(node).timestamp_relay for node in self.cluster.nodes), "a small cluster has no relay"
        self.oracle.store.replicas.by_group[0].machine.relay_limits = EAGER_RELAY_LIMITS
        self.relay, *self.callers = [node for node in self.cluster.nodes if node is not self.oracle]
        assert self.world.run(10.0, lambda: all(map(self._uses_relay, self.callers)))

    def _uses_relay(self, node):
        return router_of(node).timestamp_relay == self.relay.node and router_of(node).is_reachable(self.relay.node)

    def fetch(self, nodes, count=1):
        """Fetch timestamps on all these nodes at once, and return the first one of each reply."""
        results = []
        for node in nodes:
            node.store.start_task(router_of(node).get_timestamps(count), lambda first, _: results.append(first))
            node.request_step()
        assert self.world.run(10.0, lambda: len(results) == len(nodes))
        assert all(results)
        return results

    def seconds_to_fetch(self):
        started_at = self.world.now
        self.fetch(self.callers)
        return self.world.now - started_at

    def ask(self, node, *counts):
        """Send relay requests to a node in one frame, and return the types of the replies."""
        self.admin_client.client.range_cache.update_addresses([(node.node, node.address)])
        sends = tuple(Send(node.node, 0, 0, RelayTimestamps(count), 5.0) for count in counts)
        return [type(reply) for reply in self.execute(iter(Gather(sends)))]


@pytest.mark.long
def test_guarantees_hold_with_relays_under_faults():
    assert len(run_with_relays(1).relay_checker.relayed) > 20


def test_relay_combines_the_requests_of_several_nodes():
    cluster = RelayCluster()
    seen = []
    cluster.oracle.store.on_reply = lambda request, _: seen.append(request.message)
    cluster.relay.pause(0.1)
    firsts = sorted(cluster.fetch(cluster.callers, count=5))
    assert [each for each in seen if type(each) is GetTimestamps] == [GetTimestamps(15)]
    assert [(each - firsts[0]) // TIMESTAMP_STEP for each in firsts] == [0, 5, 10]


def test_request_waits_only_briefly_for_an_unanswered_batch():
    cluster = RelayCluster()
    store = cluster.relay.store
    cluster.oracle.pause(0.1)
    seen = []
    cluster.oracle.store.on_reply = lambda request, _: seen.append(request.message)

    def ask_after(seconds):
        if seconds:  # Even an empty sleep lasts until the next step.
            yield Sleep(seconds)
        yield Send(LOCAL_NODE, 0, 0, RelayTimestamps(5), 1.0)

    for fraction in (0.0, 0.3, 0.6):
        store.start_task(ask_after(fraction * RELAY_HOLD_SECONDS))
    cluster.relay.request_step()
    assert not cluster.world.run(0.2, lambda: bool(store.timestamps.shares)), "a step sends all its shares"
    assert [each.count for each in seen if type(each) is GetTimestamps] == [5, 10]


@pytest.mark.parametrize("silent", [False, True])
def test_failed_relay_is_bypassed_and_replaced(silent):
    cluster = RelayCluster()
    cluster.relay.crash(silent)
    assert cluster.seconds_to_fetch() < RELAY_TIMEOUT_SECONDS * (silent + 0.5)
    assert cluster.seconds_to_fetch() < RELAY_TIMEOUT_SECONDS / 2
    successor, other, _ = cluster.callers
    assert cluster.world.run(10.0, lambda: router_of(other).timestamp_relay == successor.node)


def test_relay_refuses_chains_and_excessive_counts():
    cluster = RelayCluster()
    assert cluster.ask(cluster.callers[0], 1) == [Busy]
    assert cluster.ask(cluster.relay, 0, RELAYED_TIMESTAMPS_MAX + 1) == [Refused, Refused]
    cluster.relay.pause(0.1)
    firsts = cluster.fetch(cluster.callers * 30, RELAYED_TIMESTAMPS_MAX)
    assert len(set(firsts)) == 90, "the callers that do not fit into the batch ask the oracle"
    assert cluster.ask(cluster.relay, RELAYED_TIMESTAMPS_MAX) == [TimestampsResponse]
