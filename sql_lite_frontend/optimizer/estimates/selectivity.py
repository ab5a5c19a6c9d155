"""The share of rows that pass a condition, and the size of a join. Different columns are taken to be independent."""

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from math import prod
from operator import eq
from typing import NamedTuple

from argosy.sql.base.arrays import Array
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter
from argosy.sql.optimizer.estimates.knowledge import Knowledge
from argosy.sql.planner import plan
from argosy.sql.storage.statistics.model import ColumnStatistics
lazy from argosy.sql.optimizer.conditions import Comparison, KeyPair, as_comparison, like_bounds

# The shares that are assumed without statistics or values. Low ones favor indexes, whose worst case is milder.
EQUALITY = 0.01
BOUND = 0.1  # for each end of a range
SEARCH = 0.03  # a function such as LIKE
OTHER = 0.4
UNMATCHED_MIN = 0.05  # of the left rows of a join
LIST_VALUES = 10.0  # in an array or a subquery of unknown size
LISTED_VALUES_MAX = 32  # The values of a longer list are taken to be average ones.
ROWS_MAX = 1e30  # This keeps the product of many tables finite.

UNSAMPLED_SHARE = 0.001  # A sample can miss so many rows, although its common values seem to be all.
PLACE_BYTES = 6  # the bytes of a string that count for its place between two others


class Column(NamedTuple):
    """The estimates for a field or an indexed expression.

    `distinct` counts the values that it can have, which conditions on other columns do not reduce. `origin` identifies
    the node that has produced it, and `origin_rows` is the size of that node's table.
    """

    distinct: float
    null_share: float
    origin: int
    origin_rows: float
    statistics: ColumnStatistics | None = None


Columns = Mapping[Expression, Column]


class JoinSize(NamedTuple):
    """The matches that a left row has on average, and the share of left rows that have any."""

    matches: float
    matched: float

    @property
    def unmatched(self) -> float:
        """The share of left rows without a match. A query that looks for such rows expects some."""
        return max(UNMATCHED_MIN, 1 - self.matched)

    def growth(self, kind: plan.JoinKind) -> float:
        """Return the rows that a join produces for each left row."""
        if kind in ("semi", "anti"):
            return self.matched if kind == "semi" else self.unmatched
        return self.matches if kind == "inner" else self.matches + 1 - self.matched


def clamp(rows: float) -> float:
    """Return an estimate of rows that is at least 1, and finite."""
    return min(max(1.0, rows), ROWS_MAX)


