"""The batches and changes of a table watch, and their decoding from stored rows."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import repeat
from typing import Any, Literal, NamedTuple

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.builtin.text import PaddedText, padded_length, with_padding
from argosy.sql.base.identity import is_same_value
from argosy.sql.expression.nodes import Field
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.row_decoder import compile_decoder
from argosy.txn.watch.buffer import Change

NamedRow = dict[str, Any]


class RowChange(NamedTuple):
    """One committed change of one row.

    `old` and `new` map column names to values. `old` is None for an insert, and `new` for a delete. `transaction` is an
    id that all changes of one transaction share. It is empty for the rows of a snapshot.
    """

    type: Literal["insert", "update", "delete"]
    old: NamedRow | None
    new: NamedRow | None
    transaction: bytes


class TableBatch(NamedTuple):
    """The changes of a table at one commit timestamp, and the names of its `columns` from then on.

    A snapshot or a schema change can affect every row, so it may come in parts. All parts but the last have `more` set.
    A watch that starts with `after=timestamp` continues behind the last part.
    """

    timestamp: int
    changes: tuple[RowChange, ...]
    columns: tuple[str, ...]
    more: bool = False


class RowFormat:
    """The visible columns of a table under one descriptor."""

    def __init__(self, table: Table) -> None:
        self.table = table
        columns = table.visible_columns
        self.columns = tuple(each.name for each in columns)
        fields = [Field(each.name, each.type, True, position=position) for position, each in enumerate(columns)]
        self._decode = compile_decoder(table.layout, fields, None)
        self._lengths = [padded_length(each.declared) for each in columns]
        self._is_plain = not (any(self._lengths) or table.layout.padded) and all(
            each.type.element is None for each in columns
        )

    def decode(self, values: Iterable[bytes]) -> Iterator[NamedRow]:
        """Return the stored rows with the values that `argosy.dbapi` would give."""
        rows: Iterable[Iterable[object]] = self._decode(list(zip(repeat(b""), values)), ())
        if not self._is_plain:
            rows = (map(_as_result, row, self._lengths) for row in rows)
        return map(dict, map(zip, repeat(self.columns), rows))

    def in_key_order(self, writes: Sequence[Change]) -> Sequence[Change]:
        """Return the writes of a batch in the order of the primary key, whatever their buckets are."""
        buckets = self.table.row_buckets
        return writes if buckets is None else sorted(writes, key=lambda each: buckets.logical_key(each.key))

    def real_changes(self, writes: Iterable[Change]) -> list[Change]:
        """Return the writes that change a row. The others are the marks of locks, or store the same values again."""
        changes = [each for each in writes if each.value != each.previous]
        return [each for each in changes if not self._is_same(each)] if self.table.past_layouts else changes

    def _is_same(self, change: Change) -> bool:
        """Return whether a write has only moved a row to a newer layout."""
        if change.value is None or change.previous is None or change.value[0] == change.previous[0]:
            return False
        new, old = self.decode((change.value, change.previous))
        return all(map(is_same_value, new.values(), old.values()))


def _as_result(value: object, length: int) -> object:
    """Pad a CHAR(n) to its `length`, and convert an array to lists."""
    if isinstance(value, PaddedText):
        return with_padding(value)
    if type(value) is Array:
        value = value.to_lists()
    if type(value) is list:
        return [_as_result(each, length) for each in value]
    return value.ljust(length) if length and isinstance(value, str) else value


def decode_changes(changes: Sequence[Change], before: RowFormat, after: RowFormat) -> list[RowChange]:
    """Decode changes that each have a value, a previous value, or both."""
    olds = before.decode([each[2] for each in changes if each[2] is not None])
    news = after.decode([each[1] for each in changes if each[1] is not None])
    new_change = tuple.__new__  # The constructor of a NamedTuple is a Python function, and costs twice as much.
    return [
        new_change(RowChange, ("insert", None, next(news), transaction))
        if previous is None
        else new_change(RowChange, ("delete", next(olds), None, transaction))
        if value is None
        else new_change(RowChange, ("update", next(olds), next(news), transaction))
        for _, value, previous, transaction in changes
    ]
