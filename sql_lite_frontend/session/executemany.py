"""Parameter rows for `executemany`, validated column by column and split where a column's type changes."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, groupby, islice
from math import isfinite
from operator import is_not
from typing import Any

from argosy.sql.base.datatypes.parameters import check_parameter
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.expression.compiler import ParamRows
from argosy.sql.parser.parameters import Parameters, ParameterSpec
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX

LOAD_BATCH_ROWS = 2_000
PYTHON_TYPES = {kind: each for each, kind in SQL_TYPES.items()}


@dataclass(frozen=True, slots=True)
class ParameterBatch:
    """Consecutive parameter rows that have the same types and can therefore share one plan."""

    param_types: tuple[TypeInfo, ...]
    param_rows: ParamRows


def batch_parameters(param_spec: ParameterSpec, rows: Iterable[Parameters]) -> list[ParameterBatch]:
    """Validate the rows and split them, in order, into as few batches as possible. Raises SqlError."""
    param_rows = [tuple(param_spec.to_positional(row)) for row in islice(rows, TRANSACTION_KEYS_MAX + 1)]
    if len(param_rows) > TRANSACTION_KEYS_MAX:
        raise SqlError(
            "54000",
            f"executemany accepts at most {TRANSACTION_KEYS_MAX} parameter rows",
            hint="split the rows across several calls",
        )
    columns = list(zip(*param_rows, strict=True))
    python_types = [set(map(type, column)) for column in columns]
    checked = list(map(_check_column, columns, python_types))
    if any(map(is_not, checked, columns)):  # Usually no column needs conversion.
        param_rows = list(zip(*checked, strict=True))
        python_types = [set(map(type, column)) for column in checked]
    mixed = [position for position, seen_types in enumerate(python_types) if len(seen_types - {type(None)}) > 1]
    if not mixed:
        return [ParameterBatch(tuple(map(_type_info, python_types)), param_rows)] if param_rows else []
    return list(_split_by_type(param_rows, python_types, mixed))


def batch_load_parameters(param_spec: ParameterSpec, rows: Iterable[Parameters]) -> list[ParameterBatch]:
    """Validate any number of rows, and split them into batches between which unpublished storage can spill."""
    remaining = iter(rows)
    return list(chain.from_iterable(iter(lambda: batch_parameters(param_spec, islice(remaining, LOAD_BATCH_ROWS)), [])))


def _split_by_type(
    param_rows: ParamRows, python_types: Sequence[set[type]], mixed: Sequence[int]
) -> Iterator[ParameterBatch]:
    """Yield batches in which each of the `mixed` columns has a single type."""
    param_types = [_type_info(seen_types) for seen_types in python_types]
    for types, run in groupby(param_rows, lambda params: [type(params[position]) for position in mixed]):
        for position, kind in zip(mixed, types, strict=True):
            param_types[position] = _type_info({kind})
        yield ParameterBatch(tuple(param_types), list(run))


def _type_info(seen_types: set[type]) -> TypeInfo:
    """Return the type of a column, given the Python types in it. At most one of them may be other than NoneType."""
    types = [SQL_TYPES[each] for each in seen_types if each is not type(None)]
    return TypeInfo(types[0] if types else Type.NULL, len(types) < len(seen_types))


def _check_column(column: tuple[Any, ...], seen_types: set[type]) -> tuple[Any, ...]:
    """Apply `check_parameter` to a column, with a fast path that validates the common types in bulk."""
    python_types = seen_types - {type(None), bool}
    values = column if len(seen_types) == 1 else [each for each in column if each is not None]
    if python_types == {int}:
        valid = min(values) >= INTEGER_MIN and max(values) <= INTEGER_MAX
    elif python_types == {float}:
        valid = all(map(isfinite, values))
    elif python_types == {str}:
        valid = all(map(str.isascii, values))
    elif python_types == {PYTHON_TYPES[Type.TIMESTAMP]}:
        valid = not any(each.tzinfo for each in values)
    else:
        valid = python_types <= {PYTHON_TYPES[Type.DATE]}
    return column if valid else tuple(map(check_parameter, column))
