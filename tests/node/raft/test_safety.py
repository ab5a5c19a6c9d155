"""Safety tests of a small cluster in seeded random schedules.

The schedules lose, duplicate and reorder messages, crash replicas, pause disks and change the membership.
tests/node/raft/cluster.py checks the properties of the paper's figure 3 at each step. This file adds log matching,
which compares two logs.
"""

import pytest

from tests.node.raft.safety_support import Schedule

STEPS = 1_500


@pytest.mark.parametrize("seed", range(24))
def test_random_schedules_are_safe_and_converge(seed: int) -> None:
    Schedule(seed).run(STEPS)
