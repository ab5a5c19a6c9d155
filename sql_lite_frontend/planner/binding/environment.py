"""Binding of the functions that read the clock or are random.

A *stable* function, such as `now()`, has one value per statement and can narrow a scan like a parameter. A *volatile*
function, such as `random()`, has a new value at each call, so the optimizer must not copy or move it.
"""

from collections.abc import Callable
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.base.values import micros_to_timestamp
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions.environment import random_fraction

# Returns the parameter that holds the `Environment`, or raises 42P17 in an expression that must be immutable.
EnvironmentSource = Callable[[], Expression]
EnvironmentForm = Callable[[tuple[Expression, ...], EnvironmentSource, int], Expression]


def _form(name: str, sql_type: Type, function: Callable[..., Any], volatile: bool = False) -> EnvironmentForm:
    def form(args: tuple[Expression, ...], environment: EnvironmentSource, location: int) -> Expression:
        if args:
            raise SqlError("42883", f"{name} takes no arguments", location)
        return Operation(name, (environment(),), sql_type, False, function, volatile=volatile)

    return form


ENVIRONMENT_FORMS: dict[str, EnvironmentForm] = {
    "now": _form("now", Type.TIMESTAMP, lambda each: micros_to_timestamp(round(each.transaction_time * 1e6))),
    "random": _form("random", Type.REAL, random_fraction, volatile=True),
}
