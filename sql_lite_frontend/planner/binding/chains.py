"""A long chain of operators as one operation, because a tree of that depth would exceed Python's recursion limit."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import NamedTuple, cast

from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.expression.formulas import Formula
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.parser.query.budget import expression_too_deep
from argosy.sql.planner.binding.formulas import can_join

_WITH_EXACT = "placeholder with a decimal form"


class _Step(NamedTuple):
    """An operator or a cast, whose argument at `position` is the result so far. Its arguments hold only their types."""

    operation: Operation
    position: int


def bind_chain(
    first: Expression, calls: Sequence[ast.Call], bind: Callable[[ast.Call, Expression], Expression]
) -> Expression:
    """Apply operators to `first`. `bind` binds one of them, given its left operand."""
    value = first
    for call in calls:
        # The type of a literal depends on what it meets, which a placeholder would hide.
        if isinstance(value, Constant):
            value = bind(call, value)
            continue
        lefts: dict[Field, Expression] = {}
        left = _with_placeholder(value, lefts)
        if isinstance(value, Operation) and value.exact is not None:
            exact = _with_placeholder(value.exact, lefts)
            left = Operation(_WITH_EXACT, (left,), value.type, value.nullable, exact=exact)
        last = bind(call, left)
        value = _joined(last, lefts)
        if isinstance(last, Operation) and isinstance(value, Operation) and last.exact is not None:
            value = replace(value, exact=_joined(last.exact, lefts))
    return value


def _with_placeholder(value: Expression, lefts: dict[Field, Expression]) -> Expression:
    """Return a placeholder for a value, and add it to `lefts`. A formula that can go on has it as its first leaf."""
    if isinstance(value, Operation) and can_join(value):
        first, *others = value.arguments
        return replace(value, arguments=(_placeholder(first, lefts), *others))
    return _placeholder(value, lefts)


def _placeholder(value: Expression, lefts: dict[Field, Expression]) -> Field:
    so_far = Field("", value.type, value.nullable, declared=value.declared)
    lefts[so_far] = value
    return so_far


def with_computed_start(value: Expression, fields: Mapping[Expression, Expression]) -> Expression | None:
    """Replace the longest start of a chain that `fields` holds, or return None if there is no such start."""
    steps, operands = _parts(value)
    if not steps:
        return None
    operations = [(key, field) for key, field in fields.items() if isinstance(key, Operation)]
    end = len(operands)
    for count in range(len(steps), 0, -1):
        for key, field in paced(operations):
            if _computes(key, steps[:count], operands[:end]):
                return _chain(steps[count:], [field, *operands[end:]], value)
        end -= len(steps[count - 1].operation.arguments) - 1
    return None


def _computes(value: Expression, steps: list[_Step], operands: list[Expression]) -> bool:
    """Return whether `value` is the chain of these parts, nested or not. It consumes the lists."""
    while steps and not _is_chain(value):
        step = steps.pop()
        if not isinstance(value, Operation) or _as_step(value, step.position) != step:
            return False
        others = _other_arguments(value, step.position)
        if [operands.pop() for _ in others] != others[::-1]:
            return False
        value = value.arguments[step.position]
    return _parts(value) == (steps, operands)


def _is_chain(value: Expression) -> bool:
    return type(value) is Operation and value.name == "chain"


def _parts(value: Expression) -> tuple[list[_Step], list[Expression]]:
    """Return the steps and the operands of a chain. Any other value is a single operand."""
    if isinstance(value, Operation) and _is_chain(value):
        return list(cast(tuple[_Step, ...], value.variant)), list(value.arguments)
    return [], [value]


def _chain(steps: list[_Step], operands: list[Expression], result: Expression) -> Expression:
    if not steps:
        return operands[0]
    return Operation(
        "chain", tuple(operands), result.type, result.nullable, partial(_evaluate, steps), strict=False,
        declared=result.declared, variant=tuple(steps),
    )  # fmt: skip


def _joined(value: Expression, lefts: Mapping[Field, Expression]) -> Expression:
    """Append `value` to the chain whose placeholder it uses, if there is one. A formula stays outside of the chain."""
    if isinstance(value, Operation) and can_join(value):
        first, *others = value.arguments
        return replace(value, arguments=(_appended(first, lefts), *others))
    return _appended(value, lefts)


def _appended(value: Expression, lefts: Mapping[Field, Expression]) -> Expression:
    for so_far, left in lefts.items():
        if so_far in referenced_fields(value):
            steps, operands = _parts(left)
            _add_steps(value, so_far, steps, operands)
            return _chain(steps, operands, value)
    return value


def _add_steps(value: Expression, so_far: Field, steps: list[_Step], operands: list[Expression]) -> None:
    """Add the operations that lead from `so_far` to `value`, and their other arguments."""
    if not isinstance(value, Operation) or value.name == _WITH_EXACT:
        return
    position, *further = [offset for offset, each in enumerate(value.arguments) if so_far in referenced_fields(each)]
    if further or type(value) not in (Operation, Formula) or value.function is None or value.volatile:
        raise expression_too_deep(-1)
    _add_steps(value.arguments[position], so_far, steps, operands)
    operands += _other_arguments(value, position)
    steps.append(_as_step(value, position))


def _other_arguments(value: Operation, position: int) -> list[Expression]:
    return [*value.arguments[:position], *value.arguments[position + 1 :]]


def _as_step(value: Operation, position: int) -> _Step:
    types = tuple(Constant(None, each.type, each.declared) for each in value.arguments)
    return _Step(replace(value, arguments=types, exact=None), position)


def _evaluate(steps: Sequence[_Step], result: Value, *operands: Value) -> Value:
    remaining = iter(operands)
    for operation, position in paced(steps):
        assert operation.function is not None, "each step has a function"
        arguments = list(islice(remaining, len(operation.arguments) - 1))
        arguments.insert(position, result)
        result = None if operation.strict and None in arguments else operation.function(*arguments)
    return result
