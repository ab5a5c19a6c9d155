"""The rule that lets a condition on `key` narrow the scan of `argosy_keys` or `argosy_mapping`."""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.optimizer.conditions import as_comparison, like_bounds
from argosy.sql.planner import effects, plan
from argosy.sql.storage.user_keys import key_text, narrowed


def narrow_key_scan(node: plan.Project, conjuncts: Iterable[Expression]) -> plan.Project:
    """Pass the text or the prefix that a conjunct requires to the call below `node`. The conjunct must stay."""
    source = node.source
    if not isinstance(source, plan.ProjectSet) or source.ordinality or isinstance(source.calls[0].function, partial):
        return node
    outputs = zip(node.fields, node.expressions, strict=True)
    keys = [field for field, value in outputs if isinstance(value, Operation) and value.function is key_text]
    texts = [(is_prefix, text) for key, is_prefix, text in filter(None, map(_required_text, conjuncts)) if key in keys]
    if not texts:
        return node
    (is_prefix, text), call = min(texts, key=lambda each: each[0]), source.calls[0]
    call = replace(call, arguments=(*call.arguments, text), function=partial(narrowed, call.function, is_prefix))
    return replace(node, source=replace(source, calls=(call,)))


def _required_text(conjunct: Expression) -> tuple[Expression, bool, Expression] | None:
    """Return the tested operand, whether the test is for a prefix, and its text, which is the same for all rows."""
    if (test := as_comparison(conjunct)) and test.operator == "=":
        found = test.operand, False, test.value
    elif bounds := like_bounds(conjunct):
        found = bounds[0].operand, True, bounds[0].value
    elif isinstance(conjunct, Operation) and conjunct.name in ("starts_with", "^@"):
        found = conjunct.arguments[0], True, conjunct.arguments[1]
    else:
        return None
    is_fixed = not nodes.referenced_fields(found[2]) and not effects.is_volatile(found[2])
    return found if is_fixed and found[2].type is Type.TEXT else None
