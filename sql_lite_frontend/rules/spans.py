"""Spans: what a scan's condition says of a key becomes the part of the table, or of an index, that is read.

Owns choose_spans, and the order in which the primary key and the indexes are preferred. An index that is building is
none. Read next: sql_lite_frontend/rules/joins.py.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from math import prod
from typing import Any

from sql_lite_frontend import bound, plan
from sql_lite_frontend.bound import Constant, Expression, Field, Operation, Parameter, join_and, parts_of_and
from sql_lite_frontend.expressions import answered
from sql_lite_frontend.limits import SPANS_MAX
from sql_lite_frontend.rows import FIXED
from sql_lite_frontend.rules.orders import Wanted, sorted_by, wanted_of
from sql_lite_frontend.rules.walking import below
from sql_lite_frontend.schema import Index
from sql_lite_frontend.types import NUMBERS, Type
from sql_lite_frontend.values import INTEGER_MAX, INTEGER_MIN

TURNED = {"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
NEAREST: dict[Type, Callable[[Any], Any]] = {
    Type.INTEGER: lambda number: max(INTEGER_MIN, min(round(number), INTEGER_MAX)),
    Type.REAL: float,
    Type.NUMERIC: Decimal,
}  # what makes a number of another type one of this; of two numbers the larger one never becomes the smaller one

WILD = re.compile("[%_]")
LAST_LETTERS = ("\ud7ff", "\U0010ffff")  # the next number is that of no letter


@dataclass(frozen=True, slots=True)
class Above:
    """What stands above a scan: the wanted order, whether only some rows are wanted, and what is made of them."""

    order: Wanted = ()
    limited: bool = False
    needed: tuple[Expression, ...] | None = None


def choose_spans(root: Any) -> Any:
    """A scan reads by the primary key or by an index, and only what its condition says of the key.

    The first of these counts in which two ways differ: the whole primary key is given; a whole unique index is;
    more leading columns are given; more ends of the next column are; rows come in the wanted order; no row has to be
    fetched behind an entry; the primary key, then the older index. Where nothing is said of its columns, an index is
    taken only for an order, and if few rows are wanted or none has to be fetched.
    """
    return _choose(root, Above(), None)


def _choose(node: Any, above: Above, sort: plan.Sort | None) -> Any:
    match node:
        case plan.Scan():
            return _best(node, above)
        case plan.Limit():
            inner = Above(limited=node.limit is not None)
            return below(node, lambda each: _choose(each, inner, None))
        case plan.Sort():
            return below(node, lambda each: _choose(each, above, node))
        case plan.Project():
            order = () if sort is None else wanted_of(sort, node)
            under = Above(order, above.limited, node.expressions)
            return below(node, lambda each: _choose(each, under, None))
    return below(node, lambda each: _choose(each, Above(), None))


def _best(scan: plan.Scan, above: Above) -> plan.Scan:
    ways = [(_rank(made, above), made) for made in (_by(scan, index) for index in scan.table.readable)]
    first, *others = ways
    usable = [way for way in others if not way[1].span.whole or _is_for_order(way[1], above)]
    return max([first, *usable], key=lambda way: way[0])[1]


def _is_for_order(scan: plan.Scan, above: Above) -> bool:
    return _in_order(scan, above) and (above.limited or _covers(scan, above))


def _rank(scan: plan.Scan, above: Above) -> tuple[Any, ...]:
    plain, span = scan.index.is_primary, scan.span
    ends = (span.low is not None) + (span.high is not None)
    whole = scan.point and not span.has_list
    return (
        whole and plain, whole, len(span.equal), ends, _in_order(scan, above), _covers(scan, above), plain,
    )  # fmt: skip


def _in_order(scan: plan.Scan, above: Above) -> bool:
    return bool(above.order) and sorted_by(scan, above.order) is not None


def _covers(scan: plan.Scan, above: Above) -> bool:
    """Does no row have to be fetched behind its entry?"""
    if scan.index.is_primary:
        return True
    needed = None if above.needed is None else bound.fields(*above.needed, scan.said)
    return needed is not None and all(each.place in scan.index.entry for each in needed)


def _by(scan: plan.Scan, index: Index) -> plan.Scan:
    """The scan by this index."""
    rest = list(parts_of_and(scan.condition))
    equal: list[tuple[Expression, ...]] = []
    ends: dict[str, plan.Bound] = {}
    fixed = True
    for place in index.key:
        field = scan.fields[place]
        fixed = fixed and field.type in FIXED
        found = _values(rest, field, SPANS_MAX // prod(map(_parts, equal)))
        if found is not None:
            equal.append(found[0])
            _take(rest, found[1], field, fixed)
            continue
        for name, value, part in _ends(rest, field):
            side = "low" if name[0] == ">" else "high"
            if side not in ends:
                ends[side] = plan.Bound(value, name.endswith("="))
                _take(rest, part, field, fixed)
        break
    span = plan.Span(tuple(equal), **ends)
    condition = scan.condition if span.has_list else join_and(*rest)
    return replace(scan, span=span, index=index, condition=condition, said=scan.condition)


def _parts(values: Sequence[Expression]) -> int:
    """How many parts these values make; a subquery as many as there may be, so that there is none beside it."""
    return SPANS_MAX if any(map(plan.is_list, values)) else len(values)


def _take(rest: list[Expression], part: Expression, field: Field, fixed: bool) -> None:
    """The span stands for this part; but where a bound may be too long or is rounded, the part is looked at again.

    `fixed`: all columns of the key up to this field have values of limited length. A bound that is too long for a key
    loses its end, and with it what it says of this field.
    """
    others = {each for each in NUMBERS if each is not field.type} if field.type in NUMBERS else ()
    if fixed and not any(each.type in others for each in bound.walk(part)):
        rest.remove(part)


def _values(parts: Iterable[Expression], field: Field, most: int) -> tuple[tuple[Expression, ...], Expression] | None:
    """The values that a field may have, and the part that says so: the part with the fewest, if it has not too many."""
    found = [(values, part) for part in parts if (values := _listed(part, field))]
    best = min(found, key=lambda each: _parts(each[0]), default=None)
    return None if best is None or _parts(best[0]) > most else best


def _listed(part: Expression, field: Field) -> tuple[Expression, ...]:
    """The values of `field = value`, `field IN …` and `field IS NULL`, or of such parts with OR between them.

    None of them if it is another part.
    """
    if not isinstance(part, Operation):
        return ()
    if part.name == "or":
        some = [_listed(each, field) for each in part.arguments]
        return tuple(value for values in some for value in values) if all(some) else ()
    if part.name == "in" and part.arguments[0] is field:
        values = [_fitting(each, field) for each in part.arguments[1:]]
        return tuple(each for each in values if each is not None) if None not in values else ()
    if part.name == "among":
        test, answer = part.arguments
        return (_all_of(answer, field),) if test is field and isinstance(answer, Parameter) else ()
    if part.name == "is_null":
        return (plan.NULL,) if part.arguments[0] is field and field.nullable else ()
    return tuple(value for name, value, _ in _ends((part,), field) if name == "=")


def _all_of(answer: Parameter, field: Field) -> Expression:
    """All values of a subquery, as such of the field's type."""
    nearest = NEAREST.get(field.type)

    def values(found: Any) -> list[Any]:
        some = answered(found).values
        return list(some) if nearest is None else list(map(nearest, some))

    return Operation(plan.ALL_OF, (answer,), field.type, False, values)


