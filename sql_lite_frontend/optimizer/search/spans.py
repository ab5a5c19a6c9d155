"""The spans of an index that the condition of a scan allows.

An index that is still being built is never chosen. A partial index is chosen only if the condition implies its
predicate.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from decimal import Decimal
from itertools import chain, takewhile
from math import prod

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.inet import INET_ORDER
from argosy.sql.base.datatypes.definition import Converter
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import canonical_float
from argosy.sql.base.limits import SPANS_MAX
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import InSet, unwrap_subquery_result
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.conditions import as_comparison, is_null, is_pattern_bound, like_bounds, negation
from argosy.sql.optimizer.filter_pushdown import fold
from argosy.sql.planner import plan
from argosy.sql.planner.stored.host_data import is_outdated
from argosy.sql.planner.stored.indexes import bind_index_expressions, bind_index_predicate
from argosy.sql.storage.catalog import Index
from argosy.sql.storage.row_encoding import FIXED_WIDTH_CODES
lazy from argosy.sql.optimizer.implication import implies

# Casts of a number to the nearest value of another type. They never reverse the order of two values.
NEAREST_VALUE_CASTS: dict[Type, Callable[[Value], Value]] = {
    Type.INTEGER: lambda number: round(max(INTEGER_MIN, min(INTEGER_MAX, number))),
    Type.REAL: lambda number: canonical_float(float(number)),
    Type.NUMERIC: Decimal,
}

EXACT_COLUMNS_MAX = 8  # A bound on this many fixed-width columns is never so long that it is widened.


def usable_indexes(scan: plan.Scan) -> Iterator[Index]:
    """Yield the ordered indexes that have an entry for every row that the scan wants, the primary index first."""
    yield from scan.table.readable_indexes
    yield from (each for each in scan.table.indexes if _is_usable_computed(scan, each))


def _is_usable_computed(scan: plan.Scan, index: Index) -> bool:
    """Return whether `index` is a partial or expression index that has an entry for every row that the scan wants."""
    if index.is_plain or index.building or index.method or is_outdated(scan.table, index):
        return False
    predicate = bind_index_predicate(index, scan.all_fields)
    # Earlier releases computed the entries with addresses in the order of their texts.
    parts = (
        part
        for each in (*split_conjuncts(predicate), *bind_index_expressions(index, scan.all_fields))
        for part in nodes.walk(each)
    )
    if any(isinstance(each, Operation) and each.name == INET_ORDER for each in parts):
        return False
    return predicate is None or implies(scan.condition, fold(predicate))


def constrain(scan: plan.Scan, index: Index) -> plan.Scan:
    """Return a scan of the spans of `index` that the condition allows. An indexed expression counts as a column."""
    expressions = tuple(map(fold, bind_index_expressions(index, scan.all_fields)))
    if not expressions:
        return _constrain_scan(scan, index)
    columns: dict[Expression, Expression] = {each: Field("", each.type, each.nullable) for each in expressions}
    condition = None if scan.condition is None else nodes.substitute(scan.condition, columns.get)
    as_columns = replace(scan, condition=condition, index_expressions=tuple(columns[each] for each in expressions))
    span = _constrain_scan(as_columns, index).span
    return replace(scan, span=span, index=index, original_condition=scan.condition, index_expressions=expressions)


def _constrain_scan(scan: plan.Scan, index: Index) -> plan.Scan:
    """Return the scan rewritten to use `index`, with as much of the condition as possible turned into a span."""
    residual = list(split_conjuncts(scan.condition))
    equal: list[tuple[Expression, ...]] = []
    bounds: dict[str, plan.Bound] = {}
    fixed_width = True
    for position, normalize in zip(index.key_columns, scan.table.normalizers(index), strict=False):
        field = scan.key_expression(position)
        assert isinstance(field, Field), "indexed expressions must have been replaced by fields"
        fixed_width = fixed_width and field.type in FIXED_WIDTH_CODES and len(equal) < EXACT_COLUMNS_MAX
        max_spans = SPANS_MAX // prod(map(_span_count, equal))
        if normalize is not None:
            if not (values := _normalized_values(residual, field, max_spans, normalize)):
                break
            equal.append(values)
            continue
        equality = _best_equality(residual, field, max_spans)
        if equality is not None:
            equal.append(equality[0])
            _consume_conjunct(residual, equality[1], field, fixed_width)
            continue
        for name, value, conjunct in _comparisons(residual, field):
            side = "low" if name[0] == ">" else "high"
            if side not in bounds:
                further = _further_bounds(scan, index.key_columns[len(equal) :], residual, name, value)
                bounds[side] = plan.Bound(
                    value, name.endswith("="), further if index.is_plain and not index.normalized else ()
                )
                _consume_conjunct(residual, conjunct, field, fixed_width)
        if not bounds and field.nullable and negation(is_null(field)) in residual:
            bounds["low"] = plan.ABOVE_NULL
        break
    span = plan.Span(tuple(equal), **bounds)
    condition = scan.condition if span.has_subquery else conjoin(*residual)
    return replace(scan, span=span, index=index, condition=condition, original_condition=scan.condition)


def _normalized_values(
    conjuncts: Sequence[Expression], field: Field, max_spans: int, normalize: Converter
) -> tuple[Expression, ...]:
    """Return the keys that an equality of either dialect allows for a normalized column. The conjunct must stay."""

    def as_field(part: Expression) -> Expression | None:
        is_key = isinstance(part, Operation) and part.name == plan.NORMALIZED and part.arguments[0] is field
        return field if is_key else None

    def as_key(value: Expression) -> Expression:
        if plan.is_subquery_values(value):
            return Operation(plan.SUBQUERY_VALUES, (value,), field.type, False, lambda all: list(map(normalize, all)))
        return (
            value
            if value == plan.NULL
            else fold(Operation(plan.NORMALIZED, (value,), field.type, value.nullable, normalize))
        )

    equality = _best_equality([nodes.substitute(each, as_field) for each in conjuncts], field, max_spans)
    return () if equality is None else tuple(map(as_key, equality[0]))


def _further_bounds(
    scan: plan.Scan, positions: Sequence[int], conjuncts: Sequence[Expression], name: str, value: Expression
) -> tuple[Expression, ...]:
    """Return bounds on the next key columns for the rows whose first column equals its inclusive bound `value`.

    They come from `a > value OR b > other`, the form of a row comparison. The OR itself stays in the condition.
    """
    if len(positions) < 2 or name not in (">=", "<="):
        return ()
    field, following = (scan.key_expression(each) for each in positions[:2])
    assert isinstance(field, Field) and isinstance(following, Field), "indexed expressions must have been replaced"
    for conjunct in conjuncts:
        if isinstance(conjunct, Operation) and conjunct.name == "or" and len(conjunct.arguments) == 2:
            beyond, rest = conjunct.arguments[:1], split_conjuncts(conjunct.arguments[1])
            if [each[:2] for each in _comparisons(beyond, field)] == [(name[0], value)]:
                for other_name, other, _ in _comparisons(rest, following):
                    if other_name[0] == name[0]:
                        return (other, *_further_bounds(scan, positions[1:], rest, other_name, other))
    return ()


def _span_count(values: Sequence[Expression]) -> int:
    """Return the number of spans for `values`. A subquery counts as SPANS_MAX, which excludes any other list."""
    return SPANS_MAX if any(map(plan.is_subquery_values, values)) else len(values)


def _consume_conjunct(residual: list[Expression], conjunct: Expression, field: Field, fixed_width: bool) -> None:
    """Remove a conjunct that the span implies, unless its bound may be truncated or rounded.

    `fixed_width` is true if all key columns up to `field` have a fixed width. Otherwise the bound may be too long for a
    key, and truncating it would lose the constraint on `field`.
    """
    other_types = {each for each in NUMBER_TYPES if each is not field.type} if field.type in NUMBER_TYPES else ()
    if fixed_width and not any(each.type in other_types for each in nodes.walk(conjunct)):
        residual.remove(conjunct)


def _best_equality(
    conjuncts: Iterable[Expression], field: Field, max_spans: int
) -> tuple[tuple[Expression, ...], Expression] | None:
    """Return the shortest list of values that a conjunct allows for `field`, together with that conjunct.

    Returns None if there is no such conjunct, or if it would produce more than `max_spans` spans.
    """
    candidates = [(values, conjunct) for conjunct in conjuncts if (values := _equality_values(conjunct, field))]
    best = min(candidates, key=lambda each: _span_count(each[0]), default=None)
    return None if best is None or _span_count(best[0]) > max_spans else best


def _equality_values(conjunct: Expression, field: Field) -> tuple[Expression, ...]:
    """Return the values of `field = value`, `field IN …`, `field = ANY (…)`, `field IS NULL`, or an OR of those.

    Returns an empty tuple for any other conjunct.
    """
    if not isinstance(conjunct, Operation):
        return ()
    if conjunct.name == "or":
        branch_values = list(takewhile(bool, (_equality_values(each, field) for each in paced(conjunct.arguments))))
        return tuple(chain.from_iterable(branch_values)) if len(branch_values) == len(conjunct.arguments) else ()
    if conjunct.name == "=":
        return tuple(value for _, value, _ in _comparisons((conjunct,), field))
    return _listed_values(conjunct, field) if conjunct.arguments and conjunct.arguments[0] is field else ()


def _listed_values(test: Operation, field: Field) -> tuple[Expression, ...]:
    """Return the values that IN, `= ANY` or IS NULL allows for `field`, which is its first operand."""
    match test.name, test.arguments[1:]:
        case "in", items:
            values = [value for each in items if (value := _coerce_to_field(each, field)) is not None]
            return tuple(values) if len(values) == len(items) else ()
        case "among", (result,) if not nodes.referenced_fields(result):
            return (_subquery_values(result, field),)
        case "= any", (array,) if not nodes.referenced_fields(array):
            return (_array_values(array, field),)
        case "is_null", _ if field.nullable:
            return (plan.NULL,)
    return ()


def _subquery_values(subquery_result: Expression, field: Field) -> Expression:
    """Return an expression for all values of an IN subquery, converted to the type of `field`."""
    nearest = NEAREST_VALUE_CASTS.get(field.type)

    def values(result: InSet | SqlError) -> list[Value]:
        members = unwrap_subquery_result(result).values
        return list(members) if nearest is None else list(map(nearest, members))

    return Operation(plan.SUBQUERY_VALUES, (subquery_result,), field.type, False, values)


def _array_values(array: Expression, field: Field) -> Expression:
    """Return an expression for the non-NULL elements of an array, converted to the type of `field`."""
    nearest = NEAREST_VALUE_CASTS.get(field.type) if array.type.element is not field.type else None

    def values(elements: Array | None) -> list[Value]:
        members = () if elements is None else elements.members - {None}
        return list(members if nearest is None else map(nearest, members))

    return Operation(plan.SUBQUERY_VALUES, (array,), field.type, False, values, strict=False)


def _comparisons(conjuncts: Iterable[Expression], field: Field) -> list[tuple[str, Expression, Expression]]:
    """Return the comparisons on `field` as (operator, value, conjunct), with the value in the field's type.

    A rounded bound becomes inclusive. No value of the field's type lies between the rounded and the exact bound.
    """
    comparisons: list[tuple[str, Expression, Expression]] = []
    for conjunct in paced(conjuncts):
        if not isinstance(conjunct, Operation) or not any(each is field for each in conjunct.arguments):
            continue
        for operand, name, exact in filter(None, (as_comparison(conjunct), *like_bounds(conjunct))):
            if operand is field and (value := _coerce_to_field(exact, field)) is not None:
                comparisons.append((name if value is exact else name[0] + "=" * (name != "="), value, conjunct))
    # A pattern that is not constant may give no bound at all, so any other comparison is better.
    return sorted(comparisons, key=lambda each: is_pattern_bound(each[1]))


def _coerce_to_field(value: Expression, field: Field) -> Expression | None:
    """Convert `value` to the field's type, rounding a number if necessary. Returns None if that is impossible."""
    if value.type is field.type:
        return value
    if value.type not in NUMBER_TYPES or field.type not in NUMBER_TYPES:
        return None
    nearest = NEAREST_VALUE_CASTS[field.type]
    if isinstance(value, Constant):
        return Constant(None if value.value is None else nearest(value.value), field.type)
    return Operation(f"nearest_{field.type}", (value,), field.type, value.nullable, nearest)


assert set(NEAREST_VALUE_CASTS) - set(FIXED_WIDTH_CODES) == {Type.NUMERIC}, (
    "NUMERIC must be the only number type with a variable-width key"
)
