"""The guard digits of NUMERIC: the digits that a calculation has beyond the 38 that its result shows.

A column such as NUMERIC(65, 30) has more places than 38 digits may leave, so 38-digit arithmetic would store wrong last
places. That arithmetic cannot change, because indexes hold its results and the nodes of every release evaluate it.

1. A number that has lost digits, even zeros, is a `Guarded`. It compares, prints and is stored as its 38 digits.
2. A function of such numbers is computed twice, without and with the guard digits. They thus pass through subqueries,
   stored functions and variables, and change no result.
3. A conversion to a type with many places rounds the guard digits, unless it is a cast that an index could hold.
"""

from collections.abc import Callable
from decimal import ROUND_05UP, ROUND_HALF_UP, Decimal
from functools import lru_cache

from argosy.node.base.decimals import new_context
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value

GUARDED_DIGITS_MAX = 160
SURE_PLACES = 80  # beyond those that a number shows
# In this mode, rounding twice has the same result as rounding once.
GUARDED_CONTEXT = new_context(prec=GUARDED_DIGITS_MAX, rounding=ROUND_05UP)
Calculation = Callable[..., Decimal]
_ZERO = Decimal()


class Guarded(Decimal):
    """A NUMERIC whose `precise` value has further digits."""

    __slots__ = ("precise",)
    precise: Decimal


def guarded(shown: Decimal, exact: Decimal) -> Decimal:
    """Return `shown`, with guard digits if `exact` has another value or scale."""
    exact = GUARDED_CONTEXT.plus(exact)
    if shown.same_quantum(exact) and shown == exact:
        return Decimal(shown)
    result = Guarded(shown)
    result.precise = exact
    return result


def precise(value: Decimal) -> Decimal:
    """Return a number with its guard digits."""
    return value.precise if type(value) is Guarded else value


def scale_of(value: Decimal) -> int:
    """Return the number of digits after the decimal point."""
    exponent = GUARDED_CONTEXT.multiply(value, _ZERO).adjusted()  # `as_tuple` would take time for each digit.
    return -exponent if exponent < 0 else 0


@lru_cache(256)
def place_unit(scale: int) -> Decimal:
    """Return the value of a 1 in the last of `scale` places."""
    return Decimal((0, (1,), -scale))


def round_precisely(value: Decimal, places: int) -> Decimal:
    """Round or pad a number to `places` places, as far as `GUARDED_DIGITS_MAX` allows."""
    places = min(places, GUARDED_DIGITS_MAX - value.adjusted() - 2)
    return value.quantize(place_unit(places), ROUND_HALF_UP, GUARDED_CONTEXT)


def sure_digits(value: Decimal) -> Decimal:
    """Return a number with its guard digits, but without their own rounding error, which `floor` would magnify."""
    if type(value) is not Guarded:
        return value
    places = scale_of(value) + SURE_PLACES
    return round_precisely(value.precise, places) if scale_of(value.precise) > places else value.precise


def keeping_guard_digits(calculate: Calculation, operand: Calculation = sure_digits) -> Calculation:
    """Apply rule 2 to a function. `operand` returns the digits of an argument for the second calculation."""

    def calculate_twice(*values: Decimal | int) -> Decimal:
        result = calculate(*values)
        if Guarded not in map(type, values):
            return result
        try:
            return guarded(result, precise(calculate(*map(operand, values))))
        except SqlError:  # Guard digits must not make an index expression fail on a row that it has accepted.
            return Decimal(result)

    return calculate_twice


def absolute(value: Decimal) -> Decimal:
    """Return a number without its sign. Python's `abs` would round to 28 digits."""
    return guarded(value.copy_abs(), value.precise.copy_abs()) if type(value) is Guarded else value.copy_abs()


def scale_restorer(scale: int) -> Calculation:
    """Return the function that gives a stored number the zeros that 38 digits have cut from its `scale` places."""
    unit = place_unit(scale)
    return lambda value: value if value.same_quantum(unit) else guarded(value, round_precisely(value, scale))


def without_guard_digits(value: Value) -> Value:
    """Return a value of any type as it would be stored."""
    if isinstance(value, tuple):
        return type(value)(map(without_guard_digits, value))
    if type(value) is Array and any(issubclass(kind, Guarded | tuple) for kind in set(map(type, value.items))):
        return value.map(without_guard_digits)
    return Decimal(value) if type(value) is Guarded else value
