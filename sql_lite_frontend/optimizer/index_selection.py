"""Spans: what a scan's condition says of a key becomes the part of the table, or of an index, that is read.

Owns choose_spans, and the order in which the primary key and the indexes are preferred. An index that is building is
none. Read next: sql_lite_frontend/optimizer/join_selection.py.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from math import prod
from typing import Any

from argosy.sql.base.limits import SPANS_MAX
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import unwrap_subquery_result
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter, conjoin, split_conjuncts
from argosy.sql.optimizer.sort_limit import Ordering, required_ordering, scan_direction
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import plan
from argosy.sql.storage.catalog import Index
from argosy.sql.storage.row_encoding import FIXED_WIDTH_CODES

COMMUTED_OPERATORS = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
NEAREST_VALUE_CASTS: dict[Type, Callable[[Any], Any]] = {
    Type.INTEGER: lambda number: max(INTEGER_MIN, min(round(number), INTEGER_MAX)),
    Type.REAL: float,
    Type.NUMERIC: Decimal,
}  # what makes a number of another type one of this; of two numbers the larger one never becomes the smaller one

LIKE_WILDCARD = re.compile("[%_]")
CHARS_WITHOUT_SUCCESSOR = ("\ud7ff", "\U0010ffff")  # the next number is that of no letter


@dataclass(frozen=True, slots=True)
class RequiredProperties:
    """What stands above a scan: the wanted order, whether only some rows are wanted, and what is made of them."""

    ordering: Ordering = ()
    has_limit: bool = False
    outputs: tuple[Expression, ...] | None = None


def select_indexes(root: Any) -> Any:
    """A scan reads by the primary key or by an index, and only what its condition says of the key.

    The first of these counts in which two ways differ: the whole primary key is given; a whole unique index is;
    more leading columns are given; more ends of the next column are; rows come in the wanted order; no row has to be
    fetched behind an entry; the primary key, then the older index. Where nothing is said of its columns, an index is
    taken only for an order, and if few rows are wanted or none has to be fetched.
    """
    return _select(root, RequiredProperties(), None)


def _select(node: Any, required: RequiredProperties, sort: plan.Sort | None) -> Any:
    match node:
        case plan.Scan():
            return _best_access_path(node, required)
        case plan.Limit():
            inner = RequiredProperties(has_limit=node.limit is not None)
            return map_children(node, lambda each: _select(each, inner, None))
        case plan.Sort():
            return map_children(node, lambda each: _select(each, required, node))
        case plan.Project():
            order = () if sort is None else required_ordering(sort, node)
            under = RequiredProperties(order, required.has_limit, node.expressions)
            return map_children(node, lambda each: _select(each, under, None))
    return map_children(node, lambda each: _select(each, RequiredProperties(), None))


def _best_access_path(scan: plan.Scan, required: RequiredProperties) -> plan.Scan:
    candidates = [
        (_rank(made, required), made)
        for made in (_constrain_scan(scan, index) for index in scan.table.readable_indexes)
    ]
    first, *others = candidates
    usable = [
        candidate
        for candidate in others
        if not candidate[1].span.is_full or _is_useful_for_order(candidate[1], required)
    ]
    return max([first, *usable], key=lambda candidate: candidate[0])[1]


def _is_useful_for_order(scan: plan.Scan, required: RequiredProperties) -> bool:
    return _provides_order(scan, required) and (required.has_limit or _is_covering(scan, required))


def _rank(scan: plan.Scan, required: RequiredProperties) -> tuple[Any, ...]:
    is_primary, span = scan.index.is_primary, scan.span
    ends = (span.low is not None) + (span.high is not None)
    whole = scan.is_point and not span.has_subquery
    return (
        whole and is_primary, whole, len(span.equal), ends, _provides_order(scan, required), _is_covering(scan, required), is_primary,
    )  # fmt: skip


def _provides_order(scan: plan.Scan, required: RequiredProperties) -> bool:
    return bool(required.ordering) and scan_direction(scan, required.ordering) is not None


def _is_covering(scan: plan.Scan, required: RequiredProperties) -> bool:
    """Does no row have to be fetched behind its entry?"""
    if scan.index.is_primary:
        return True
    needed = None if required.outputs is None else nodes.referenced_fields(*required.outputs, scan.original_condition)
    return needed is not None and all(each.position in scan.index.entry_columns for each in needed)


def _constrain_scan(scan: plan.Scan, index: Index) -> plan.Scan:
    """The scan by this index."""
    residual = list(split_conjuncts(scan.condition))
    equal: list[tuple[Expression, ...]] = []
    ends: dict[str, plan.Bound] = {}
    fixed_width = True
    for position in index.key_columns:
        field = scan.fields[position]
        fixed_width = fixed_width and field.type in FIXED_WIDTH_CODES
        found = _best_equality(residual, field, SPANS_MAX // prod(map(_span_count, equal)))
        if found is not None:
            equal.append(found[0])
            _consume_conjunct(residual, found[1], field, fixed_width)
            continue
        for name, value, conjunct in _comparisons(residual, field):
            side = "low" if name[0] == ">" else "high"
            if side not in ends:
                ends[side] = plan.Bound(value, name.endswith("="))
                _consume_conjunct(residual, conjunct, field, fixed_width)
        break
    span = plan.Span(tuple(equal), **ends)
    condition = scan.condition if span.has_subquery else conjoin(*residual)
    return replace(scan, span=span, index=index, condition=condition, original_condition=scan.condition)


def _span_count(values: Sequence[Expression]) -> int:
    """How many parts these values make; a subquery as many as there may be, so that there is none beside it."""
    return SPANS_MAX if any(map(plan.is_subquery_values, values)) else len(values)


def _consume_conjunct(residual: list[Expression], conjunct: Expression, field: Field, fixed_width: bool) -> None:
    """The span stands for this part; but where a bound may be too long or is rounded, the part is looked at again.

    `fixed`: all columns of the key up to this field have values of limited length. A bound that is too long for a key
    loses its end, and with it what it says of this field.
    """
    others = {each for each in NUMBER_TYPES if each is not field.type} if field.type in NUMBER_TYPES else ()
    if fixed_width and not any(each.type in others for each in nodes.walk(conjunct)):
        residual.remove(conjunct)


def _best_equality(
    conjuncts: Iterable[Expression], field: Field, max_spans: int
) -> tuple[tuple[Expression, ...], Expression] | None:
    """The values that a field may have, and the part that says so: the part with the fewest, if it has not too many."""
    found = [(values, conjunct) for conjunct in conjuncts if (values := _equality_values(conjunct, field))]
    best = min(found, key=lambda each: _span_count(each[0]), default=None)
    return None if best is None or _span_count(best[0]) > max_spans else best


def _equality_values(conjunct: Expression, field: Field) -> tuple[Expression, ...]:
    """The values of `field = value`, `field IN …` and `field IS NULL`, or of such parts with OR between them.

    None of them if it is another part.
    """
    if not isinstance(conjunct, Operation):
        return ()
    if conjunct.name == "or":
        some = [_equality_values(each, field) for each in conjunct.arguments]
        return tuple(value for values in some for value in values) if all(some) else ()
    if conjunct.name == "in" and conjunct.arguments[0] is field:
        values = [_coerce_to_field(each, field) for each in conjunct.arguments[1:]]
        return tuple(each for each in values if each is not None) if None not in values else ()
    if conjunct.name == "among":
        test, subquery_result = conjunct.arguments
        return (
            (_subquery_values(subquery_result, field),)
            if test is field and isinstance(subquery_result, Parameter)
            else ()
        )
    if conjunct.name == "is_null":
        return (plan.NULL,) if conjunct.arguments[0] is field and field.nullable else ()
    return tuple(value for name, value, _ in _comparisons((conjunct,), field) if name == "=")


def _subquery_values(subquery_result: Parameter, field: Field) -> Expression:
    """All values of a subquery, as such of the field's type."""
    nearest = NEAREST_VALUE_CASTS.get(field.type)

    def values(found: Any) -> list[Any]:
        some = unwrap_subquery_result(found).values
        return list(some) if nearest is None else list(map(nearest, some))

    return Operation(plan.SUBQUERY_VALUES, (subquery_result,), field.type, False, values)


