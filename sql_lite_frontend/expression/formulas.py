"""Formulas: trees of `+ - * /` over exact numbers that are computed exactly, and rounded once.

Only Argosy's dialect has them. A formula is one operation whose arguments are the leaves of the tree, so no rule of the
optimizer can replace a part of it, and only an ordinary decimal leaves it. Its *shape* is the tree in postfix order,
with an `x` for each leaf: `a / 12 * b` has the shape `xx/x*`.

The operators run one by one, as they do outside a formula, until an inner quotient is inexact. From there on, the
formula carries a numerator and a denominator, and divides them at the end. If either of them would exceed the limits of
NUMERIC, each operator rounds its own result instead.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from decimal import Decimal, Inexact
from typing import Final

from argosy.node.base.decimals import new_context
from argosy.sql.base.pausing import paced
from argosy.sql.base.types import Type
from argosy.sql.base.values import NUMERIC_DIGITS_MAX, NUMERIC_PLACES_MAX, WIDE_CONTEXT, normalize_numeric
from argosy.sql.expression.nodes import Expression, Operation, walk
from argosy.sql.functions import exact
from argosy.sql.functions.arithmetic import ARITHMETIC

LEAF: Final = "x"
NAME_PREFIX: Final = "formula "  # The shape follows it.
OPERATORS: Final = ("+", "-", "*", "/")
OPERAND_TYPES: Final = (Type.INTEGER, Type.EXACT_REAL, Type.NUMERIC)  # An operator has the later of its two types.
SUM_PLACES_MIN: Final = 30  # the places of decimal(65, 30)
LARGE_DIGITS: Final = 8  # A quotient of 38 digits has fewer places from this power of ten on.
_SUM_PADDING: Final = Decimal(f"0e-{SUM_PLACES_MIN}")

_Number = Decimal | int
_Ratio = tuple[_Number, _Number]  # a numerator, and a denominator that is not zero
_Operator = Callable[[_Number, _Number], Decimal]

_UNROUNDED = new_context(NUMERIC_DIGITS_MAX)
_UNROUNDED.traps[Inexact] = True
_add, _subtract, _multiply = _UNROUNDED.add, _UNROUNDED.subtract, _UNROUNDED.multiply


class Formula(Operation):
    """The operation that computes a formula from its leaves."""

    __slots__ = ()

    @property
    def shape(self) -> str:
        """The tree in postfix order."""
        return self.name.removeprefix(NAME_PREFIX)

    def divisors(self) -> Iterator[Expression]:
        """Yield the leaves that are a divisor or a part of one."""
        starts: list[int] = []  # the first leaf of each pending operand
        count = 0
        for symbol in self.shape:
            if symbol == LEAF:
                starts.append(count)
                count += 1
            elif symbol == "/":
                yield from self.arguments[starts.pop() : count]
            else:
                starts.pop()

    def __str__(self) -> str:
        leaves, texts = iter(self.arguments), list[str]()
        for symbol in paced(self.shape):
            if symbol == LEAF:
                texts.append(str(next(leaves)))
            else:
                right = texts.pop()
                texts[-1] = f"({texts[-1]} {symbol} {right})"
        return texts[0]


def has_formula(*expressions: Expression) -> bool:
    """Return whether a formula is among the expressions or their parts."""
    return any(isinstance(part, Formula) for each in expressions for part in walk(each))


def is_decimal_quotient(value: Expression) -> bool:
    """Return whether an expression is a single division of decimals in Argosy's dialect."""
    return isinstance(value, Operation) and value.function in (exact.ARITHMETIC["/"], ARITHMETIC["/"][Type.NUMERIC])


def build_formula(shape: str, leaves: Sequence[Expression]) -> Formula | None:
    """Return a formula, or None unless the shape is a tree of decimal operators over these leaves."""
    if shape.count(LEAF) != len(leaves) or any(each.type not in OPERAND_TYPES for each in leaves):
        return None
    leaf_types = tuple(each.type for each in leaves)
    remaining, types, steps = iter(leaf_types), list[Type](), list[_Operator]()
    for symbol in paced(shape):
        if symbol == LEAF:
            types.append(next(remaining))
            continue
        if symbol not in OPERATORS or len(types) < 2 or types[-1] is types[-2] is Type.INTEGER:
            return None
        right, left = types.pop(), types.pop()
        types.append(max(left, right, key=OPERAND_TYPES.index))
        steps.append(_operator(symbol, left, right))
    if len(types) != 1 or not steps:
        return None
    evaluator = _Evaluator(shape, leaf_types, tuple(steps), _operator("/", types[0], types[0]))
    return Formula(NAME_PREFIX + shape, tuple(leaves), types[0], any(each.nullable for each in leaves), evaluator)


