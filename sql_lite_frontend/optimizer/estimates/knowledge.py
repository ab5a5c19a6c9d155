"""The statistics and parameter values that the optimizer knows, and the record of those that it has used.

A *measure* computes an estimate of rows from the values of a statement's parameters. Values for which all measures
have the same order of magnitude form a *value class*, and share a cached plan. Every plan is correct for all values.
"""

from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import partial
from operator import itemgetter

from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Constant, Expression, Field, Parameter
from argosy.sql.functions.environment import Environment
from argosy.sql.planner import effects, plan
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.statistics.model import TableStatistics

UNKNOWN_TABLE = TableStatistics(rows=1_000.0, row_bytes=100.0)
MEASURES_MAX = 16  # Each is computed at every execution. Further conditions are estimated for an average value.
FEW_ROWS = 16  # All estimates below twice this number are in one class. The following classes grow by a factor of 4.


def with_environment(params: Row, position: int | None, environment: Callable[[], Environment]) -> Row:
    """Return the values on which measures work: the caller's parameters, and the environment at its position."""
    return params if position is None else (*params, *(None,) * (position - len(params)), environment())


def value_class(measures: Sequence[plan.Measure], values: Sequence[Value]) -> tuple[int, ...]:
    """Return the class of a statement's parameter values."""
    return tuple([(int(each(values) or 0) // FEW_ROWS).bit_length() // 2 for each in measures])


class Knowledge:
    """The inputs for the estimates of one statement.

    `values` is None if the statement is planned before it has any. It holds the caller's parameters and, at the
    position `environment`, the `Environment`. `subquery_rows` has the rows of uncorrelated subqueries by position.
    """

    def __init__(
        self,
        statistics: Mapping[bytes, TableStatistics],
        values: Sequence[Value] | None = None,
        environment: int | None = None,
    ) -> None:
        self._statistics = statistics
        self._values = values
        self._environment = environment
        self.tables: dict[bytes, tuple[Table, TableStatistics | None]] = {}
        self.measures: dict[Hashable, plan.Measure] = {}
        self.subquery_rows: dict[int, float] = {}

    def table(self, table: Table) -> TableStatistics:
        """Return the statistics of a table, and record that the plan depends on them."""
        _, statistics = self.tables.setdefault(table.prefix, (table, self._statistics.get(table.prefix)))
        return statistics or UNKNOWN_TABLE

    def measure(self, subject: Hashable, operands: Sequence[Expression], rows: Callable[..., float]) -> float | None:
        """Return `rows` of the operands' values, or None if those are not known. `subject` identifies `rows`."""
        if all(isinstance(each, Constant) for each in operands):
            return _evaluate(rows, list(map(_reader, operands)), ())
        key = (subject, *operands)
        if key not in self.measures:
            if len(self.measures) == MEASURES_MAX or not all(map(self._is_known_at_start, operands)):
                return None
            self.measures[key] = partial(_evaluate, rows, list(map(_reader, operands)))
        return None if self._values is None else self.measures[key](self._values)

    def is_set(self, value: Expression) -> bool | None:
        """Return whether a value that uses no field is neither NULL nor false, or None if that is not known."""
        rows = self.measure(bool, (value,), lambda each: UNKNOWN_TABLE.rows * bool(each))
        return None if rows is None else bool(rows)

    def can_pass(self, condition: Expression | None) -> bool:
        """Return False if the present values make a condition fail for every row, as they may `$1 IS NULL`."""
        part = effects.one_time_part(condition)
        return part is None or self.is_set(part) is not False

    def _is_known_at_start(self, expression: Expression) -> bool:
        return not effects.is_volatile(expression) and not any(
            isinstance(each, Field)
            or (isinstance(each, Parameter) and each.name and each.position != self._environment)
            for each in nodes.walk(expression)
        )


def _reader(operand: Expression) -> Callable[[Sequence[Value]], Value]:
    if isinstance(operand, Constant):
        return lambda _: operand.value
    return itemgetter(operand.position) if isinstance(operand, Parameter) else compile_scalar(operand)


def _evaluate(
    rows: Callable[..., float], readers: Sequence[Callable[[Sequence[Value]], Value]], values: Sequence[Value]
) -> float | None:
    """Return the estimate, or None if an operand is invalid or cannot be compared with the values of its column."""
    try:
        return rows(*[each(values) for each in readers])
    except SqlError, TypeError, ValueError, ArithmeticError:
        return None
