"""One round of the whole-system test, with the cases that cross every size but that of a spill."""

from itertools import cycle

import pytest

from tests.system.cases import ABOVE_ONE_PAGE, CASES
from tests.system.cluster import LEVELS
from tests.system.run import run_system

ALL = [case for case in CASES if case.size == ABOVE_ONE_PAGE]
# Each change and the restored load run once, and the isolation levels take turns.
KINDS = list(dict.fromkeys(case._replace(level="") for case in ALL))
EACH_KIND = [kind._replace(level=level) for kind, level in zip(KINDS, cycle(LEVELS))]


@pytest.mark.parametrize("cases", [EACH_KIND, pytest.param(ALL, marks=pytest.mark.long)], ids=["each-kind", "all"])
def test_acknowledged_writes_survive_collection_and_a_restore(cases):
    run_system(seed=1, seconds=0, nodes=1, cases=cases, has_schedule=False)