def _operator(symbol: str, left: Type, right: Type) -> _Operator:
    """Return an operator as it is outside a formula, where an EXACT_REAL beside a NUMERIC is cast."""
    if Type.NUMERIC not in (left, right):
        return exact.ARITHMETIC[symbol]
    apply: _Operator = ARITHMETIC[symbol][Type.NUMERIC]
    if left is Type.EXACT_REAL:
        return lambda first, second: apply(normalize_numeric(Decimal(first)), second)
    if right is Type.EXACT_REAL:
        return lambda first, second: apply(first, normalize_numeric(Decimal(second)))
    return apply


@dataclass(frozen=True, slots=True)
class _Evaluator:
    """The function of a formula. `operators` are in the order of the shape, and `divide` rounds the root."""

    shape: str
    leaf_types: tuple[Type, ...]
    operators: tuple[_Operator, ...] = field(compare=False)
    divide: _Operator = field(compare=False)

    def __call__(self, *leaves: _Number) -> _Number:
        try:
            return self._evaluate(leaves, keeps_ratios=True)
        except Inexact:
            return self._evaluate(leaves, keeps_ratios=False)

    def _evaluate(self, leaves: Sequence[_Number], keeps_ratios: bool) -> _Number:
        remaining, operators = iter(leaves), iter(self.operators)
        stack: list[_Number | _Ratio] = []
        has_endless_term = False
        for symbol in paced(self.shape):
            if symbol == LEAF:
                stack.append(next(remaining))
                continue
            apply, right, left = next(operators), stack.pop(), stack.pop()
            if isinstance(left, tuple) or isinstance(right, tuple):
                stack.append(self._combine(symbol, left, right))
                has_endless_term = has_endless_term or symbol in "+-"
                continue
            result = apply(left, right)
            is_inexact = keeps_ratios and symbol == "/" and WIDE_CONTEXT.multiply(result, right) != left
            stack.append((left, right) if is_inexact else result)
        (root,) = stack
        if not isinstance(root, tuple):
            return root
        return self._round_sum(*root) if has_endless_term else self.divide(*root)

    def _round_sum(self, top: _Number, bottom: _Number) -> Decimal:
        """Round the root like one quotient, but do not let a large term of a sum displace the fraction of another."""
        result = self.divide(top, bottom)
        is_large = LARGE_DIGITS <= result.adjusted() < NUMERIC_DIGITS_MAX - SUM_PLACES_MIN
        if is_large and WIDE_CONTEXT.multiply(result, bottom) != top:
            return self.divide(WIDE_CONTEXT.add(top, _SUM_PADDING), bottom)
        return result

    def _combine(self, symbol: str, left: _Number | _Ratio, right: _Number | _Ratio) -> _Ratio:
        """Apply an operator without rounding. Raises `Inexact` beyond the limits of NUMERIC, and 22012."""
        left_top, left_bottom = left if isinstance(left, tuple) else (left, 1)
        right_top, right_bottom = right if isinstance(right, tuple) else (right, 1)
        if symbol == "*":
            top, bottom = _multiply(left_top, right_top), _multiply(left_bottom, right_bottom)
        elif symbol == "/":
            top, bottom = _multiply(left_top, right_bottom), _multiply(left_bottom, right_top)
        else:
            bottom = Decimal(left_bottom)
            if left_bottom != right_bottom:
                left_top, right_top = _multiply(left_top, right_bottom), _multiply(right_top, left_bottom)
                bottom = _multiply(left_bottom, right_bottom)
            top = _add(left_top, right_top) if symbol == "+" else _subtract(left_top, right_top)
        if not bottom:
            self.divide(1, 0)  # This raises the error of a division by zero.
        size, bottom_size = top.adjusted(), bottom.adjusted()
        if max(abs(size), abs(bottom_size), abs(size - bottom_size)) >= NUMERIC_PLACES_MAX:
            raise Inexact
        return top, bottom
