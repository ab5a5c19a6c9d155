"""Long IN lists of parameters. The binder makes them an OR of equalities, which would be slow to evaluate."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from argosy.node.base.records import Record
from argosy.sql.base.rows import Value
from argosy.sql.expression.nodes import Constant, Expression, Operation, Parameter, is_volatile

LIST_VALUES_MIN = 32  # A shorter OR is as fast as a set that must be built first.
KEPT_VALUES_MIN = 1_000  # The set of this many parameters is kept from one batch of rows to the next.


class InSet(Record):
    """The values of an IN subquery or list that are not NULL, and whether there is also a NULL."""

    values: Collection[Value]
    has_null: bool


@dataclass(slots=True)
class ValueList:
    """`tested IN (…)` for the parameters at `positions` and some constants."""

    tested: Expression
    positions: list[int]
    constants: list[Value]
    _latest: tuple[Sequence[Value], InSet] | None = None

    def to_set(self, params: Sequence[Value]) -> InSet:
        """Return the values of the list for one execution."""
        latest = self._latest  # Several threads may run the plan.
        if latest is not None and latest[0] is params:
            return latest[1]
        values = {*self.constants, *map(params.__getitem__, self.positions)}
        result = InSet(values - {None}, None in values)
        if len(self.positions) >= KEPT_VALUES_MIN:
            self._latest = params, result
        return result


def as_value_list(expression: Operation) -> ValueList | None:
    """Return the list that a long OR stands for, if it compares one value with the client's parameters or constants."""
    if expression.name != "or" or len(expression.arguments) < LIST_VALUES_MIN:
        return None
    tested, positions, constants = None, [], []
    for each in expression.arguments:
        if not isinstance(each, Operation) or each.name != "=" or each.function is not None:
            return None
        left, right = each.arguments
        tested = tested or left
        if left != tested:
            return None
        if isinstance(right, Parameter) and not right.name:
            positions.append(right.position)
        elif isinstance(right, Constant):
            constants.append(right.value)
        else:
            return None
    return None if tested is None or is_volatile(tested) else ValueList(tested, positions, constants)
