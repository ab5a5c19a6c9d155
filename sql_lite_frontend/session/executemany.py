"""Parameter rows for `executemany`, validated column by column and split where a column's type changes."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, groupby, islice
from math import isfinite
from operator import is_not
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.node.base.decimals import call_in_own_context
from argosy.node.base.records import Record
from argosy.sql.base.datatypes.parameters import check_parameter
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.memory import estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.executor.spill.spool import Block, SpillFile
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.expression.compiler import ParamRows
from argosy.sql.parser.parameters import Parameters, ParameterSpec
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX

LOAD_BATCH_ROWS = 2_000
FIRST_BLOCK_ROWS = 16
BLOCK_BYTES = 1 << 20
KEPT_BYTES_MAX = 32 << 20  # Further parameters wait in a temporary file.
PYTHON_TYPES = {kind: each for each, kind in SQL_TYPES.items()}
# It consumes the rows of an `executemany`, and returns the statement's coroutine. It does not use the session's state
# or caches, so other threads may run statements meanwhile.
RowReader = Callable[[Iterable[Parameters]], Coro[int]]


class ParameterBatch(Record):
    """Consecutive parameter rows that have the same types and can therefore share one plan."""

    param_types: tuple[TypeInfo, ...]
    param_rows: ParamRows


class StoredRows:
    """The rows of an iterator in bounded memory. A statement that is retried reads them again.

    The constructor consumes the iterator, and passes each block of rows through `convert`. It raises SqlError.
    """

    def __init__(self, rows: Iterator[Row], convert: Callable[[Rows], Rows], workspace: Workspace) -> None:
        self.kept: Rows = []
        self.spilled: list[Block] = []
        self._file = SpillFile(workspace)
        count = FIRST_BLOCK_ROWS
        total_bytes = 0
        while block := call_in_own_context(convert, list(islice(rows, count))):
            block_bytes = estimate_batch_bytes(block)
            total_bytes += block_bytes
            if total_bytes <= KEPT_BYTES_MAX:
                self.kept += block
            else:
                self.spilled.append(self._file.write(block))
            count = min(LOAD_BATCH_ROWS, BLOCK_BYTES * len(block) // block_bytes + 1)

    def blocks(self, kept_rows: int) -> Iterator[Rows]:
        """Yield all rows in order. Those in memory come in blocks of `kept_rows`."""
        for start in range(0, len(self.kept), kept_rows):
            yield self.kept[start : start + kept_rows]
        yield from map(self._file.read, self.spilled)


class _SpilledBatches(Record):
    """Batches that are decoded again for each iteration."""

    rows: StoredRows

    def __iter__(self) -> Iterator[ParameterBatch]:
        for block in self.rows.blocks(LOAD_BATCH_ROWS):
            yield from _batches(_checked(block))  # The file does not keep the class of a timestamp with a zone.


def read_parameters(
    param_spec: ParameterSpec, rows: Iterable[Parameters], workspace: Workspace, is_load: bool
) -> Iterable[ParameterBatch]:
    """Validate any number of rows, and split them into batches in order. Raises SqlError.

    A load gets small batches, between which its unpublished storage can spill.
    """
    stored = StoredRows(map(tuple, map(param_spec.to_positional, rows)), _checked, workspace)
    if stored.spilled:
        return _SpilledBatches(stored)
    blocks = stored.blocks(LOAD_BATCH_ROWS if is_load else TRANSACTION_KEYS_MAX)
    return list(chain.from_iterable(map(_batches, blocks)))


def _checked(param_rows: Rows) -> Rows:
    columns = list(zip(*param_rows, strict=True))
    checked = [_check_column(column, set(map(type, column))) for column in columns]
    return list(zip(*checked, strict=True)) if any(map(is_not, checked, columns)) else param_rows


def _batches(param_rows: Rows) -> list[ParameterBatch]:
    """Split valid rows, in order, into as few batches as possible."""
    python_types = [set(map(type, column)) for column in zip(*param_rows, strict=True)]
    mixed = [position for position, seen_types in enumerate(python_types) if len(seen_types - {type(None)}) > 1]
    if not mixed:
        return [ParameterBatch(tuple(map(_type_info, python_types)), param_rows)]
    return list(_split_by_type(param_rows, python_types, mixed))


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
