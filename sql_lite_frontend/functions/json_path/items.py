"""The operations of a JSON path. An item is a loaded JSON value, and a condition is True, False or None for unknown."""

import math
import operator
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.functions.arithmetic import ARITHMETIC
from argosy.sql.functions.pg_library.arithmetic import divide_numeric


class Scope(NamedTuple):
    """The values of `$`, of the variables, of `@` and of `last`."""

    root: Value
    variables: Mapping[str, Value]
    current: Value = None
    last: int = 0


class Mode(NamedTuple):
    """A lax path unwraps arrays. A lenient one skips the items that lack the expected structure."""

    is_lax: bool
    is_lenient: bool


Items = Iterable[Value]
Expression = Callable[[Scope], Items]
Condition = Callable[[Scope], bool | None]
Accessor = Callable[[Value, Scope], Items]

_EQUALITY = {"==": operator.eq, "!=": operator.ne, "<>": operator.ne}
COMPARISONS = _EQUALITY | {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_OPERATORS = {name: each[Type.NUMERIC] for name, each in ARITHMETIC.items()} | {"/": divide_numeric}
_TYPE_NAMES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", Decimal: "number"}


def type_name(item: Value) -> str:
    """Return the result of `.type()`."""
    return _TYPE_NAMES.get(type(item), "null")


def is_data_error(error: SqlError) -> bool:
    """Return whether an error comes from the document, so that conditions and `silent` suppress it."""
    return error.state.startswith("22")


def unwrapped(mode: Mode, items: Items) -> Iterator[Value]:
    """Yield the items, and in lax mode the elements of each array in its place."""
    for item in paced(items):
        yield from item if mode.is_lax and isinstance(item, list) else (item,)


def _mismatch(mode: Mode, state: str, message: str) -> Items:
    if not mode.is_lenient:
        raise SqlError(state, message)
    return ()


# -- Accessors -------------------------------------------------------------------------------------------------------


def follow(source: Expression, accessor: Accessor, scope: Scope) -> Iterator[Value]:
    """Apply an accessor to each item of `source`."""
    for item in paced(source(scope)):
        yield from accessor(item, scope)


def member(mode: Mode, key: str | None, item: Value, _: Scope) -> Iterator[Value]:
    """Evaluate `.key`, or `.*` if `key` is None."""
    for each in unwrapped(mode, (item,)):
        if not isinstance(each, dict):
            state = "2203C" if key is None else "2203A"
            yield from _mismatch(mode, state, "jsonpath member accessor can only be applied to an object")
        elif key is None:
            yield from each.values()
        elif key in each:
            yield each[key]
        else:
            yield from _mismatch(mode, "2203A", f'JSON object does not contain key "{key[:80]}"')


def descendants(item: Value, scope: Scope) -> Iterator[Value]:
    """Evaluate `.**`."""
    yield item
    for each in paced(item.values() if isinstance(item, dict) else item if isinstance(item, list) else ()):
        yield from descendants(each, scope)


def elements(
    mode: Mode, bounds: Sequence[tuple[Expression, Expression]] | None, item: Value, scope: Scope
) -> Iterator[Value]:
    """Evaluate `[first to last, …]`, or `[*]` if `bounds` is None."""
    if not isinstance(item, list) and not mode.is_lax:
        yield from _mismatch(mode, "22039", "jsonpath array accessor can only be applied to an array")
        return
    array = item if isinstance(item, list) else [item]
    if bounds is None:
        yield from array
    for pair in bounds or ():
        first, last = (_subscript(each(scope._replace(last=len(array) - 1))) for each in pair)
        if not 0 <= first <= last < len(array):
            yield from _mismatch(mode, "22033", "jsonpath array subscript is out of bounds")
        yield from array[max(first, 0) : max(last + 1, 0)]


def _subscript(items: Items) -> int:
    return int(_only_number(items, "22033", "jsonpath array subscript"))


def _only_number(items: Items, state: str, role: str) -> Decimal:
    found = list(items)
    if len(found) != 1 or type_name(found[0]) != "number":
        raise SqlError(state, f"{role} is not a single numeric value")
    return Decimal(found[0])


def select(mode: Mode, condition: Condition, item: Value, scope: Scope) -> Items:
    """Evaluate `? (condition)`."""
    return (each for each in unwrapped(mode, (item,)) if condition(scope._replace(current=each)))


def _double(item: Value) -> Decimal:
    try:
        number = math.nan if isinstance(item, str) and ("_" in item or not item.isascii()) else float(item)
    except ValueError, OverflowError:
        number = math.nan
    if not math.isfinite(number):
        raise SqlError("22036", "the argument of the jsonpath item method .double() is not a double precision number")
    return Decimal(f"{number + 0.0:.15g}" if isinstance(item, str) else item)


_NUMERIC_METHODS: dict[str, Callable[[Value], Value]] = {
    "abs": lambda number: Decimal(number).copy_abs(),
    "ceiling": math.ceil,
    "floor": math.floor,
    "double": _double,
}
METHODS = ("type", "size", *_NUMERIC_METHODS)


def method(mode: Mode, name: str, item: Value, _: Scope) -> Iterator[Value]:
    """Evaluate one of METHODS."""
    if name == "type":
        yield type_name(item)
    elif name == "size" and (mode.is_lax or isinstance(item, list)):
        yield len(item) if isinstance(item, list) else 1
    elif name == "size":
        yield from _mismatch(mode, "22039", "jsonpath item method .size() can only be applied to an array")
    else:
        for each in unwrapped(mode, (item,)):
            if type_name(each) != "number" and not (name == "double" and isinstance(each, str)):
                raise SqlError("22036", f"jsonpath item method .{name}() can only be applied to a numeric value")
            yield _NUMERIC_METHODS[name](each)


# -- Operators and conditions ----------------------------------------------------------------------------------------


def variable(name: str, scope: Scope) -> Items:
    """Evaluate `$name`."""
    if name not in scope.variables:
        raise SqlError("42704", f'could not find jsonpath variable "{name[:80]}"')
    return (scope.variables[name],)


def signed(mode: Mode, sign: str, operand: Expression, scope: Scope) -> Iterator[Value]:
    """Evaluate a prefix `+` or `-`."""
    for each in list(unwrapped(mode, operand(scope))):
        if type_name(each) != "number":
            raise SqlError("2203B", f"operand of unary jsonpath operator {sign} is not a numeric value")
        yield Decimal(each).copy_negate() if sign == "-" and each else each


def calculate(mode: Mode, symbol: str, left: Expression, right: Expression, scope: Scope) -> Items:
    """Evaluate an arithmetic operator."""
    operands = [list(unwrapped(mode, each(scope))) for each in (left, right)]
    numbers = [_only_number(each, "22038", f"an operand of jsonpath operator {symbol}") for each in operands]
    return (_OPERATORS[symbol](*numbers),)


def compare(symbol: str, left: Value, right: Value) -> bool | None:
    """Compare two items."""
    kind = type_name(left)
    if kind != type_name(right):
        return symbol in ("!=", "<>") if left is None or right is None else None
    if kind in ("object", "array"):
        return None
    return bool(COMPARISONS[symbol](*((0, 0) if left is None else (left, right))))


def test_pairs(
    mode: Mode, test: Callable[[Value, Value], bool | None], left: Expression, right: Expression, scope: Scope
) -> bool | None:
    """Return whether any item of `left` passes `test` with any of `right`. In strict mode, an unknown pair decides."""
    try:
        lefts, rights = list(unwrapped(mode, left(scope))), list(right(scope))
    except SqlError as error:
        if is_data_error(error):
            return None
        raise
    outcomes = {test(first, second) for first in lefts for second in paced(rights)}
    if True in outcomes and (mode.is_lax or None not in outcomes):
        return True
    return None if None in outcomes else False


def has_items(mode: Mode, items: Items) -> bool:
    """Return whether there is an item. In strict mode, an error after the first one is raised too."""
    return any(True for _ in (items if mode.is_lax else list(items)))


def exists(mode: Mode, operand: Expression, scope: Scope) -> bool | None:
    """Evaluate `exists (operand)`."""
    try:
        return has_items(mode, operand(scope))
    except SqlError as error:
        if is_data_error(error):
            return None
        raise


def connect(decisive: bool, left: Condition, right: Condition, scope: Scope) -> bool | None:
    """Evaluate `||` if `decisive` is True, and `&&` if it is False."""
    if (first := left(scope)) is decisive or (second := right(scope)) is decisive:
        return decisive
    return None if first is None else second