class Selectivity:
    """The estimates for conditions on some columns."""

    def __init__(self, columns: Columns, knowledge: Knowledge) -> None:
        self._columns = columns
        self._knowledge = knowledge

    def distinct(self, expressions: Iterable[Expression]) -> float:
        """Return the number of combinations of values. The columns of one table have no more than it has rows."""
        by_origin: dict[int, float] = {}
        for expression in dict.fromkeys(expressions):
            for part in (expression,) if expression in self._columns else nodes.referenced_fields(expression):
                if column := self._columns.get(part):
                    count = by_origin.get(column.origin, 1.0) * column.distinct
                    by_origin[column.origin] = min(count, column.origin_rows)
        return clamp(prod(by_origin.values()))

    def join(self, pairs: Sequence[KeyPair], residual: Sequence[Expression], right_rows: float) -> JoinSize:
        """Return the size of a join. The side with fewer values is taken to have only values of the other side."""
        keys = {right: left for left, right in dict(pairs).items()}  # Further equalities of an operand add nothing.
        right_values = self.distinct(keys)
        values = max(self.distinct(keys.values()), right_values)
        left_share = prod(1 - self._null_share(each) for each in keys.values())
        right_share = prod(1 - self._null_share(each) for each in keys) * self.of_all(residual)
        matches = left_share * right_rows * right_share / values
        return JoinSize(matches, matched=min(matches, left_share * right_values / values))

    def of_all(self, conjuncts: Iterable[Expression]) -> float:
        """Return the share of rows that pass all conjuncts. The bounds on one operand count as one range."""
        share = 1.0
        ranges: dict[Expression, dict[str, Comparison]] = {}
        for conjunct in conjuncts:
            comparison = as_comparison(conjunct)
            is_bound = comparison is not None and comparison.operator != "="
            bounds = [comparison] if comparison and is_bound else self._like_bounds(conjunct)
            for each in bounds:
                ranges.setdefault(each.operand, {}).setdefault(each.operator[0], each)
            if not bounds:
                share *= self._of(conjunct)
        for operand, ends in ranges.items():
            low, high = (each and plan.Bound(each.value, "=" in each.operator) for each in map(ends.get, "><"))
            share *= self.between(operand, low, high)
        return share

    def _like_bounds(self, conjunct: Expression) -> list[Comparison]:
        bounds = like_bounds(conjunct)
        return bounds if bounds and self._knowledge.is_set(bounds[-1].value) else []

    def _of(self, condition: Expression) -> float:
        if not nodes.referenced_fields(condition):
            return 1.0  # It passes all rows or none, and only the first case needs a good plan.
        if not isinstance(condition, Operation):
            return self.among(condition, (Constant(True, Type.BOOLEAN),))
        first, *others = condition.arguments
        match condition.name:
            case "and" | "is_true":
                return self.of_all(condition.arguments)
            case "or":
                return 1 - prod(
                    1 - self.of_all((each,)) for each in condition.arguments if self._knowledge.can_pass(each)
                )
            case "not" | "is_false":
                return 1 - self.of_all((first,))
            case "is_null":
                return self._null_share(first)
            case "=":
                return self._equal(first, others[0])
            case "<>" | "distinct_from":
                return max(0.0, 1 - self._equal(first, others[0]) - self._null_share(first) * (condition.name == "<>"))
            case "in":
                return self.among(first, others)
            case "among" | "= any" if nodes.referenced_fields(first) and not nodes.referenced_fields(*others):
                return self._in_collection(first, others[0])
        return OTHER if condition.function is None else SEARCH

    def _null_share(self, operand: Expression) -> float:
        column = self._columns.get(operand)
        return EQUALITY * operand.nullable if column is None else column.null_share

    def _average_share(self, operand: Expression) -> float:
        if column := self._columns.get(operand):
            return (1 - column.null_share) / column.distinct
        return OTHER if operand.type is Type.BOOLEAN else max(EQUALITY, 1 / max(2.0, self.distinct((operand,))))

    def _equal(self, left: Expression, right: Expression) -> float:
        if not nodes.referenced_fields(right):
            return self.among(left, (right,))
        if not nodes.referenced_fields(left):
            return self.among(right, (left,))
        return min(self._average_share(left), self._average_share(right))

    def among(self, operand: Expression, values: Sequence[Expression]) -> float:
        """Return the share of rows in which `operand` has one of the values of a list or of a span."""
        share = self._null_share(operand) if plan.NULL in values else 0.0
        plain = []
        for each in paced(values):
            if plan.is_subquery_values(each):
                share += self._in_collection(operand, each)
            elif each != plan.NULL:
                plain.append(each)
        column = self._columns.get(operand)
        if column and column.statistics and column.statistics.common and len(plain) <= LISTED_VALUES_MAX:
            rows = self._knowledge.measure(operand, plain, lambda *listed: _listed_rows(column, listed))
            if rows is not None:
                return min(1.0, share + rows / column.origin_rows)
        return min(1.0, share + len(plain) * self._average_share(operand))

    def _in_collection(self, operand: Expression, collection: Expression) -> float:
        collection = _unwrapped(collection)
        if (column := self._columns.get(operand)) and collection.type.element:
            rows = self._knowledge.measure(operand, (collection,), lambda array: _listed_rows(column, _items(array)))
            if rows is not None:
                return min(1.0, rows / column.origin_rows)
        return min(1.0, self.size_of(collection) * self._average_share(operand))

    def size_of(self, collection: Expression) -> float:
        """Return the number of values of an array or of an uncorrelated subquery."""
        collection = _unwrapped(collection)
        if collection.type.element:
            return self._knowledge.measure(len, (collection,), lambda array: len(_items(array))) or LIST_VALUES
        if isinstance(collection, nodes.SubqueryRun):
            _, collection = collection.arguments
        position = collection.position if isinstance(collection, Parameter) else -1
        return self._knowledge.subquery_rows.get(position, LIST_VALUES)

    def between(self, operand: Expression, low: plan.Bound | None, high: plan.Bound | None) -> float:
        """Return the share of rows in which `operand` lies within the bounds."""
        if low == plan.ABOVE_NULL:
            return 1 - self._null_share(operand)
        column = self._columns.get(operand)
        if column and (statistics := column.statistics):
            inclusive = [bool(each and each.inclusive) for each in (low, high)]
            rows = self._knowledge.measure(
                (operand, *inclusive),
                [plan.NULL if each is None else each.value for each in (low, high)],
                lambda start, end: column.origin_rows * _range_share(statistics, start, end, *inclusive),
            )
            if rows is not None:
                return min(1.0, rows / column.origin_rows)
        return BOUND * BOUND if low and high else BOUND

    def narrowed(self, conjuncts: Iterable[Expression]) -> Columns:
        """Return the columns of the rows that pass: a comparison with values leaves its field fewer of them."""
        by_field: dict[Field, list[Expression]] = {}
        for conjunct in conjuncts:
            if len(fields := nodes.referenced_fields(conjunct)) == 1:
                by_field.setdefault(next(iter(fields)), []).append(conjunct)
        columns = dict(self._columns)
        for field, own in by_field.items():
            if column := columns.get(field):
                is_fixed = any(each and each[:2] == (field, "=") for each in map(as_comparison, own))
                distinct = 1.0 if is_fixed else clamp(column.distinct * self.of_all(own))
                columns[field] = column._replace(distinct=distinct, null_share=0.0)
        return columns