def _ends(parts: Iterable[Expression], field: Field) -> list[tuple[str, Expression, Expression]]:
    """What is said of a field: comparison, value, and the part that says it. The value has the field's type.

    A bound that is rounded belongs to the span: no other value of that type lies between the two.
    """
    found: list[tuple[str, Expression, Expression]] = []
    for part in parts:
        if not isinstance(part, Operation) or part.name not in TURNED:
            found += _beginning(part, field)
            continue
        left, right = part.arguments
        name = part.name
        if left is not field:
            left, right, name = right, left, TURNED[name]
        value = None if left is not field or bound.fields(right) else _fitting(right, field)
        if value is not None:
            found.append((name if value is right else name[0] + "=" * (name != "="), value, part))
    return found


def _beginning(part: Expression, field: Field) -> list[tuple[str, Expression, Expression]]:
    """What `field LIKE 'ab%'` says of the field: it is at or above 'ab', and below 'ac'."""
    if not isinstance(part, Operation) or part.name != "like" or part.arguments[0] is not field:
        return []
    pattern, *escape = part.arguments[1:]
    if escape or not isinstance(pattern, Constant) or not pattern.value:
        return []
    text = WILD.split(pattern.value, maxsplit=1)[0]
    if not text or text[-1] in LAST_LETTERS:
        return []
    ends = {">=": text, "<": text[:-1] + chr(ord(text[-1]) + 1)}
    return [(name, Constant(end, Type.TEXT), part) for name, end in ends.items()]


def _fitting(value: Expression, field: Field) -> Expression | None:
    """The value as one of the field's type, to which a number is rounded; None if there is none."""
    if value.type is field.type:
        return value
    if value.type not in NUMBERS or field.type not in NUMBERS:
        return None
    nearest = NEAREST[field.type]
    if isinstance(value, Constant):
        return Constant(None if value.value is None else nearest(value.value), field.type)
    return Operation(f"nearest_{field.type}", (value,), field.type, value.nullable, nearest)


assert set(NEAREST) - set(FIXED) == {Type.NUMERIC}, "a REAL and an INTEGER have keys of limited length"
