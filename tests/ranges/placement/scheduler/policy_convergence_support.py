"""The helpers that test_policy_convergence.py shares with other tests."""

from hypothesis import strategies as st

from argosy.ranges.placement.protocol.messages import ClusterSettings
from tests.ranges.support.scheduler_harness import SchedulerHarness


@st.composite
def random_clusters(draw: st.DrawFn) -> SchedulerHarness:
    """Draw a cluster with arbitrary hosts, node states, liveness, placements, range sizes and learners."""
    count = draw(st.integers(1, 7))
    harness = SchedulerHarness(0, ClusterSettings(replicas=draw(st.sampled_from((1, 3, 5))), split_bytes=1000))
    for node in range(1, count + 1):
        state = draw(st.sampled_from(("up", "up", "up", "up", "leaving", "draining", "removed")))
        silent = draw(st.sampled_from((0.0, 0.0, 0.0, 10.0, 1e6)))
        harness.set_node(node, draw(st.sampled_from(("", "a", "b", "c"))), state, silent)
    nodes = st.integers(1, count)
    for group in range(draw(st.integers(1, 12))):
        voters = sorted(draw(st.sets(nodes, min_size=1, max_size=5)))
        learners = tuple(sorted(draw(st.sets(nodes, max_size=1)) - set(voters)))
        harness.add_range(group, *voters, learners=learners, size=draw(st.integers(0, 4000)))
    harness.next_group_id = 100
    return harness
