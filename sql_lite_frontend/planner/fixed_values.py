"""Values that are fixed for a statement, and computed at their first use (docs/internals/sql.md#effects)."""

from collections.abc import Callable, Container
from dataclasses import replace
from functools import partial

from argosy.sql.base.rows import Value
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Expression, Field, Operation, Parameter, Slot
from argosy.sql.functions.environment import Environment, FixedValue
from argosy.sql.planner.binding.session import call_session
lazy from argosy.sql.base.identity import is_same_value


class NotReached(Exception):
    """The signal that a subquery which runs ahead of its branch needs a value that no row has used yet."""


class FixedValues:
    """The slots of one statement. Equal operations share a slot.

    A statement `is_steady` if it changes no setting, and moves no sequence whose position it reads, while it evaluates
    its rows. That is known only after binding. The binder therefore assumes it, and the statement is bound again if the
    assumption `was_used` and `is_refuted`.
    """

    def __init__(self, is_steady: bool = False) -> None:
        self.is_steady = is_steady
        self.was_used = False
        self.is_refuted = False
        self.parameters: set[int] = set()  # the positions of the environment and of the uncorrelated subqueries
        self._slots: dict[Operation, Slot] = {}

    def after_builtin(self, call: Expression) -> Expression:
        """Note a call that changes a setting, and return a call that reads one as STABLE if the statement is steady."""
        if not isinstance(call, Operation) or not call.volatile:
            return call
        self.is_refuted |= call.name in ("set_config", "set_limit")
        if call.name != "current_setting" or not self.is_steady:
            return call
        self.was_used = True
        return self.stable_call(replace(call, volatile=False))

    def stable_call(self, call: Operation) -> Operation:
        """Return a call without effects, with a slot if it has the same result throughout the statement."""
        if not self.is_steady or not all(_is_fixed(each, self.parameters) for each in nodes.walk(call)):
            return call
        return self.with_slot(call, runs_statements=isinstance(call, nodes.TableCall), observes=False)

    def with_slot(self, call: Operation, runs_statements: bool, observes: bool) -> Operation:
        """Return an operation that keeps its first result in the environment, which is its first argument."""
        assert call.function is not None, "the operation calls the session"
        self.was_used = True
        slot = self._slots.setdefault(call, Slot(len(self._slots), runs_statements, observes))
        return replace(call, function=partial(_first_result, slot, call.function), variant=slot)


def _is_fixed(part: Expression, internal: Container[int]) -> bool:
    if isinstance(part, Parameter):
        return not part.name or part.position in internal
    return not part.has_effect if isinstance(part, Operation) else not isinstance(part, Field)


def _first_result(slot: Slot, compute: Callable[..., Value], environment: Environment, *values: Value) -> Value:
    """Return the result in a slot. Arguments can still differ between grouping sets, and in a bulk INSERT."""
    known = environment.fixed_values.get(slot.number)
    if known is None and environment.runs_ahead and (slot.runs_statements or slot.observes):
        raise NotReached
    unsteady_calls = call_session("unsteady_calls", environment)
    if known is None or known.unsteady_calls != unsteady_calls or not all(map(is_same_value, known.arguments, values)):
        known = FixedValue(values, unsteady_calls, compute(environment, *values))
        environment.fixed_values[slot.number] = known
    return known.result
