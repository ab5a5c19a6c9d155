"""The joining of written arithmetic into formulas (sql_lite_frontend/expression/formulas.py).

An operator joins an operand that is written as arithmetic and has a decimal quotient in it. Any other operand is a
leaf. That includes a sum or a product without a quotient, which is exact anyway.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from argosy.sql.base.pausing import paced
from argosy.sql.base.types import Type
from argosy.sql.expression.formulas import LEAF, OPERATORS, Formula, build_formula, is_decimal_quotient
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.parser import ast

_WRITTEN_OPERATORS = (*OPERATORS, "neg")


class _Tree(NamedTuple):
    """The shape and the leaves of an expression."""

    shape: str
    leaves: tuple[Expression, ...]


def can_join(value: Expression) -> bool:
    """Return whether an operator would take the expression into its formula."""
    return isinstance(value, Formula) or is_decimal_quotient(value)


def join_operands(node: ast.Call, bound: Expression) -> Expression:
    """Return the bound form of a call as a formula, if the call is an operator with an operand that it can join."""
    if node.name not in _WRITTEN_OPERATORS or not isinstance(bound, Operation):
        return bound
    if bound.exact is not None:
        return replace(bound, exact=join_operands(node, bound.exact))
    if bound.type not in (Type.NUMERIC, Type.EXACT_REAL):
        return bound
    written = (node.arguments[0], node.arguments[-1])  # A sign is bound as a subtraction from zero.
    left, right = map(_operand_tree, written, bound.arguments)
    if left.shape == right.shape == LEAF:
        return bound
    return build_formula(left.shape + right.shape + bound.name, left.leaves + right.leaves) or bound


def _operand_tree(node: ast.Expression, operand: Expression) -> _Tree:
    inner = operand
    if isinstance(operand, Operation) and operand.name == f"to_{Type.NUMERIC}":  # A formula has this implicit cast.
        inner = operand.arguments[0]
    return _tree_of(inner) if _is_arithmetic(node) and can_join(inner) else _Tree(LEAF, (operand,))


def _is_arithmetic(node: ast.Expression) -> bool:
    if isinstance(node, ast.Constant):  # In a chain of operators, it stands for the result so far.
        return True
    return isinstance(node, ast.Call) and node.name in (*_WRITTEN_OPERATORS, ast.CHAIN)


def _tree_of(value: Expression) -> _Tree:
    assert isinstance(value, Operation), "only an operation can be joined"
    return _Tree(value.shape if isinstance(value, Formula) else f"{LEAF}{LEAF}/", value.arguments)


def with_computed_parts(value: Expression, fields: Mapping[Expression, Expression]) -> Expression | None:
    """Replace the largest parts of a formula that `fields` holds by leaves, or return None if it has no such part."""
    if not isinstance(value, Formula):
        return None
    parts = [(_tree_of(key), field) for key, field in fields.items() if can_join(key)]
    tree = _tree_of(value)
    for part, field in sorted(parts, key=lambda each: -len(each[0].shape)):
        tree = _replaced(tree, part, field)
    return None if tree.shape == value.shape else build_formula(*tree)


def _replaced(tree: _Tree, part: _Tree, field: Expression) -> _Tree:
    """Replace each occurrence of a part. In postfix order, every run that is a whole tree is a subtree."""
    shape, leaves = tree
    for start in paced(range(len(shape) - len(part.shape), -1, -1)):
        if shape.startswith(part.shape, start):
            first = shape.count(LEAF, 0, start)
            end = first + len(part.leaves)
            if leaves[first:end] == part.leaves:
                shape = shape[:start] + LEAF + shape[start + len(part.shape) :]
                leaves = (*leaves[:first], field, *leaves[end:])
    return _Tree(shape, leaves)