def _unwrapped(collection: Expression) -> Expression:
    while isinstance(collection, Operation) and plan.is_subquery_values(collection):
        collection = collection.arguments[0]
    return collection


def _items(array: Array | None) -> Sequence[Value]:
    return () if array is None else array.items


def _listed_rows(column: Column, values: Sequence[Value]) -> float:
    statistics = column.statistics
    if statistics is None or len(values) > LISTED_VALUES_MAX:
        return column.origin_rows * len(values) / column.distinct
    return column.origin_rows * sum([_equal_share(statistics, each) for each in values])


def _equal_share(column: ColumnStatistics, value: Value) -> float:
    """Return the share of rows that equal `value`."""
    if value is None:
        return 0.0
    return column.common.get(value) or _uncommon_share(column) / max(1.0, column.distinct - len(column.common))


def _range_share(column: ColumnStatistics, low: Value, high: Value, has_low: bool, has_high: bool) -> float:
    """Return the share of rows between two bounds, of which None is open. The flags say whether each is inclusive."""
    common = sum(
        [
            share
            for value, share in column.common.items()
            if (low is None or low < value or (has_low and low == value))
            and (high is None or value < high or (has_high and value == high))
        ]
    )
    if len(column.histogram) < 2:
        return common + _uncommon_share(column) / 2
    start = 0.0 if low is None else _rank(column.histogram, low)
    end = 1.0 if high is None else _rank(column.histogram, high)
    # A range beyond the histogram may hold the rows that were added since the sample was taken.
    least = UNSAMPLED_SHARE if start == 1 or end == 0 else 1 / column.distinct
    return common + _uncommon_share(column) * max(end - start, least)


def _uncommon_share(column: ColumnStatistics) -> float:
    return max(UNSAMPLED_SHARE, 1 - column.null_share - sum(column.common.values()))


def _rank(bounds: tuple[Value, ...], value: Value) -> float:
    """Return the fraction of a histogram that lies below `value`."""
    position = bisect_left(bounds, value)
    if position in (0, len(bounds)):
        return position / len(bounds)
    return (position - 1 + _place(bounds[position - 1], value, bounds[position])) / (len(bounds) - 1)


def _place(low: Value, value: Value, high: Value) -> float:
    """Return where `value` lies between two others, from 0 to 1. Without a distance, it is taken to be the middle."""
    if isinstance(value, str):
        low, value, high = (each.encode(errors="replace") for each in (low, value, high))
    if isinstance(value, bytes):
        start = sum(takewhile(bool, map(eq, low, high)))  # the length of the common prefix
        parts = (each[start : start + PLACE_BYTES].ljust(PLACE_BYTES, b"\0") for each in (low, value, high))
        low, value, high = map(int.from_bytes, parts)
    try:
        place = float((value - low) / (high - low))
    except TypeError, ValueError, ArithmeticError:
        return 0.5
    return place if 0 <= place <= 1 else 0.5
