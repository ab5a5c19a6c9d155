"""The keys and values that a change of rows puts and deletes. Rewrites use this too, and it knows no triggers."""

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.executor.writes.store import RowStore
from argosy.sql.planner.stored.host_data import compile_checked_entries, is_outdated
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, entry_encoder


class _Entries(NamedTuple):
    """An index, and the functions that compute its entries from new and from old rows."""

    encoder: IndexEncoder
    of_new: Callable[[Rows], Rows]
    of_old: Callable[[Rows], Rows]
    may_lack_entries: bool  # whether the unique key of an old row can hold another row's entry


class RowEncoder:
    """The encoder of rows and of their entries in `indexes`.

    A new row is complete. An old row starts with the columns at `old_positions`, and those with the primary key.
    An update that `moves_rows` may change that key. If the encoder `has_terms`, a row can have very many entries.
    """

    def __init__(
        self, table: Table, indexes: Sequence[Index], old_positions: Sequence[int] = (), moves_rows: bool = False
    ) -> None:
        self._moves_rows = moves_rows
        self._layout = table.layout
        self.old_keys = table.row_keys
        self.new_keys = table.row_key_encoder(table.primary_key)
        self._can_have_long_keys = any(table.columns[each].type is not Type.INTEGER for each in table.primary_key)
        self._indexes: list[_Entries] = []
        self.has_terms = any(each.term_classes for each in indexes)
        for index in indexes:
            may_lack_entries = index.unique and (index.building or is_outdated(table, index))
            of_new = compile_checked_entries(table, index)
            of_old = compile_checked_entries(table, index, old_positions) if old_positions else of_new
            self._indexes.append(_Entries(entry_encoder(table, index), of_new, of_old, may_lack_entries))

    def write(self, store: RowStore, old_rows: Rows, new_rows: Rows) -> list[bytes]:
        """Replace old rows with new ones, and return the new keys. An insert has no old rows, and a delete no new."""
        keys = self._put_rows(store, old_rows, new_rows) if new_rows else []
        if not new_rows:
            store.delete(self.old_keys(old_rows))
        for encoder, of_new, of_old, may_lack_entries in self._indexes:
            if old_rows and new_rows and encoder.index.term_classes:
                _write_changed_entries(store, encoder, of_old(old_rows), of_new(new_rows))
                continue
            if old_rows:
                _delete_entries(store, encoder, of_old(old_rows), may_lack_entries)
            if new_rows:
                entries = of_new(new_rows)
                can_collide = encoder.can_collide(entries)
                store.put(encoder.keys(entries), encoder.values(entries), are_new=can_collide)
        return keys

    def deferrable_values(self, new_rows: Rows) -> Iterator[tuple[Index, list[bytes]]]:
        """Yield the index of each deferrable UNIQUE constraint, with the encoded values that it has to check."""
        for encoder, of_new, _, _ in self._indexes:
            if encoder.index.deferral:
                yield encoder.index, encoder.unique_values(of_new(new_rows))

    def _put_rows(self, store: RowStore, old_rows: Rows, new_rows: Rows) -> list[bytes]:
        keys = self.new_keys(new_rows)
        values = self._layout.encode_rows(new_rows)
        store.moves_rows |= self._moves_rows
        if self._can_have_long_keys:
            require_short_key(max(keys, key=len))
        is_in_place = bool(old_rows)
        if self._moves_rows and (old_keys := self.old_keys(old_rows)) != keys:
            is_in_place = False
            store.delete(old_keys)
        store.put(keys, values, are_new=not is_in_place)
        return keys


def _write_changed_entries(store: RowStore, encoder: IndexEncoder, old: Rows, new: Rows) -> None:
    kept = set(old).intersection(new)
    added = [each for each in new if each not in kept]
    store.delete(encoder.keys([each for each in old if each not in kept]))
    store.put(encoder.keys(added), encoder.values(added), are_new=False)


def _delete_entries(store: RowStore, encoder: IndexEncoder, entries: Rows, may_lack_entries: bool) -> None:
    keys = encoder.keys(entries)
    store.delete(keys)
    if may_lack_entries:
        for key, value in zip(keys, encoder.values(entries), strict=True):
            store.conditional_deletes.setdefault(key, set()).add(value)


def require_short_key(key: bytes) -> bytes:
    """Return the key of a row. Raises 54000 if it is too long."""
    if len(key) > KEY_BYTES_MAX:
        raise SqlError(
            "54000",
            f"primary key of {len(key)} bytes exceeds the limit of {KEY_BYTES_MAX} bytes",
            hint="use a shorter primary key, and a unique index for the long values",
        )
    return key
