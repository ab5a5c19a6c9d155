"""The ranges in which an integer function equals one of Python's operators, so that generated code needs no call."""

import ast
from collections.abc import Callable
from typing import NamedTuple

_OPERATORS = {"+": ast.Add, "-": ast.Sub, "*": ast.Mult, "%": ast.Mod}


class NativeOperator(NamedTuple):
    """An operator whose result is right if it lies in [-limit, limit).

    Python's remainder has the sign of the divisor, and so is right only for a positive one and no negative dividend.
    """

    operator: ast.operator
    limit: int

    def code(self, left: ast.expr, right: ast.expr, otherwise: ast.expr) -> ast.expr:
        """Return code that applies the operator where it is right. It evaluates the operands more than once."""
        result = ast.BinOp(left, self.operator, right)
        if isinstance(self.operator, ast.Mod):
            is_right = ast.Compare(left, [ast.GtE(), ast.Lt()], [ast.Constant(0), right])
        else:
            is_right = ast.Compare(ast.Constant(-self.limit), [ast.LtE(), ast.Lt()], [result, ast.Constant(self.limit)])
        return ast.IfExp(is_right, result, otherwise)


def native[F](symbol: str, limit: int) -> Callable[[F], F]:
    """Return a decorator that declares the operator of a function. Division has none, because Python's rounds down."""

    def declare(function: F) -> F:
        if symbol in _OPERATORS:
            vars(function)["native_operator"] = NativeOperator(_OPERATORS[symbol](), limit)
        return function

    return declare


def native_operator(function: object) -> NativeOperator | None:
    """Return the operator that a function has declared, if any."""
    return getattr(function, "native_operator", None)
