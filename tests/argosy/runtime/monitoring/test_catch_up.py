"""The readiness of a restarted node, given the replies of a leader."""

from types import SimpleNamespace

from argosy.node.base.coroutine import Gather
from argosy.node.protocol.messages import ProgressResponse
from argosy.runtime.monitoring.catch_up import LEADERLESS_SECONDS, CatchUp


def restarted_store(leader):
    replica = SimpleNamespace(group_id=5, leader_term=0, raft=SimpleNamespace(leader=leader), node_of=int)
    return SimpleNamespace(
        now=0.0,
        identity=SimpleNamespace(node=2, incarnation=2),
        replicas=SimpleNamespace(by_group={5: replica}),
        liveness=SimpleNamespace(unavailable_groups=lambda: SimpleNamespace(groups=())),
    )


def finish(coroutine, reply):
    try:
        step = next(coroutine)
        while True:
            step = coroutine.send(
                tuple(finish(each, reply) for each in step.parts) if isinstance(step, Gather) else reply
            )
    except StopIteration as end:
        return end.value


def test_replica_must_reach_the_first_reported_index_once():
    catch_up = CatchUp(restarted_store(leader=1))
    assert finish(catch_up.count_behind(), None) == 1
    for last_index, match, behind in ((100, 10, 1), (200, 99, 1), (300, 100, 0), (900, 100, 0)):
        assert finish(catch_up.count_behind(), ProgressResponse(last_index, ((2, match),))) == behind


def test_replica_without_a_leader_is_waited_for_only_briefly():
    store = restarted_store(leader=0)
    catch_up = CatchUp(store)
    assert finish(catch_up.count_behind(), None) == 1
    store.now += LEADERLESS_SECONDS + 1
    assert finish(catch_up.count_behind(), None) == 0
