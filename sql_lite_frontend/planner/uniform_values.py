"""The columns of a long VALUES list whose cells all have one form, such as a literal or `$n::integer`.

Binding and compiling a cell costs far more than storing it. Such a column therefore holds only the bare literals or
parameters, and one expression converts them all.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from argosy.sql.base.datatypes.builtin.integers import INT4, SMALLINT
from argosy.sql.base.pausing import paced
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Field, Parameter
from argosy.sql.parser import ast

UNIFORM_ROWS_MIN = 8
_READS_CLOCK = re.compile(r"\s*(?:now|today|tomorrow|yesterday)\s*", re.IGNORECASE)


class UniformColumn(NamedTuple):
    """The bare `cells` of a column, the `field` that holds them, and the AST of the value in terms of that field."""

    cells: Sequence[Expression]
    field: Field
    value: ast.Expression


def uniform_column(
    cells: Sequence[ast.Expression], param_types: Sequence[TypeInfo], infer: Callable[[ast.Expression], object]
) -> UniformColumn | None:
    """Return the uniform form of a column, if it has one. `infer` binds a cell, which gives its parameter a type."""
    given = [each for each in paced(cells) if not _is_null(each)]
    forms = {(each.type, each.declared) if type(each) is ast.Cast else None for each in given}
    if len(forms) != 1:
        return None
    leaves = list(map(_uncast, paced(cells)))
    if (info := _leaf_type(given[0], leaves, param_types, infer)) is None:
        return None
    bare = [_bare(each, info.type) for each in paced(leaves)]
    field = Field("value", info.type, True, literal=True, declared=info.declared)
    value = ast.ResolvedColumn(field, given[0].location)
    return UniformColumn(bare, field, replace(given[0], argument=value) if type(given[0]) is ast.Cast else value)


def _is_null(cell: ast.Expression) -> bool:
    return type(cell) is ast.Constant and cell.value is None


def _uncast(cell: ast.Expression) -> ast.Expression:
    return cell.argument if type(cell) is ast.Cast else cell


def _bare(leaf: ast.Expression, kind: Type) -> Expression:
    if type(leaf) is ast.Constant:
        return Constant(leaf.value, kind)
    assert isinstance(leaf, ast.Parameter) and isinstance(leaf.name, int), "a uniform column has no other leaves"
    return Parameter(leaf.name, kind, True)


def _leaf_type(
    first: ast.Expression,
    leaves: Sequence[ast.Expression],
    param_types: Sequence[TypeInfo],
    infer: Callable[[ast.Expression], object],
) -> TypeInfo | None:
    """Return the common type of the leaves, if they are all literals or all parameters, apart from NULLs."""
    literals = [each for each in leaves if type(each) is ast.Constant]
    typed = [each for each in literals if each.value is not None]
    if len(literals) == len(leaves):
        return _literal_type(typed) if typed else None
    positions = [each.name for each in leaves if isinstance(each, ast.Parameter) and isinstance(each.name, int)]
    if typed or len(literals) + len(positions) < len(leaves) or not isinstance(_uncast(first), ast.Parameter):
        return None
    return _parameter_type(positions, param_types, lambda: infer(first))


def _literal_type(literals: Sequence[ast.Constant]) -> TypeInfo | None:
    kind, declared = literals[0].type, {each.declared for each in paced(literals)}
    if any(each.type is not kind for each in paced(literals)):
        return None
    if kind is Type.UNKNOWN and any(len(each.value) < 20 and _READS_CLOCK.fullmatch(each.value) for each in literals):
        return None
    return TypeInfo(kind, True, declared.pop() if len(declared) == 1 else None)


def _parameter_type(
    positions: list[int], types: Sequence[TypeInfo], infer_first: Callable[[], object]
) -> TypeInfo | None:
    """Return the common type of the parameters. Those that have none get the type that the first one is inferred as."""
    distinct = {types[each] for each in paced(positions)}
    if len(distinct) == 1 and types[positions[0]].type is Type.UNKNOWN:
        assert isinstance(types, list), "inferring a parameter's type needs a list to record it in"
        infer_first()
        for each in paced(positions):
            types[each] = types[positions[0]]
        distinct = {types[positions[0]]}
    kinds = {each.type for each in distinct}
    if len(distinct) > 1 and kinds == {Type.INTEGER} and {each.declared for each in distinct} <= {SMALLINT, INT4, None}:
        return TypeInfo(Type.INTEGER, True)  # Some drivers choose the width of an integer by its value.
    return distinct.pop() if len(distinct) == 1 and Type.UNKNOWN not in kinds else None
