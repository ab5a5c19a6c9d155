"""PostgreSQL's operators and functions on numbers."""

import math
import operator
from collections.abc import Callable, Iterator
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Context, Decimal, DecimalException
from fractions import Fraction
from functools import partial
from itertools import product

from argosy.node.base.decimals import new_context
from argosy.sql.base.datatypes.builtin.integers import RANGE_CHECKS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import NAN, canonical_float
from argosy.sql.base.rows import Value
from argosy.sql.base.values import (
    DECIMAL_CONTEXT,
    NUMERIC_DIGITS_MAX,
    NUMERIC_PLACES_MAX,
    SHORT_CONTEXT,
    WIDE_CONTEXT,
    normalize_numeric,
    round_to_scale,
    scale_of,
)
from argosy.sql.functions import environment as sources
from argosy.sql.functions.pg_library.arithmetic import (
    OPERATORS,
    SIGNIFICANT_DIGITS,
    check_float,
    division_by_zero,
    leading_group,
)
from argosy.sql.functions.registry import Function, in_postgres

INTEGERS = {"int2": 16, "int4": 32, "int8": 64}
FACTORIAL_MAX = 449  # the last one that NUMERIC holds
_FLOAT_FUNCTIONS = (
    "sin", "cos", "tan", "asin", "acos", "atan", "sinh", "cosh", "tanh", "asinh", "acosh", "atanh", "degrees",
    "radians", "cbrt", "erf", "erfc",
)  # fmt: skip


# -- integers ------------------------------------------------------------------------------------------------------


def _shift_left(bits: int, value: int, count: int) -> int:
    half = 1 << bits - 1
    return ((value << count % max(bits, 32)) + half) % (1 << bits) - half


def _shift_right(bits: int, value: int, count: int) -> int:
    return value >> count % max(bits, 32)


def _checked(check: Callable[[int], int], function: Callable[..., int], *values: int) -> int:
    return check(function(*values))


def _integer_functions(kind: str) -> Iterator[Function]:
    pair, checked = f"{kind} {kind}", partial(partial, _checked, RANGE_CHECKS[kind])
    for name, function in (("&", operator.and_), ("|", operator.or_), ("#", operator.xor)):
        yield in_postgres(name, pair, kind, function)
    yield in_postgres("~", kind, kind, operator.invert)
    yield in_postgres("<<", f"{kind} int4", kind, partial(_shift_left, INTEGERS[kind]), label=f"{kind}shl")
    yield in_postgres(">>", f"{kind} int4", kind, partial(_shift_right, INTEGERS[kind]), label=f"{kind}shr")
    yield in_postgres("neg -", kind, kind, checked(operator.neg))
    yield in_postgres("abs @", kind, kind, checked(abs))
    if kind != "int2":
        yield in_postgres("gcd", pair, kind, checked(math.gcd))
        yield in_postgres("lcm", pair, kind, checked(math.lcm))


def _factorial(value: int) -> Decimal:
    if not 0 <= value <= FACTORIAL_MAX:
        raise SqlError("22003", f"factorial takes a number from 0 to {FACTORIAL_MAX}")
    return normalize_numeric(Decimal(math.factorial(value)))


def _random_integer(environment: sources.Environment, low: int, high: int) -> int:
    if low > high:
        raise SqlError("22023", "lower bound must be less than or equal to upper bound")
    return low + int.from_bytes(environment.random_bytes(16)) % (high - low + 1)


# -- numeric -------------------------------------------------------------------------------------------------------


def round_numeric(value: Decimal, places: int = 0, rounding: str = ROUND_HALF_UP) -> Decimal:
    """Round to `places` decimal places, and show that many."""
    places = max(-NUMERIC_PLACES_MAX, min(places, NUMERIC_PLACES_MAX))
    return normalize_numeric(round_to_scale(value, places, rounding))


def working_context(digits: int) -> Context:
    """Return the context for an irrational result that will be rounded to about so many digits."""
    return new_context(min(digits, NUMERIC_DIGITS_MAX) + 2 * SIGNIFICANT_DIGITS, ROUND_HALF_UP)


def _irrational(compute: Callable[..., Decimal], weight: float, *values: Decimal) -> Decimal:
    """Compute a result with about `weight` digits before the point, to 16 significant digits or the inputs' scale."""
    if abs(weight) > NUMERIC_PLACES_MAX:
        if weight > 0:
            raise SqlError("22003", "value overflows numeric format")
        return round_numeric(Decimal(), NUMERIC_PLACES_MAX)
    places = max(SIGNIFICANT_DIGITS - int(weight), *map(scale_of, values))
    return round_numeric(compute(working_context(int(weight) + places), *values), places)


