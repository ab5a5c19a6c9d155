"""Binding of PostgreSQL's comparisons and conditions, and of the forms that choose among values."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, timedelta
from functools import partial
from itertools import chain, compress

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.builtin.text import Char
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.pg_types import OID_TYPES, PgType, named_type
from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import Infinity
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.base.values import ilike, like
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, evaluate_once
from argosy.sql.planner.binding.argosy_operations import COMPARISONS, membership
from argosy.sql.planner.binding.coercion import strict, to_client_type, to_result
from argosy.sql.planner.binding.composites import is_row_constructor
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.relation_names import without_relation_names
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import (
    BOOLEAN,
    bare,
    coerce,
    common_type,
    ignoring_padding,
    implicit,
    is_untyped,
    type_of,
    unify,
)
from argosy.sql.planner.pg_rules.casts import resolve_unknown as typed
from argosy.sql.planner.pg_rules.ordering import (
    equality_key,
    from_sort_order,
    has_own_order,
    in_reversible_order,
    in_sort_order,
)
from argosy.sql.planner.pg_rules.resolution import bind_overloaded, bind_postgres_call, undefined_call

__dir__ = hide_date_classes(globals())

BYTE_COMPARISONS = ("~<~", "~<=~", "~>=~", "~>~")
_TEXT, _BPCHAR, _OID, _FLOAT8 = map(named_type, ("text", "bpchar", "oid", "float8"))
_ZONE_MARGIN = timedelta(days=1)  # No time zone is further from UTC.


def _beside(value: Expression, other: Expression, site: Site) -> Expression:
    """Give an untyped operand the type of the other one."""
    if not is_untyped(value):
        return value
    kind = type_of(other)
    if is_untyped(other) or kind.name in ("varchar", "pg_node_tree"):
        kind = _TEXT
    elif kind in OID_TYPES and not isinstance(value, Constant):
        kind = _OID
    return coerce(value, kind.info, Mode.IMPLICIT, site)


def _comparison_type(left: Expression, right: Expression, site: Site) -> PgType | None:
    """Return the type in which two values compare, or None if they compare as they are. Raises 42883."""
    kinds = {type_of(left), type_of(right)}
    if left.type in NUMBER_TYPES and right.type in NUMBER_TYPES:
        is_rounded = any(each.name in ("int8", "numeric") for each in kinds)  # A float holds the others exactly.
        return _FLOAT8 if is_rounded and Type.REAL in (left.type, right.type) else None
    if all(each.category in "SZ" for each in kinds):
        return _BPCHAR if {each.name for each in kinds} == {"bpchar", "varchar"} else None
    if {left.type, right.type} == {Type.TIME, Type.INTERVAL}:
        return named_type("interval")
    with suppress(SqlError):
        if left.type not in (Type.JSON, Type.JSON.array):
            return None if len(kinds) == 1 else common_type((left, right), site)
    raise undefined_call((left, right), site if site.name in COMPARISONS else replace(site, name="="))


def comparable(left: Expression, right: Expression, site: Site) -> tuple[Expression, Expression]:
    """Convert the operands of a comparison. Columns stay as they are where possible, so that indexes apply."""
    left, right = (each if is_untyped(each) else to_client_type(without_relation_names(each)) for each in (left, right))
    left, right = _beside(left, right, site), _beside(right, left, site)
    kind = _comparison_type(left, right, site)
    if kind is not None and kind.type is RECORD:
        left, right = (coerce(each, kind.info, Mode.IMPLICIT, site) for each in (left, right))
        kind = None
    if has_own_order(left) and site.name in ("<", "<=", ">", ">="):
        return in_sort_order(left), in_sort_order(right)
    left, right = (
        ignoring_padding(bare(each) if kind is None else implicit(each, kind, site)) for each in (left, right)
    )
    return left, right


def _compare(name: str, left: Expression, right: Expression) -> Operation:
    nullable = name != "distinct_from" and (left.nullable or right.nullable)
    if name != "=" or not any(map(_is_exact_text, (left, right))):
        left, right = equality_key(left), equality_key(right)
    return Operation(name, (left, right), Type.BOOLEAN, nullable)


def _is_exact_text(value: Expression) -> bool:
    """Return whether the value is a jsonb constant without digits, which no other text can equal."""
    return isinstance(value, Constant) and value.type is Type.JSONB and not any(map(str.isdigit, value.value or ""))


def _widen(kind: Type, margin: timedelta, value: date) -> Value:
    if isinstance(value, Infinity):
        return value
    moment = CASTS[Type.TIMESTAMP](value)
    moment = min(max(moment, datetime.min + _ZONE_MARGIN), datetime.max - _ZONE_MARGIN) + margin
    return moment.replace(tzinfo=UTC) if kind is Type.TIMESTAMPTZ else CASTS[kind](moment)


def _comparison(args: Arguments, site: Site) -> Expression | None:
    """Bind a comparison. If it has to convert a date or timestamp column, wider bounds on the column itself follow."""
    if len(args) != 2:
        return None
    operands = comparable(args[0], args[1], site)
    parts: list[Expression] = [_compare(site.name, *operands)]
    for side, column in enumerate(args):
        other = operands[1 - side]
        is_converted = isinstance(column, Field) and column.type in (Type.DATE, Type.TIMESTAMP) and column.position >= 0
        if is_converted and column.type is not other.type and not nodes.referenced_fields(other):
            for name, margin in ((">=", -_ZONE_MARGIN), ("<=", _ZONE_MARGIN)):
                is_implied = site.name == "=" or (site.name != "<>" and (site.name[0] == name[0]) == (side == 0))
                if is_implied and not nodes.is_volatile(other):
                    bound = strict(f"widen{name}", (other,), column.type, partial(_widen, column.type, margin))
                    parts.append(_compare(name, column, bound))
    return nodes.conjoin(*parts)


def _compare_bytes(args: Arguments, site: Site) -> Expression | None:
    """Bind `~<~` and its like. They are the ordinary comparisons of text, because that is ordered by its bytes."""
    if not all(is_untyped(each) or type_of(each).category == "S" for each in args):
        return None
    return _comparison(args, replace(site, name=site.name.strip("~")))


def compare_fields(rows: Arguments, site: Site) -> Expression:
    """Compare rows such as `ROW(t.*)` field by field. Unlike in a composite value, a NULL is unknown. Raises 42601."""
    if site.name == "in":
        tests = (compare_fields((rows[0], each), replace(site, name="=")) for each in rows[1:])
        return _logic(tuple(tests), replace(site, name="or"))
    left, right = rows
    if not (is_row_constructor(left) and is_row_constructor(right)):  # A volatile row is in a variable.
        return bind_postgres_call(site.name, rows, site)
    if len(left.arguments) != len(right.arguments):
        raise SqlError("42601", "unequal number of entries in row expressions", site.location)
    pairs = [comparable(*each, site) for each in zip(left.arguments, right.arguments, strict=True)]
    if site.name in ("=", "<>"):
        parts = tuple(_compare(site.name, *each) for each in pairs)
        return _logic(parts, replace(site, name="and" if site.name == "=" else "or"))
    compute = partial(_first_difference, site.name)
    return Operation(f"fields {site.name}", tuple(chain(*pairs)), Type.BOOLEAN, True, compute, strict=False)


def _first_difference(operator: str, *values: Value) -> bool | None:
    for left, right in zip(values[::2], values[1::2], strict=True):
        if left is None or right is None:
            return None
        if left != right:
            return bool(left < right) is operator.startswith("<")
    return operator.endswith("=")


def _distinct_from(args: Arguments, site: Site) -> Expression:
    return _compare("distinct_from", *comparable(args[0], args[1], site))


def _with_common_items(args: Arguments, site: Site) -> Arguments:
    """Convert the items of IN that use no column to their common type with the operand, if there are several.

    That changes a result only for `real` and strings: `x IN (0.1, 0.2)` finds a `real` that `x = 0.1` does not.
    """
    if args[0].type not in (Type.REAL, Type.TEXT):
        return args
    fixed = [not nodes.referenced_fields(each) for each in args[1:]]
    with suppress(SqlError):
        if sum(fixed) > 1:
            kind = common_type((args[0], *compress(args[1:], fixed)), site).info
            pairs = zip(args[1:], fixed, strict=True)
            return args[0], *(coerce(each, kind, Mode.IMPLICIT, site) if is_fixed else each for each, is_fixed in pairs)
    return args


def _in(args: Arguments, site: Site) -> Expression:
    args = _with_common_items(args, site)
    if any(map(is_untyped, args)) and not all(map(is_untyped, args[1:])):
        with suppress(SqlError):  # Without a common type, each comparison decides for itself.
            kind = common_type(args, site)
            args = tuple(coerce(each, kind.info, Mode.IMPLICIT, site) if is_untyped(each) else each for each in args)

    def build(test: Expression) -> Expression:
        return membership([_compare("=", *comparable(test, each, site)) for each in args[1:]])

    return evaluate_once(args[0], build)


def condition(value: Expression, site: Site) -> Expression:
    """Return a value that must be a boolean. Raises 42804."""
    return coerce(value, BOOLEAN, Mode.IMPLICIT, replace(site, name=site.name.upper().replace("_", " ")))


def _logic(args: Arguments, site: Site) -> Expression:
    values = tuple(condition(each, site) for each in args)
    return Operation(site.name, values, Type.BOOLEAN, "_" not in site.name and any(each.nullable for each in values))


def _is_null(args: Arguments, site: Site) -> Expression:
    """Bind IS NULL. It leaves the type of a parameter open, as in `$1 IS NULL OR id = $1`."""
    return Operation("is_null", (bare(args[0]),), Type.BOOLEAN, False)


def _case(args: Arguments, site: Site) -> Expression:
    conditions = [condition(each, replace(site, name="case/when")) for each in args[:-1:2]]
    (default, *values), result = unify((args[-1], *args[1::2]), replace(site, name="CASE"))
    parts = (*(part for pair in zip(conditions, values, strict=True) for part in pair), default)
    nullable = any(each.nullable for each in (default, *values))
    return Operation("case", parts, result.type, nullable, declared=result.declared)


def _coalesce(args: Arguments, site: Site) -> Expression | None:
    if not args:
        return None
    values, result = unify(args, replace(site, name="COALESCE"))
    return Operation("coalesce", values, result.type, all(each.nullable for each in values), declared=result.declared)


def _nullif(args: Arguments, site: Site) -> Expression | None:
    if len(args) != 2:
        return None
    first, second = _beside(args[0], args[1], site), args[1]
    kinds = type_of(first), type_of(second)
    if kinds[0].name == "varchar" or kinds == (_BPCHAR, _TEXT):
        first = coerce(first, (_BPCHAR if kinds[1] is _BPCHAR else _TEXT).info, Mode.IMPLICIT, site)
    elif first.type in NUMBER_TYPES and second.type in NUMBER_TYPES[NUMBER_TYPES.index(first.type) + 1 :]:
        first = coerce(first, (_FLOAT8 if second.type is Type.REAL else kinds[1]).info, Mode.IMPLICIT, site)

    def build(value: Expression) -> Expression:
        test = _compare("=", *comparable(value, second, site))
        return Operation("case", (test, Constant(None, value.type), value), value.type, True, declared=first.declared)

    return evaluate_once(first, build)


def _choose(pick: Callable[..., Value], *values: Value) -> Value:
    return pick((each for each in values if each is not None), default=None)


def _extreme(args: Arguments, site: Site) -> Expression | None:
    """Bind LEAST or GREATEST, which ignore NULL."""
    if not args:
        return None
    values, result = unify(args, replace(site, name=site.name.upper()))
    comparable(values[0], values[0], site)
    if has_own_order(result):
        keys = tuple(map(in_reversible_order, values))
        return from_sort_order(bind_postgres_call(site.name, keys, site), result)
    compute, nullable = partial(_choose, min if site.name == "least" else max), all(each.nullable for each in values)
    name = f"{site.name}_value"
    return Operation(name, values, result.type, nullable, compute, strict=False, declared=result.declared)


def padded(value: Expression) -> Expression:
    """Return a value with its type, and with the trailing spaces that char(n) has for patterns and for output."""
    return to_result(value) if isinstance(value.declared, Char) else typed(value)


def _like(args: Arguments, site: Site) -> Expression | None:
    """Bind LIKE, whose escape character is the backslash. A constant pattern without one can narrow a scan."""
    name = "ilike" if site.name == "ilike" or site.name.endswith("*") else "like"
    if len(args) != 2:
        return None
    bound = bind_overloaded((padded(args[0]) if args[0].declared else args[0], args[1]), replace(site, name=name))
    if isinstance(bound, Operation) and bound.arguments[0].type is Type.TEXT:
        value, pattern = bound.arguments[0], _folded_escape(bound.arguments[1])
        is_plain = isinstance(pattern, Constant) and "\\" not in (pattern.value or "")
        operands = (value, pattern) if is_plain else (value, pattern, Constant("\\", Type.TEXT))
        bound = strict(name, operands, Type.BOOLEAN, like if name == "like" else ilike)
    return Operation("not", (bound,), Type.BOOLEAN, bound.nullable) if bound and site.name[0] == "!" else bound


def _folded_escape(pattern: Expression) -> Expression:
    """Evaluate a constant `pattern ESCAPE character`, unless that fails."""
    if isinstance(pattern, Operation) and pattern.name == "like_escape" and pattern.function:
        texts = [each.value if isinstance(each, Constant) else None for each in pattern.arguments]
        if None not in texts:
            with suppress(SqlError):
                return Constant(pattern.function(*texts), Type.TEXT)
    return pattern


def _match(args: Arguments, site: Site) -> Expression | None:
    is_padded = len(args) == 2 and isinstance(args[0].declared, Char)
    return bind_overloaded((padded(args[0]), args[1]), site) if is_padded else None


def _concatenate(args: Arguments, site: Site) -> Expression | None:
    """Bind `||`, which converts its other operand to text if one is a string."""
    if len(args) != 2 or any(each.type.element for each in args):
        return None
    # Beside a bit string, an untyped operand stays text, as stored data expects. PostgreSQL reads it as bits.
    has_one_bit_string = isinstance(args[0].declared, Bit) != isinstance(args[1].declared, Bit)
    bound = None if has_one_bit_string else bind_overloaded(args, site)
    if bound is None and any(is_untyped(each) or type_of(each).category in "SZ" for each in args):
        return bind_overloaded(tuple(coerce(each, _TEXT.info, Mode.EXPLICIT, site) for each in args), site)
    return bound


def _untyped_containment(args: Arguments, site: Site) -> Expression | None:
    """Read two untyped operands as jsonb, although they could be queries too. PostgreSQL refuses them."""
    if not all(map(is_untyped, args)):
        return None
    return bind_overloaded(tuple(implicit(each, named_type("jsonb"), site) for each in args), site)


FUNCTIONS = (
    form(_comparison, *COMPARISONS),
    form(_compare_bytes, *BYTE_COMPARISONS),
    form(_distinct_from, "distinct_from"),
    form(_in, "in"),
    form(_logic, "and", "or", "not", "is_true", "is_false"),
    form(_is_null, "is_null"),
    form(_case, "case"),
    form(_coalesce, "coalesce"),
    form(_nullif, "nullif"),
    form(_extreme, "least", "greatest"),
    form(_like, "like", "ilike", "~~", "~~*", "!~~", "!~~*"),
    form(_match, "~", "~*", "!~", "!~*"),
    form(_concatenate, "||"),
    form(_untyped_containment, "@>", "<@"),
)