def _comparisons(conjuncts: Iterable[Expression], field: Field) -> list[tuple[str, Expression, Expression]]:
    """What is said of a field: comparison, value, and the part that says it. The value has the field's type.

    A bound that is rounded belongs to the span: no other value of that type lies between the two.
    """
    found: list[tuple[str, Expression, Expression]] = []
    for conjunct in conjuncts:
        if not isinstance(conjunct, Operation) or conjunct.name not in COMMUTED_OPERATORS:
            found += _like_prefix_bounds(conjunct, field)
            continue
        left, right = conjunct.arguments
        name = conjunct.name
        if left is not field:
            left, right, name = right, left, COMMUTED_OPERATORS[name]
        value = None if left is not field or nodes.referenced_fields(right) else _coerce_to_field(right, field)
        if value is not None:
            found.append((name if value is right else name[0] + "=" * (name != "="), value, conjunct))
    return found


def _like_prefix_bounds(conjunct: Expression, field: Field) -> list[tuple[str, Expression, Expression]]:
    """What `field LIKE 'ab%'` says of the field: it is at or above 'ab', and below 'ac'."""
    if not isinstance(conjunct, Operation) or conjunct.name != "like" or conjunct.arguments[0] is not field:
        return []
    pattern, *escape = conjunct.arguments[1:]
    if escape or not isinstance(pattern, Constant) or not pattern.value:
        return []
    text = LIKE_WILDCARD.split(pattern.value, maxsplit=1)[0]
    if not text or text[-1] in CHARS_WITHOUT_SUCCESSOR:
        return []
    ends = {">=": text, "<": text[:-1] + chr(ord(text[-1]) + 1)}
    return [(name, Constant(end, Type.TEXT), conjunct) for name, end in ends.items()]


def _coerce_to_field(value: Expression, field: Field) -> Expression | None:
    """The value as one of the field's type, to which a number is rounded; None if there is none."""
    if value.type is field.type:
        return value
    if value.type not in NUMBER_TYPES or field.type not in NUMBER_TYPES:
        return None
    nearest = NEAREST_VALUE_CASTS[field.type]
    if isinstance(value, Constant):
        return Constant(None if value.value is None else nearest(value.value), field.type)
    return Operation(f"nearest_{field.type}", (value,), field.type, value.nullable, nearest)


assert set(NEAREST_VALUE_CASTS) - set(FIXED_WIDTH_CODES) == {Type.NUMERIC}, (
    "a REAL and an INTEGER have keys of limited length"
)
