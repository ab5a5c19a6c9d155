"""The verification that the optimizer has not copied, dropped or moved a call that may write."""

from collections import Counter

from argosy.sql.optimizer.verification.errors import invalid_plan
from argosy.sql.planner import effects, plan


def verify_writing_calls(written: object, optimized: object) -> None:
    """Raise XX000 unless the optimized plans have the calls of the written ones, in places that run them on demand."""
    before = Counter(each.name for each in effects.writing_calls(written))
    if not before:
        return
    after = Counter(each.name for each in effects.writing_calls(optimized))
    for call in effects.writing_calls(written):
        if after[call.name] != before[call.name]:
            raise invalid_plan(call, f"{call.name} appears {after[call.name]} times instead of {before[call.name]}")
    for node in plan.contents(optimized, within_expressions=False):
        for call in effects.writing_calls(_evaluated_freely(node)):
            raise invalid_plan(node, f"would call {call.name} for other rows than the statement asks for")


def _evaluated_freely(node: object) -> object:
    """Return the parts of a node that its operator may evaluate early, again or not at all."""
    match node:
        case plan.Scan() | plan.SystemScan() | plan.Materialize():
            return node
        case plan.Join():
            return node.left_keys, node.right_keys, node.right if node.shares_right else None
        case plan.Sort():
            return node.limit_hint
        case plan.Apply():
            return node.guard
    return None