def _check_root(value: Value) -> None:
    if value < 0:
        raise SqlError("2201F", "cannot take square root of a negative number")


def _check_logarithm(value: Value) -> None:
    if value <= 0:
        raise SqlError("2201E", f"cannot take logarithm of {'a negative number' if value else 'zero'}")


def _check_power(base: Value, exponent: Value) -> None:
    if base == 0 and exponent < 0:
        raise SqlError("2201F", "zero raised to a negative power is undefined")
    if base < 0 and math.isfinite(exponent) and exponent != int(exponent):
        raise SqlError("2201F", "a negative number raised to a non-integer power yields a complex result")


def _sqrt(value: Decimal) -> Decimal:
    _check_root(value)
    return _irrational(Context.sqrt, leading_group(value)[0] * 2 + 1, value)


def _logarithm_weight(value: Decimal) -> int:
    _check_logarithm(value)
    if Decimal("0.9") <= value <= Decimal("1.1"):
        return 0 if value == 1 else SHORT_CONTEXT.subtract(value, 1).adjusted()
    return int(math.log10(abs(SHORT_CONTEXT.ln(value))))


def _log(base: Decimal, value: Decimal) -> Decimal:
    weight = _logarithm_weight(value) - _logarithm_weight(base)
    if base == 1:
        raise division_by_zero()
    return _irrational(lambda context, *_: context.divide(context.ln(value), context.ln(base)), weight, base, value)


def _power(base: Decimal, exponent: Decimal) -> Decimal:
    _check_power(base, exponent)
    if not base or not exponent:
        return _irrational(lambda *_: Decimal(not exponent), 0, base, exponent)
    weight = float(SHORT_CONTEXT.multiply(SHORT_CONTEXT.log10(base.copy_abs()), exponent))
    try:
        return _irrational(Context.power, weight, base, exponent)
    except DecimalException:
        raise SqlError("22003", "value overflows numeric format") from None


def _quotient(left: Decimal, right: Decimal) -> Decimal:
    if not right:
        raise division_by_zero()
    return normalize_numeric(WIDE_CONTEXT.divide_int(left, right))


def _on_digits(function: Callable[[int, int], int], left: Decimal, right: Decimal) -> Decimal:
    """Apply `gcd` or `lcm` to two numbers, as integers in units of their last decimal place."""
    places = max(scale_of(left), scale_of(right))
    result = function(int(WIDE_CONTEXT.scaleb(left, places)), int(WIDE_CONTEXT.scaleb(right, places)))
    return normalize_numeric(WIDE_CONTEXT.scaleb(result, -places))


def _trim_scale(value: Decimal) -> Decimal:
    return normalize_numeric(value.normalize(DECIMAL_CONTEXT))


def _width_bucket(value: Value, low: Value, high: Value, count: int) -> int:
    if count <= 0 or low == high or value is NAN or not (math.isfinite(low) and math.isfinite(high)):
        raise SqlError("2201G", "width_bucket needs a count above zero, and bounds that are finite and differ")
    if math.isfinite(value):
        position = (Fraction(value) - Fraction(low)) / (Fraction(high) - Fraction(low))
    else:
        position = Fraction(1 if (value > 0) == (low < high) else -1)
    return RANGE_CHECKS["int4"](max(0, min(math.floor(position * count), count) + 1))


# -- double precision ----------------------------------------------------------------------------------------------


def _float_function(function: Callable[..., float], check: Callable[..., None] | None = None) -> Callable[..., float]:
    def calculate(*values: float) -> float:
        if check is not None:
            check(*values)
        try:
            return check_float(function(*values), *values)
        except OverflowError:
            raise SqlError("22003", "value out of range: overflow") from None
        except ValueError:
            raise SqlError("22003", "input is out of range") from None

    return calculate


def _never_zero(function: Callable[..., float]) -> Callable[..., float]:
    def calculate(*values: float) -> float:
        result = function(*values)
        if not result and values[0] and all(map(math.isfinite, values)):
            raise SqlError("22003", "value out of range: underflow")
        return result

    return calculate


def _to_whole(function: Callable[[float], int], value: float) -> float:
    return math.copysign(function(value), value) if math.isfinite(value) else value


def _cotangent(value: float) -> float:
    return 1 / math.tan(value) if value else math.copysign(math.inf, value)


