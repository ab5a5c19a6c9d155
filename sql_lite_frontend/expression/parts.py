"""The division of wide operations, such as the CASE of a bulk update, into parts that are compiled separately.

Python's compiler cannot pause, and its time grows faster than the size of a function.
"""

from dataclasses import replace
from itertools import chain
from operator import itemgetter

from argosy.sql.expression.nodes import Constant, Expression, Operation

OPERANDS_MAX = 64


def is_wide(operation: Operation) -> bool:
    """Return whether `in_parts` applies to an operation that has no function."""
    return len(operation.arguments) > OPERANDS_MAX and operation.name in ("and", "or", "coalesce", "case")


def as_part(value: Expression) -> Expression:
    """Return a value that the compiler puts into a function of its own."""
    return Operation("part", (value,), value.type, value.nullable)


def in_parts(operation: Operation) -> Expression:
    """Return an equivalent expression with fewer operands. It evaluates the original ones in the same order."""
    if operation.name == "case":
        return _case_in_parts(operation)
    operands = operation.arguments
    groups = (operands[start : start + OPERANDS_MAX] for start in range(0, len(operands), OPERANDS_MAX))
    parts = (as_part(replace(operation, arguments=each, nullable=True)) for each in groups)
    return replace(operation, arguments=tuple(parts))


def _case_in_parts(case: Operation) -> Expression:
    """Wrap each result in a tuple, so that the NULL of a part means that none of its conditions holds."""

    def wrapped(value: Expression) -> Expression:
        return Operation("wrap", (value,), value.type, False, _wrap, strict=False)

    branches = list(zip(case.arguments[:-1:2], map(wrapped, case.arguments[1::2]), strict=True))
    size = (OPERANDS_MAX - 1) // 2
    parts = []
    for start in range(0, len(branches), size):
        operands = (*chain.from_iterable(branches[start : start + size]), Constant(None, case.type))
        parts.append(as_part(replace(case, arguments=operands, nullable=True)))
    first = Operation("coalesce", (*parts, wrapped(case.arguments[-1])), case.type, False)
    return Operation("unwrap", (first,), case.type, case.nullable, itemgetter(0), strict=False)


def _wrap(value: object) -> tuple[object]:
    return (value,)
