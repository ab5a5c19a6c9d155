"""The verdicts of the stress test on a write with given costs."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from tests.stress.__main__ import SMALL_ROWS, Run
from tests.stress.cases import Case
from tests.stress.server import Cost


@pytest.mark.parametrize(
    ("large_costs", "problems"),
    [
        ([Cost(seconds=1)], []),
        ([Cost(seconds=4), Cost(seconds=1)], []),
        ([Cost(seconds=4), Cost(seconds=4)], ["took 4.00 s, and 1.00 s at 100,000 rows"]),
        ([Cost(seconds=4, memory=200 << 20), Cost(seconds=1)], ["took 200 MiB"]),
        ([Cost(seconds=1, wait=4)], ["held up another connection for 4.0 s"]),
    ],
)
def test_only_the_time_of_a_write_gets_a_second_try(large_costs, problems):
    costs = [Cost(seconds=1), *large_costs]
    server = SimpleNamespace(measure=lambda: nullcontext(costs.pop(0)), wait_until_idle=lambda: None)
    case = Case("delete", "fixed", run=list, expected=list)
    run = Run(only=())
    run.run_size = lambda postgres, rows: run.run_case(server, case, rows)
    run.run_sizes(postgres=None, rows=4 * SMALL_ROWS)
    assert run.failures == [f"delete at 400,000 rows {each}" for each in problems]
    assert not costs
