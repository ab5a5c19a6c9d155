"""The context of a call or a conversion, and parameters whose type is still to be inferred."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC
from operator import attrgetter

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Operation, Parameter

_read_zone = attrgetter("zone")


class UnboundCallError(SqlError):
    """The error for a call that fits no built-in function. A caller with the catalog tries the stored functions."""


class Site(Record):
    """The name and the location of a function, an operator or a clause.

    `source` returns the parameter that holds the `Environment`. It is None in an expression that must be immutable.
    """

    name: str
    location: int = -1
    source: Callable[..., Expression] | None = None

    def environment(self, session: bool = False, waits: bool = True) -> Expression:
        """Return the parameter that holds the `Environment`, with its `session` if that is asked for. Raises 42P17."""
        if self.source is None:
            message = f"{self.name} can give a different result each time, so a constraint or an index cannot use it"
            raise SqlError("42P17", message, self.location, "store the value in a column, for example with DEFAULT")
        return self.source(session=True, waits=waits) if session else self.source()

    def zone(self) -> Expression:
        """Return an expression for the session's `tzinfo`. It is UTC in an expression that must be immutable."""
        if self.source is None:
            return Constant(UTC, Type.NULL)
        return Operation("time_zone", (self.source(),), Type.NULL, False, _read_zone)


@dataclass(frozen=True, slots=True)
class UntypedParameter(Parameter):
    """A parameter of type UNKNOWN. The first conversion writes its target into `inferred`, the statement's types."""

    inferred: list[TypeInfo] = field(default_factory=list, compare=False, repr=False)
