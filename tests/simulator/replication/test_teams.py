"""Teams and the routes to a slow node, in simulated clusters."""

from collections import Counter

import pytest

from argosy.ranges.placement.protocol.conditions import GetHistory
from tests.simulator.cluster_harness import ClusterHarness
from tests.simulator.invariants.rest import check_rest
from tests.simulator.load_scenarios import LoadedCluster


@pytest.mark.long
def test_ranges_gather_in_teams_while_clients_write():
    cluster = LoadedCluster(seed=1, nodes=6, slowness=1.0)
    for number in range(1, 126):
        cluster.split(b"k%06d" % (number * 7919 % 126 * 7900))
    cluster.start_load(cluster.random_key, write=True)
    check_rest(cluster.cluster)
    copysets = Counter(frozenset(each.node for each in range_.configuration.voters) for _, range_ in cluster.leaders())
    (first, in_first), (second, in_second) = copysets.most_common(2)
    assert len(first | second) == 6
    assert in_first + in_second > 0.95 * copysets.total(), "only a few may wait to return to a node"
    cluster.require_steady(5.0)
    cluster.cluster.compare_replicas()


def test_client_and_nodes_tell_their_routers_when_a_node_has_answered():
    harness = ClusterHarness()
    harness.put(b"key", b"value")
    leader, oracle = harness.leader(), harness.leader(0)
    assert leader.node in harness.admin_client.client.router.answered_at
    other = next(each for each in harness.cluster.nodes if each is not oracle)
    router = other.store.hooks.services[GetHistory].__self__._router
    assert router.now() - router.answered_at[oracle.node] < 1.0
