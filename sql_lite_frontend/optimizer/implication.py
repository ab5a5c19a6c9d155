"""The test whether a scan's condition implies the predicate of a partial index.

The test is sound but not complete. A parameter implies nothing about its value, since a plan serves all values.
"""

import operator
from collections.abc import Sequence

from argosy.sql.base.pausing import allow_pause
from argosy.sql.expression.nodes import Constant, Expression, Operation, split_conjuncts

COMPARISONS = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
STRICT_TESTS = (*COMPARISONS, "like", "ilike", "@>", "<@", "&&", "?", "?|", "?&", "@@")
COMMUTED = {"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}


def implies(condition: Expression | None, predicate: Expression | None) -> bool:
    """Return whether `predicate` is certain to be true for every row for which `condition` is."""
    known = split_conjuncts(condition)
    return all(_follows(known, each) for each in split_conjuncts(predicate))


def _follows(known: Sequence[Expression], wanted: Expression) -> bool:
    allow_pause()
    if any(_implies_term(each, wanted) for each in known):
        return True
    return _is(wanted, "or") and any(
        all(_follows(known, part) for part in split_conjuncts(branch)) for branch in _arguments(wanted)
    )


def _implies_term(known: Expression, wanted: Expression) -> bool:
    if known == wanted:
        return True
    if _is(known, "or"):
        return all(implies(branch, wanted) for branch in _arguments(known))
    if _is(wanted, "not") and _is(test := _arguments(wanted)[0], "is_null"):
        operands = _arguments(known) if _is(known, *STRICT_TESTS) else _arguments(known)[: _is(known, "in", "= any")]
        return _arguments(test)[0] in operands
    return _implies_comparison(known, wanted)


def _implies_comparison(known: Expression, wanted: Expression) -> bool:
    """Return whether both terms compare one operand with a constant, and `known` is at least as strict."""
    have, want = _constant_comparison(known), _constant_comparison(wanted)
    if have is None or want is None or have[0] != want[0] or have[2].type is not want[2].type:
        return False
    (_, have_name, have_value), (_, want_name, want_value) = have, want
    holds_at_bound = bool(COMPARISONS[want_name](have_value.value, want_value.value))
    if have_name == "=":
        return holds_at_bound
    same_side = have_name[0] == want_name[0] and "<>" not in (have_name, want_name)
    return same_side and (holds_at_bound or (have_value.value == want_value.value and "=" not in have_name))


def _constant_comparison(term: Expression) -> tuple[Expression, str, Constant] | None:
    """Return (operand, operator, constant) for a comparison with a constant other than NULL."""
    if not isinstance(term, Operation) or term.name not in COMPARISONS:
        return None
    (left, right), name = term.arguments, term.name
    if isinstance(left, Constant):
        left, right, name = right, left, COMMUTED[name]
    return (left, name, right) if isinstance(right, Constant) and right.value is not None else None


def _is(term: Expression, *names: str) -> bool:
    return isinstance(term, Operation) and term.name in names


def _arguments(term: Expression) -> tuple[Expression, ...]:
    return term.arguments if isinstance(term, Operation) else ()
