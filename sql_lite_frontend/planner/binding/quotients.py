"""Quotients of NUMERIC, and other computed numbers, in columns with more places than 38 digits may leave.

The value 100000000 in a column of NUMERIC(65, 30) has only 29 places, and PostgreSQL's division takes the places of its
result from its operands. The operator itself cannot change, because indexes hold its results and ranges evaluate it.

The arithmetic of an assignment to such a column has no limit of 38 digits, and is rounded once. A quotient from a
subquery or a function has already been rounded, so its digits must show whether it is complete.
"""

from collections.abc import Callable
from dataclasses import replace
from decimal import ROUND_HALF_UP, Decimal
from functools import partial

from argosy.node.base.decimals import new_context
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import (
    DECIMAL_CONTEXT,
    EXACT_PLACES,
    NUMERIC_DIGITS_MAX,
    NUMERIC_PLACES_MAX,
    normalize_numeric,
    too_many_digits,
)
from argosy.sql.expression.nodes import (
    DIVIDING,
    Expression,
    Operation,
    Parameter,
    StoredCall,
    is_literal,
    is_undivided,
    wide_scale,
)
from argosy.sql.functions.arithmetic import rounded_quotient, scale_of

SPARE_DIGITS = 6  # A number whose 38 digits end in this many zeros counts as exact.
_WIDE = new_context(prec=2 * NUMERIC_PLACES_MAX, rounding=ROUND_HALF_UP)
Compute = Callable[..., Decimal]
_UNLIMITED: dict[str, Compute] = {
    "+": _WIDE.add,
    "-": _WIDE.subtract,
    "*": _WIDE.multiply,
    "neg": _WIDE.minus,
    "abs": _WIDE.abs,
}


def with_wide_scale(value: Expression) -> Expression:
    """Give a division or an irrational function the places of the wide columns that its operands come from."""
    if isinstance(value, Operation) and value.name in DIVIDING and value.function and (scale := wide_scale(value)):
        function = partial(_with_padding, scale, value.function)
        return replace(value, name=f"wide {value.name}", function=function, variant=(scale, value.function))
    return value


def for_scale(value: Expression, scale: int, dialect: Dialect, is_cast: bool = False) -> Expression:
    """Prepare a NUMERIC for the rounding to `scale` places. It then raises 22003 if some of those may be unknown.

    The operand of a cast stays as it is, because it may have to match an expression of GROUP BY.
    """
    if scale < EXACT_PLACES or value.type is not Type.NUMERIC or is_literal(value) or getattr(value, "precision", None):
        return value
    inputs = [value] if is_cast else []
    if not is_cast:
        value = _without_limit(value, scale, 0 if dialect is Dialect.POSTGRES else scale + NUMERIC_DIGITS_MAX, inputs)
    if doubtful := [each for each in inputs if not is_undivided(each)]:
        is_from_variable = any(isinstance(each, Parameter) and not each.name for each in doubtful)
        check = partial(_require_places, scale, NUMERIC_DIGITS_MAX - SPARE_DIGITS * is_from_variable)
        value = Operation(f"places_{scale}", (value,), value.type, value.nullable, check)
    return Operation(f"round_{scale}", (value,), value.type, value.nullable, partial(_round_once, scale))


def _without_limit(value: Expression, scale: int, least_places: int, inputs: list[Expression]) -> Expression:
    """Lift the limit of 38 digits from arithmetic, and append its other operands to `inputs`."""
    if type(value) is Operation and value.type is Type.NUMERIC:
        name = value.name.removeprefix("wide ")
        has_numbers = all(each.type in (Type.NUMERIC, Type.INTEGER) for each in value.arguments)
        is_choice = value.function is None and name in ("case", "coalesce")
        if is_choice or (has_numbers and (name == "/" or name in _UNLIMITED)):
            arguments = tuple([_without_limit(each, scale, least_places, inputs) for each in value.arguments])
            if value.function is None:
                return replace(value, arguments=arguments)
            compute = _UNLIMITED.get(name) or partial(_divide, scale, least_places, value.function)
            function = partial(_with_padding, wide_scale(value), compute)
            variant = (scale, least_places)
            return replace(value, name=f"unlimited {name}", arguments=arguments, function=function, variant=variant)
    inputs.append(value)
    if isinstance(value, StoredCall) and value.function and (wide := wide_scale(value)):
        return replace(value, function=partial(_checked_call, scale, wide, value.function), variant=scale)
    return with_wide_scale(value)


def _is_full(value: Decimal) -> bool:
    return len(value.as_tuple().digits) >= NUMERIC_DIGITS_MAX


def _is_cut(value: Decimal, scale: int) -> bool:
    return scale_of(value) < scale and (_is_full(value) or scale_of(value) >= EXACT_PLACES)


def _with_padding(scale: int, compute: Compute, *operands: Decimal | int) -> Decimal:
    """Compute with the zeros that the limit of 38 digits may have cut from the operands. Raises 22003 on overflow."""

    def padded(value: Decimal) -> Decimal:
        return Decimal(f"{value:.{scale}f}") if _is_cut(value, scale) else value

    result = compute(*(padded(Decimal(each)) for each in operands))
    normalize_numeric(result)
    return result


def _divide(scale: int, least_places: int, divide: Compute, left: Decimal, right: Decimal) -> Decimal:
    """Divide again if the limit of 38 digits has touched the quotient, or may have cut places from an operand."""
    quotient = divide(left, right)
    may_be_cut = _is_full(left) or _is_full(right)
    if not (may_be_cut or _is_full(quotient)):
        return quotient
    places = max(*map(scale_of, (left, right, quotient)), least_places, scale if may_be_cut else 0)
    return rounded_quotient(left, right, places)


def _require_places(scale: int, least_digits: int, value: Decimal) -> Decimal:
    """Refuse a number of at least `least_digits` digits that may have been rounded, unless its `scale` places are sure.

    They are not if it lacks some, or if it may have been rounded to a value halfway between two results. Rounding can
    leave a few zeros at the end of a number.
    """
    digits = value.as_tuple().digits
    if len(digits) >= least_digits and any(digits[-SPARE_DIGITS:]):
        shortest = value.normalize(_WIDE)
        is_halfway = scale_of(shortest) == scale + 1 and shortest.as_tuple().digits[-1] == 5
        if scale_of(value) < scale or is_halfway:
            raise too_many_digits(value)
    return value


def _checked_call(scale: int, wide: int, call: Callable[..., Value], *arguments: Value) -> Value:
    """Call a stored function, which divides to too few places if an argument has lost some of its `wide` places."""
    result = call(*arguments)
    numbers = [each for each in arguments if isinstance(each, Decimal)]
    cut_scales = [scale_of(each) for each in numbers if _is_cut(each, wide)]
    if result is None or not cut_scales or scale_of(result) >= wide or result in numbers:
        return result
    least_digits = 0 if scale_of(result) >= min(cut_scales) else NUMERIC_DIGITS_MAX - SPARE_DIGITS
    return _require_places(scale, least_digits, result)


def _round_once(scale: int, value: Decimal) -> Decimal:
    """Round to `scale` places. Raises 22003 if the result has more than 38 significant digits."""
    wanted = _WIDE.quantize(value, Decimal((0, (1,), -scale)))
    if (result := DECIMAL_CONTEXT.plus(wanted)) != wanted:
        raise too_many_digits(wanted)
    return result
