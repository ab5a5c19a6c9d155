"""The operators and functions that a program may use. A function's entry allows that with `pushdown`.

Each is deterministic. Its time is constant, or linear in the size of its inputs, and it makes no value much larger than
they are. LIKE also depends on its pattern, whose length is limited. Regular expressions, JSON and the functions that
build text are left out, because a small input can make them slow or large.
"""

import operator
from collections.abc import Callable, Iterator, Sequence

from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_TYPES, TEMPORAL_TYPES, Type
from argosy.sql.base.values import ilike, like
from argosy.sql.expression.compiler import COMPARISON_OPS
from argosy.sql.expression.formulas import NAME_PREFIX, build_formula
from argosy.sql.expression.nodes import Expression, Operation
from argosy.sql.functions import exact
from argosy.sql.functions.arithmetic import ARITHMETIC
from argosy.sql.functions.builtin import OVERLOADS
lazy from argosy.sql.functions.pg_library.arithmetic import PROGRAM_OPERATORS
lazy from argosy.sql.functions.pg_library.fields import truncate, truncate_at_offset

MEMBER = "member"  # IN, whose operands are a list and a value
TRUNCATION = "pg date_trunc"  # PostgreSQL's `date_trunc`
LIKE_FUNCTIONS = {"like": like, "ilike": ilike}
_CAST_FAMILIES = ((*NUMBER_TYPES, Type.BOOLEAN), TEMPORAL_TYPES)
_BOOLEANS = frozenset((Type.BOOLEAN, Type.NULL))


def build_operation(name: str, operands: tuple[Expression, ...], result: Type) -> Operation | None:
    """Return the operation with this name, operands and result type, or None if a program may not use it."""
    types = tuple(each.type for each in operands)
    any_nullable = any(each.nullable for each in operands)
    if name in ("case", "coalesce"):
        return _choice(name, operands, result)
    if name.startswith(NAME_PREFIX):
        formula = build_formula(name.removeprefix(NAME_PREFIX), operands)
        return formula if formula is not None and formula.type is result else None
    if result is Type.BOOLEAN and _is_predicate(name, types):
        never_null = name in ("is_null", "is_true", "is_false", "distinct_from")
        return Operation(name, operands, result, any_nullable and not never_null)
    function = next((each for kind, each in _functions(name, types) if kind is result), None)
    return None if function is None else Operation(name, operands, result, any_nullable, function)


def program_name(operation: Operation) -> str:
    """Return the name of an operation in a program. PostgreSQL's arithmetic has its type there too, as in `int4:+`."""
    return str(getattr(operation.function, "program_name", operation.name))


def _postgres_arithmetic(name: str, types: tuple[Type, ...]) -> Iterator[tuple[Type, Callable[..., Value]]]:
    if name in PROGRAM_OPERATORS and types == (PROGRAM_OPERATORS[name][0],) * 2:
        yield PROGRAM_OPERATORS[name]


def _postgres_truncation(types: tuple[Type, ...]) -> Iterator[tuple[Type, Callable[..., Value]]]:
    if types == (Type.TEXT, Type.TIMESTAMP):
        yield Type.TIMESTAMP, truncate
    elif types == (Type.INTEGER, Type.TEXT, Type.TIMESTAMPTZ):
        yield Type.TIMESTAMPTZ, truncate_at_offset


def _is_predicate(name: str, types: Sequence[Type]) -> bool:
    """Return whether the expression compiler implements `name` for operands of these types."""
    if name in ("and", "or"):
        return len(types) >= 1 and _BOOLEANS.issuperset(types)
    if name in ("not", "is_true", "is_false"):
        return len(types) == 1 and types[0] in _BOOLEANS
    if name in COMPARISON_OPS or name == "distinct_from":
        return len(types) == 2 and _are_comparable(*types)
    return name == "is_null" and len(types) == 1


def _are_comparable(left: Type, right: Type) -> bool:
    return left is right or Type.NULL in (left, right) or (left in NUMBER_TYPES and right in NUMBER_TYPES)


def _choice(name: str, operands: tuple[Expression, ...], result: Type) -> Operation | None:
    if name == "coalesce":
        conditions, values, nullable = operands[:0], operands, all(each.nullable for each in operands)
    elif len(operands) >= 3 and len(operands) % 2:
        conditions, values = operands[:-1:2], (*operands[1::2], operands[-1])
        nullable = any(each.nullable for each in values)
    else:
        return None
    is_valid = all(each.type in _BOOLEANS for each in conditions) and all(
        each.type in (result, Type.NULL) for each in values
    )
    return Operation(name, operands, result, nullable) if values and is_valid else None


def _functions(name: str, types: tuple[Type, ...]) -> Iterator[tuple[Type, Callable[..., Value]]]:
    """Yield the result type and implementation of each strict function `name` that takes operands of these types."""
    if name in ARITHMETIC and len(types) == 2 and set(types) <= set(NUMBER_TYPES):
        widest = max(types, key=NUMBER_TYPES.index)
        yield widest, exact.ARITHMETIC[name] if widest is Type.EXACT_REAL else ARITHMETIC[name][widest]
    elif name == TRUNCATION:
        yield from _postgres_truncation(types)
    elif ":" in name:
        yield from _postgres_arithmetic(name, types)
    elif name in OVERLOADS:
        for each in OVERLOADS[name]:
            if each.function.pushdown and each.argument_types == types:
                yield each.return_type, each.function.compute
    elif name in LIKE_FUNCTIONS and types in ((Type.TEXT,) * 2, (Type.TEXT,) * 3):
        yield Type.BOOLEAN, LIKE_FUNCTIONS[name]
    elif name in ("least", "greatest") and len(types) >= 2 and len(set(types)) == 1:
        yield types[0], min if name == "least" else max
    elif name == MEMBER and len(types) == 2 and _are_comparable(*types):
        yield Type.BOOLEAN, operator.contains
    elif len(types) == 1:
        yield from _casts(name, types[0])


def _casts(name: str, source: Type) -> Iterator[tuple[Type, Callable[..., Value]]]:
    """Yield the casts among numbers, and among dates and timestamps."""
    for target in next((family for family in _CAST_FAMILIES if source in family), ()):
        if name != f"to_{target}" or target is source:
            continue
        if source is Type.EXACT_REAL:
            yield target, exact.CASTS[target]
        else:
            yield target, exact.from_number if target is Type.EXACT_REAL else CASTS[target]