def _number_functions() -> Iterator[Function]:
    for left, right in (*product(INTEGERS, repeat=2), *product(("float4", "float8"), repeat=2), ("numeric",) * 2):
        for name, function in OPERATORS[max(left, right)].items():
            if name != "%" or left == right:
                yield in_postgres(
                    "% mod" if name == "%" else name, f"{left} {right}", max(left, right), function, label=name
                )
    for kind in OPERATORS:
        yield in_postgres("+", kind, kind, lambda value: value)
    for kind in INTEGERS:
        yield from _integer_functions(kind)
    for kind in ("float4", "float8"):
        yield in_postgres("neg -", kind, kind, lambda value: canonical_float(-value))
        yield in_postgres("abs @", kind, kind, lambda value: canonical_float(abs(value)))
    for names, rounding, whole in (
        ("round", ROUND_HALF_UP, round),
        ("trunc", ROUND_DOWN, math.trunc),
        ("floor", ROUND_FLOOR, math.floor),
        ("ceil ceiling", ROUND_CEILING, math.ceil),
    ):
        arguments = "numeric int4?" if names in ("round", "trunc") else "numeric"
        yield in_postgres(names, arguments, "numeric", partial(round_numeric, rounding=rounding))
        yield in_postgres(names, "float8", "float8", partial(_to_whole, whole), label=f"d{names.split()[0]}")
    for name in _FLOAT_FUNCTIONS:
        yield in_postgres(name, "float8", "float8", _float_function(getattr(math, name)))
    for kind in ("int4", "int8"):
        yield in_postgres("random", f"{kind} {kind}", kind, _random_integer, context="environment", volatile=True)


FUNCTIONS = (
    *_number_functions(),
    in_postgres("neg -", "numeric", "numeric", DECIMAL_CONTEXT.minus),
    in_postgres("abs @", "numeric", "numeric", Decimal.copy_abs),
    in_postgres("sign", "numeric", "numeric", lambda value: Decimal((value > 0) - (value < 0))),
    in_postgres("sign", "float8", "float8", lambda value: float((value is not NAN and value > 0) - (value < 0))),
    in_postgres("sqrt", "numeric", "numeric", _sqrt),
    in_postgres("sqrt |/", "float8", "float8", _float_function(math.sqrt, _check_root)),
    in_postgres("||/", "float8", "float8", _float_function(math.cbrt)),
    in_postgres(
        "exp", "numeric", "numeric", lambda value: _irrational(Context.exp, float(value) * math.log10(math.e), value)
    ),
    in_postgres("exp", "float8", "float8", _float_function(_never_zero(math.exp))),
    in_postgres("ln", "numeric", "numeric", lambda value: _irrational(Context.ln, _logarithm_weight(value), value)),
    in_postgres("ln", "float8", "float8", _float_function(math.log, _check_logarithm)),
    in_postgres("log log10", "numeric", "numeric", partial(_log, Decimal(10))),
    in_postgres("log log10", "float8", "float8", _float_function(math.log10, _check_logarithm)),
    in_postgres("log", "numeric numeric", "numeric", _log),
    in_postgres("power pow ^", "numeric numeric", "numeric", _power),
    in_postgres("power pow ^", "float8 float8", "float8", _float_function(_never_zero(math.pow), _check_power)),
    in_postgres("atan2", "float8 float8", "float8", _float_function(math.atan2)),
    in_postgres(
        "cot", "float8", "float8", lambda value: _float_function(_cotangent)(value) if value else _cotangent(value)
    ),
    in_postgres("pi", "", "float8", lambda: math.pi),
    in_postgres("div", "numeric numeric", "numeric", _quotient),
    in_postgres("gcd", "numeric numeric", "numeric", partial(_on_digits, math.gcd)),
    in_postgres("lcm", "numeric numeric", "numeric", partial(_on_digits, math.lcm)),
    in_postgres("factorial", "int8", "numeric", _factorial),
    in_postgres("scale", "numeric", "int4", scale_of),
    in_postgres("min_scale", "numeric", "int4", lambda value: scale_of(_trim_scale(value))),
    in_postgres("trim_scale", "numeric", "numeric", _trim_scale),
    in_postgres("width_bucket", "numeric numeric numeric int4", "int4", _width_bucket),
    in_postgres("width_bucket", "float8 float8 float8 int4", "int4", _width_bucket),
    in_postgres("random", "", "float8", sources.random_fraction, context="environment", volatile=True),
    in_postgres("uuidv7", "", "uuid", sources.ordered_uuid, context="environment", volatile=True),
    in_postgres(
        "gen_random_uuid uuid_generate_v4 uuidv4", "", "uuid", sources.random_uuid, context="environment", volatile=True
    ),
)
