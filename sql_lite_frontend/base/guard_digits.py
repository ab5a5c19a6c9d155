"""The guard digits of NUMERIC: the digits that a calculation has beyond the 38 that its result shows.

A column such as NUMERIC(65, 30) has more places than 38 digits may leave, so 38-digit arithmetic would store wrong last
places. That arithmetic cannot change, because indexes hold its results and the nodes of every release evaluate it.

1. A number that has lost digits, even zeros, is a `Guarded`. It compares, prints and is stored as its 38 digits.
2. A function of such numbers is computed twice, without and with the guard digits. They thus pass through subqueries,
   stored functions and variables, and change no result.
3. A conversion to a type with many places rounds the guard digits, unless it is a cast that an index could hold.
4. Guard digits are rounded too, so they carry an estimate of their error. That conversion fails if the error comes near
   its places. The estimate has a sign, so errors cancel as the real ones do. A strict bound would grow exponentially
   in a stable iteration such as a moving average.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from decimal import ROUND_05UP, ROUND_HALF_UP, Decimal, DecimalException, Inexact
from functools import lru_cache, reduce
from typing import cast

from argosy.node.base.decimals import new_context
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value

GUARDED_DIGITS_MAX = 160
MARGIN_DIGITS = 12  # by which an error may exceed its estimate
# In this mode, rounding twice has the same result as rounding once.
GUARDED_CONTEXT = new_context(prec=GUARDED_DIGITS_MAX, rounding=ROUND_05UP)
_EXACT_CONTEXT = new_context(prec=GUARDED_DIGITS_MAX - 1)  # Only a number that fills all digits may have been rounded.
_ERROR_CONTEXT = new_context(prec=9)
_EXPONENT_MAX = 1_000  # as in NUMERIC
_ERROR_MAX = Decimal("1e10000")
Calculation = Callable[..., Decimal]
_ZERO = Decimal()


class Guarded(Decimal):
    """A NUMERIC whose `precise` value has further digits, and has inherited an `error` from its operands."""

    __slots__ = ("error", "precise")
    precise: Decimal
    error: Decimal


def guarded(shown: Decimal, exact: Decimal, error: Decimal = _ZERO) -> Decimal:
    """Return `shown`, with guard digits if `exact` has an error, or another value or scale."""
    exact = GUARDED_CONTEXT.plus(exact)
    if not error and shown.same_quantum(exact) and shown == exact:
        return Decimal(shown)
    result = Guarded(shown)
    result.precise = exact
    result.error = error if error.copy_abs() < _ERROR_MAX else _ERROR_MAX
    return result


def error_of(value: Decimal) -> Decimal:
    """Estimate the error of a number with its guard digits."""
    if type(value) is not Guarded:
        return _ZERO
    own = rounding_error(value.precise)
    return value.error if value.error.copy_abs() > own else own


def largest(*errors: Decimal) -> Decimal:
    """Return the error that is furthest from zero."""
    return max(errors, key=Decimal.copy_abs)


def rounding_error(result: Decimal) -> Decimal:
    """Return the most by which `GUARDED_CONTEXT` can have changed a result."""
    return _ZERO if _EXACT_CONTEXT.plus(result) == result else place_unit(GUARDED_DIGITS_MAX - 1 - result.adjusted())


def with_error(value: Decimal, error: Decimal) -> Decimal:
    """Return a number whose error is at least `error`."""
    return guarded(value, precise(value), largest(error, error_of(value))) if error else value


def as_texts(value: Guarded) -> tuple[str, str, str]:
    """Return the arguments of `guarded` that restore a number."""
    return str(value), str(value.precise), str(value.error)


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


def sure_places(error: Decimal) -> int:
    """Return the number of places that an error other than zero leaves beyond doubt."""
    return -error.adjusted() - 2 * MARGIN_DIGITS


def sure_digits(value: Decimal) -> Decimal:
    """Return a number with its guard digits, or a shorter one within their error, which `floor` would magnify."""
    number, error = precise(value), error_of(value)
    if not error or not 0 <= (places := sure_places(error)) < scale_of(number):
        return number
    shorter = round_precisely(number, places)
    distance = GUARDED_CONTEXT.subtract(shorter, number).copy_abs()
    return round_precisely(shorter, scale_of(number)) if distance < place_unit(places + MARGIN_DIGITS) else number


def _add_errors(left: Decimal, right: Decimal) -> Decimal:
    return _ERROR_CONTEXT.add(left, right) or left  # Equal estimates do not prove that the errors are equal.


def error_of_sum(terms: Sequence[Decimal]) -> Decimal:
    """Estimate the error that a sum inherits."""
    return reduce(_add_errors, map(error_of, terms)) if Guarded in map(type, terms) else _ZERO


def _operator_error(operator: str, operands: list[Decimal], errors: list[Decimal]) -> Decimal:
    """Estimate the error that an arithmetic operator inherits, from its derivatives."""
    multiply, divide = _ERROR_CONTEXT.multiply, _ERROR_CONTEXT.divide
    if len(operands) == 1:
        return errors[0].copy_negate()
    left, right = operands
    left_error, right_error = errors
    if operator == "+":
        return _add_errors(left_error, right_error)
    if operator == "-":
        return _add_errors(left_error, right_error.copy_negate())
    if operator == "*":
        return _add_errors(multiply(left_error, right or right_error), multiply(right_error, left))
    if right_error.copy_abs() >= _ERROR_CONTEXT.abs(right):  # The divisor may be zero.
        return _ERROR_MAX
    error = _add_errors(left_error, multiply(right_error.copy_negate(), divide(left, right)))
    return error if operator == "%" else divide(error, right)


def _function_error(calculate: Calculation, operands: list[Decimal], errors: list[Decimal], result: Decimal) -> Decimal:
    """Move each operand by its error. The smaller effect counts, because an operand of `floor` can be at a step."""
    total = _ZERO
    for position, (operand, error) in enumerate(zip(operands, errors, strict=True)):
        if not error:
            continue
        if sure_places(error) < min(0, -operand.adjusted()):  # No digit of the operand is sure.
            return _ERROR_MAX
        effects: list[Decimal] = []
        for direction in (1, -1):
            moved = operands.copy()
            moved[position] = GUARDED_CONTEXT.fma(error, direction, operand)
            with suppress(DecimalException, SqlError):
                change = _ERROR_CONTEXT.subtract(precise(calculate(*moved)), result)
                effects.append(_ERROR_CONTEXT.multiply(change, direction))
            if _ZERO in effects:
                break
        total = _add_errors(total, min(effects, key=Decimal.copy_abs, default=error))
    return total


def recalculated(
    shown: Decimal, calculate: Calculation, values: Sequence[Decimal], operator: str, operand: Calculation = sure_digits
) -> Decimal:
    """Give `shown` the guard digits that `calculate` computes from those of `values`.

    `operator` is the symbol of an arithmetic operator, or empty. `operand` prepares the arguments of `%` and functions.
    """
    operands = list(map(operand if operator in ("", "%") else precise, values))
    try:
        result = calculate(*operands)
    except Inexact:  # The function has used floating point, which has no guard digits.
        return shown
    except (DecimalException, SqlError):  # Guard digits must not make an index expression fail on a stored row.
        return with_error(shown, _ERROR_MAX)
    exact = GUARDED_CONTEXT.add(precise(result), _ZERO)
    error = error_of(result)
    errors = list(map(error_of, values))
    if any(errors) and operator:
        error = _add_errors(error, _operator_error(operator, operands, errors))
    elif any(errors):
        error = _add_errors(error, _function_error(calculate, operands, errors, exact))
    if operator == "%" and error:  # A rounding error leaves nearly the whole divisor in `1000 % (1000 / 7.0)`.
        gap = GUARDED_CONTEXT.subtract(GUARDED_CONTEXT.abs(operands[1]), exact.copy_abs())
        if gap < place_unit(sure_places(error) + MARGIN_DIGITS):
            exact = _ZERO
    if exact.adjusted() > _EXPONENT_MAX:
        return with_error(shown, _ERROR_MAX)
    if exact.adjusted() < -_EXPONENT_MAX:
        return guarded(shown, _ZERO.scaleb(-_EXPONENT_MAX, GUARDED_CONTEXT), _add_errors(error, exact))
    return guarded(shown, exact, error)


def keeping_guard_digits(calculate: Calculation, operator: str = "", operand: Calculation = sure_digits) -> Calculation:
    """Apply rule 2 to a function. See `recalculated`."""

    def calculate_twice(*values: Decimal | int) -> Decimal:
        result = calculate(*values)
        if Guarded not in map(type, values):
            return result
        numbers = cast("Sequence[Decimal]", values)  # An int passes through like a number without guard digits.
        return recalculated(result, calculate, numbers, operator, operand)

    return calculate_twice


def absolute(value: Decimal) -> Decimal:
    """Return a number without its sign. Python's `abs` would round to 28 digits."""
    if type(value) is not Guarded:
        return value.copy_abs()
    error = value.error.copy_negate() if value.precise < 0 else value.error
    return guarded(value.copy_abs(), value.precise.copy_abs(), error)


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
