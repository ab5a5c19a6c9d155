"""The plan nodes of set-returning functions and LATERAL. sql_lite_frontend/planner/plan.py exports them."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from argosy.sql.expression.nodes import Expression, Field


@dataclass(frozen=True, slots=True)
class SetCall:
    """A call of a set-returning function. `function` takes the values of `arguments`, and returns rows of `fields`.

    A `strict` function has no rows, and is not called, if an argument is NULL. A field without a name takes that of the
    function or of its alias.
    """

    name: str
    arguments: tuple[Expression, ...]
    fields: tuple[Field, ...]
    function: Callable[..., Iterable[tuple[Any, ...]]] = field(compare=False)
    strict: bool = True

    def __str__(self) -> str:
        return f"{self.name}({', '.join(map(str, self.arguments))})"


@dataclass(frozen=True, slots=True)
class ProjectSet:
    """Each source row, combined with the first rows of all `calls`, then with their second rows, and so on.

    A call that has run out of rows is padded with NULLs. `ordinality`, if set, numbers the rows of each source row.
    """

    source: Any
    calls: tuple[SetCall, ...]
    ordinality: Field | None = None

    @property
    def arguments(self) -> tuple[Expression, ...]:
        """The arguments of all calls."""
        return tuple(each for call in self.calls for each in call.arguments)

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, those of the calls, then the ordinality."""
        results = (each for call in self.calls for each in call.fields)
        return (*self.source.fields, *results, *(() if self.ordinality is None else (self.ordinality,)))


@dataclass(frozen=True, slots=True)
class Lateral:
    """A join of each source row with the rows that `query` has for it. With `outer`, NULLs stand in if it has none.

    `query` receives `arguments`, which are evaluated on the source row, as the parameters at `positions`.
    """

    source: Any
    query: Any
    arguments: tuple[Expression, ...]
    positions: tuple[int, ...]
    outer: bool

    @property
    def fields(self) -> tuple[Field, ...]:
        """The output fields: those of the source, then those of the query."""
        return (*self.source.fields, *self.query.fields)
