"""Whatever state a cluster is in, the policy's moves come to an end and leave what is wanted."""

from itertools import combinations

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from argosy.ranges.placement.protocol.config import LEADER_TOLERANCE_PERCENT
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.projection import desired_voter_count, is_dead
from tests.ranges.support.scheduler_harness import SchedulerHarness


@st.composite
def toys(draw: st.DrawFn) -> SchedulerHarness:
    """A cluster in any state: hosts, draining, leaving and dead nodes, ranges anywhere, of any size, with learners."""
    count = draw(st.integers(1, 7))
    toy = SchedulerHarness(0, ClusterSettings(replicas=draw(st.sampled_from((1, 3, 5))), split_bytes=1000))
    for node in range(1, count + 1):
        state = draw(st.sampled_from(("up", "up", "up", "up", "leaving", "draining", "removed")))
        silent = draw(st.sampled_from((0.0, 0.0, 0.0, 10.0, 1e6)))
        toy.set_node(node, draw(st.sampled_from(("", "a", "b", "c"))), state, silent)
    nodes = st.integers(1, count)
    for group in range(draw(st.integers(1, 12))):
        voters = sorted(draw(st.sets(nodes, min_size=1, max_size=5)))
        learners = tuple(sorted(draw(st.sets(nodes, max_size=1)) - set(voters)))
        toy.add_range(group, *voters, learners=learners, size=draw(st.integers(0, 4000)))
    toy.next_group_id = 100
    return toy


@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(toys())
def test_moves_come_to_an_end_and_leave_all_that_is_wanted(toy: SchedulerHarness) -> None:
    toy.run_until_stable(max_steps=300)
    picture = toy.cluster_view
    targets = [view.node for view in picture.nodes.values() if view.state == "up" and view.silent_seconds < 3]
    stays = ("up", "draining")
    bad = {view.node for view in picture.nodes.values() if view.state not in stays or is_dead(view, picture)}
    for cell in picture.groups_by_placement:
        live = [node for node in cell.voters if picture.nodes[node].silent_seconds < 3]
        if len(live) <= len(cell.voters) // 2:
            continue  # stopped: nothing can be done
        if any(3 <= picture.nodes[node].silent_seconds < 1e6 for node in cell.voters):
            continue  # what is best depends on whether it comes back
        assert not cell.learners
        wanted = desired_voter_count(picture.settings.replicas, picture.node_count, len(cell.voters))
        free = [node for node in targets if node not in cell.voters]
        assert len(cell.voters) <= wanted
        if len(free) >= 2:
            assert len(cell.voters) == wanted
        if len(free) >= 2:
            assert not bad & set(cell.voters)
    assert not {group for group in picture.oversized if not picture.placement(group).learners}  # type: ignore[union-attr]


def test_a_range_that_shrinks_on_nodes_that_all_leave_stays_with_one_that_is_heard() -> None:
    toy = SchedulerHarness(0, ClusterSettings(replicas=1, split_bytes=1000))
    toy.set_node(1, state="leaving", silent_seconds=1e6)
    toy.set_node(2, state="removed")
    toy.set_node(3, state="removed")
    toy.add_range(1, 1, 2, 3, leader=2)
    toy.run_until_stable()
    (cell,) = toy.cluster_view.groups_by_placement
    assert cell.voters == (2,)


EVENTS = st.tuples(st.sampled_from(("dies", "returns", "draining", "up", "removed", "silent")), st.integers(1, 12))


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(
    st.lists(st.sampled_from(("", "", "a", "b", "c", "d")), min_size=5, max_size=12),
    st.lists(st.tuples(st.sets(st.integers(0, 11), min_size=3, max_size=3), st.integers(0, 4000)), max_size=40),
    st.lists(EVENTS, max_size=6),
)
def test_whatever_happens_to_nodes_all_comes_to_rest_again(
    hosts: list[str], ranges: list[tuple[set[int], int]], events: list[tuple[str, int]]
) -> None:
    toy = SchedulerHarness(len(hosts), ClusterSettings(split_bytes=3000, merge_bytes=1000), tuple(hosts))
    for group, (places, size) in enumerate(ranges, 1):
        voters = sorted({1 + place % len(hosts) for place in places})
        toy.add_range(group, *voters, size=size)
    toy.next_group_id = 100
    toy.run_until_stable()
    for event, node in events:
        node = 1 + node % len(hosts)
        match event:
            case "dies":
                toy.kill(node)
            case "returns" | "silent":
                toy.set_node(
                    node, hosts[node - 1], toy.cluster_view.nodes[node].state, 0.0 if event == "returns" else 10.0
                )
            case state:
                toy.set_state(node, state)
        toy.run_until_stable()
        for _ in range(3):
            assert toy.step() == ()
    targets = [view for view in toy.cluster_view.nodes.values() if view.state == "up" and view.silent_seconds < 3]
    free = {toy.cluster_view.index.host(view.node) for view in targets}
    for cell in toy.cluster_view.groups_by_placement:
        taken = {toy.cluster_view.index.host(node) for node in cell.voters}
        stays = all(
            view.state == "up" and view.silent_seconds < 3
            for view in map(toy.cluster_view.nodes.__getitem__, cell.voters)
        )
        if stays and free - taken:
            assert len(taken) == len(cell.voters), "no two replicas share a host while there is another"


@settings(max_examples=60, deadline=None)
@given(
    st.integers(3, 6),
    st.sampled_from((3, 5, 7)),
    st.lists(st.tuples(st.integers(0, 19), st.integers(0, 5)), max_size=40),
)
def test_a_healthy_cluster_ends_even(nodes: int, replicas: int, ranges: list[tuple[int, int]]) -> None:
    """Also one that holds fewer replicas than the rules ask for."""
    toy = SchedulerHarness(nodes, ClusterSettings(replicas=replicas))
    triples = list(combinations(range(1, nodes + 1), 3))
    for group, (place, leader) in enumerate(ranges, 1):
        voters = triples[place % len(triples)]
        toy.add_range(group, *voters, leader=voters[leader % 3])
    toy.run_until_stable()
    counts = toy.replica_counts()
    assert max(counts.values(), default=0) - min((counts[node] for node in range(1, nodes + 1)), default=0) <= 1
    leaders = toy.leader_counts()
    gap = max(1, len(ranges) // nodes * LEADER_TOLERANCE_PERCENT // 100)
    for cell in toy.cluster_view.groups_by_placement:
        assert all(leaders[cell.leader] - leaders[node] <= gap for node in cell.voters)
