"""A long chain of operators as one operation, because a tree of that depth would exceed Python's recursion limit."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import NamedTuple

from argosy.sql.base.limits import NESTED_OPERATORS_MAX
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.parser.query.budget import expression_too_deep


class _Step(NamedTuple):
    """An operator or a cast, whose argument at `position` is the result so far. Its arguments hold only their types."""

    operation: Operation
    position: int


def bind_chain(
    first: Expression, calls: Sequence[ast.Call], bind: Callable[[ast.Call, Expression], Expression]
) -> Expression:
    """Apply operators to `first`. `bind` binds one of them, given its left operand."""
    value = first
    operands = [first]
    steps: list[_Step] = []
    for count, call in enumerate(calls):
        # The type of literals and float parameters depends on what they meet, which a placeholder would hide.
        is_literal = isinstance(value, Constant) or (isinstance(value, Operation) and value.exact is not None)
        if is_literal and not steps and count < NESTED_OPERATORS_MAX:
            operands[0] = value = bind(call, value)
            continue
        so_far = Field("", value.type, value.nullable, declared=value.declared)
        value = bind(call, so_far)
        if so_far in referenced_fields(value):
            _add_steps(value, so_far, steps, operands)
        else:
            steps, operands = [], [value]
    if not steps:
        return operands[0]
    return Operation(
        "chain", tuple(operands), value.type, value.nullable, partial(_evaluate, steps), strict=False,
        declared=value.declared, variant=tuple(steps),
    )  # fmt: skip


def _add_steps(value: Expression, so_far: Field, steps: list[_Step], operands: list[Expression]) -> None:
    """Add the operations that lead from `so_far` to `value`, and their other arguments."""
    if not isinstance(value, Operation):
        return
    position, *further = [offset for offset, each in enumerate(value.arguments) if so_far in referenced_fields(each)]
    if further or type(value) is not Operation or value.function is None or value.volatile:
        raise expression_too_deep(-1)
    _add_steps(value.arguments[position], so_far, steps, operands)
    operands += value.arguments[:position] + value.arguments[position + 1 :]
    types = tuple(Constant(None, each.type, each.declared) for each in value.arguments)
    steps.append(_Step(replace(value, arguments=types, exact=None), position))


def _evaluate(steps: Sequence[_Step], result: Value, *operands: Value) -> Value:
    remaining = iter(operands)
    for operation, position in paced(steps):
        assert operation.function is not None, "each step has a function"
        arguments = list(islice(remaining, len(operation.arguments) - 1))
        arguments.insert(position, result)
        result = None if operation.strict and None in arguments else operation.function(*arguments)
    return result
