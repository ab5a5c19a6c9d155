"""One round of the whole-system test, with the cases that cross every size but that of a spill."""

import pytest

from tests.system.cases import ABOVE_ONE_PAGE, CASES
from tests.system.run import run_system


@pytest.mark.long
def test_acknowledged_writes_survive_collection_and_a_restore():
    cases = [case for case in CASES if case.size == ABOVE_ONE_PAGE]
    run_system(seed=1, seconds=0, nodes=1, cases=cases, has_schedule=False)
