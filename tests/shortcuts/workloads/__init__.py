"""The workloads that shortcuts serve. Most are a small form of one of `argosy bench`.

A workload takes a `Lab`, prepares its data, and returns a step. The step can be repeated, always with the same result.
"""

from functools import partial
from inspect import isfunction

from tests.shortcuts.workloads import components, keys, sql
from tests.shortcuts.workloads.lab import Lab, Step

COST_OPERATIONS = ("transfer", "select-only", "tpcb-like", "new-order", "orm-select", "orm-insert")
WORKLOADS = {
    name.replace("_", "-"): function
    for module in (keys, sql, components)
    for name, function in vars(module).items()
    if isfunction(function) and function.__module__ == module.__name__ and not name.startswith("_")
}


def step_of(lab: Lab, workload: str) -> Step:
    """Return the step of one of WORKLOADS or COST_OPERATIONS, or of a query on TPC-H's tables."""
    if workload not in lab.steps:
        if workload in COST_OPERATIONS:
            lab.steps[workload] = partial(lab.run_operation, workload)
        elif " " in workload:
            lab.steps[workload] = partial(lab.query_tpch, workload)
        else:
            lab.steps[workload] = WORKLOADS[workload](lab)
        lab.steps[workload]()
    return lab.steps[workload]
