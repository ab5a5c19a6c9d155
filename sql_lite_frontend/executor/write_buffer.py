"""What one statement will change in one table: gathered row by row, checked, and handed on as a whole.

What must be there once is looked at as it will be after the statement, so an UPDATE may exchange two rows' keys. Owns
that there is one row for each primary key and for each key of a unique index, and that every index has its entries.
Does not own their bytes (sql_lite_frontend/storage/index_entries.py) nor CHECK (sql_lite_frontend/planner/check_constraints.py).
Read next: sql_lite_frontend/executor/write.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.expression.compiler import Rows
from argosy.sql.planner import plan
from argosy.sql.planner.check_constraints import compile_checks
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import IndexEncoder, format_stored_key, is_key_too_long, tuple_getter
from argosy.sql.storage.key_encoding import encode_tuple
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX


def get_values(transaction: KvTransaction, keys: Sequence[bytes]) -> Coro[list[bytes | None]]:
    """What stands at these keys."""
    if len(keys) == 1:
        return [(yield from transaction.get(keys[0]))]
    return (yield from transaction.get_many(keys))


class WriteBuffer:
    """What one statement will change in one table.

    1. `puts` and `deletes` may hold the same key: then it is put. Both may so be filled row by row, in any order.
    2. `fresh`: keys that are put and must not be there yet, but for a key that is deleted too; with the index that
       demands it. `free`: those of which it is known that they are not there.
    3. `own`: keys of a unique index that is building, where another row's entry may stand, as a value may be there
       twice. They are deleted only if one of these entries stands there (sql_lite_frontend/statements/index.py).
    """

    def __init__(self, table: Table) -> None:
        self.puts: dict[bytes, bytes] = {}
        self.deletes: dict[bytes, bytes | None] = {}
        self.must_be_absent: dict[bytes, Index] = {}
        self.known_absent: set[bytes] = set()
        self.conditional_deletes: dict[bytes, set[bytes]] = {}
        self._table = table

    def put(self, key: bytes, value: bytes, index: Index, must_be_absent: bool) -> None:
        """Raises 23505 where the statement puts two rows into one place."""
        if key in self.puts:
            raise self._duplicate_key_error(index, value)
        if must_be_absent:
            self.must_be_absent[key] = index
        if len(value) > VALUE_BYTES_MAX:
            raise SqlError("54000", f"a row has at most {VALUE_BYTES_MAX} bytes; this has {len(value)}")
        self.puts[key] = value
        if len(self.puts) > TRANSACTION_KEYS_MAX:
            raise _too_many_writes_error()

    def delete(self, key: bytes) -> None:
        """The key goes, unless it is put, too."""
        self.deletes[key] = None
        if len(self.deletes) > TRANSACTION_KEYS_MAX:
            raise _too_many_writes_error()

    def flush(self, transaction: KvTransaction) -> Coro[None]:
        """All changes to the transaction. Raises 23505."""
        if self.conditional_deletes:
            yield from self._resolve_conditional_deletes(transaction)
        keys_to_check = [key for key in self.must_be_absent if key not in self.deletes and key not in self.known_absent]
        values = yield from get_values(transaction, keys_to_check)
        for key, value in zip(keys_to_check, values, strict=True):
            if value is not None:
                raise self._duplicate_key_error(self.must_be_absent[key], self.puts[key])
        transaction.write_many(self.deletes | self.puts)

    def _resolve_conditional_deletes(self, transaction: KvTransaction) -> Coro[None]:
        """Other rows' entries are not deleted."""
        existing = yield from get_values(transaction, list(self.conditional_deletes))
        for (key, own), value in zip(self.conditional_deletes.items(), existing, strict=True):
            if value not in own:
                del self.deletes[key]

    def _duplicate_key_error(self, index: Index, value: bytes) -> SqlError:
        """The key is taken at which this row or entry should stand."""
        reason = "" if index.is_primary else f": index {index.name} is UNIQUE"
        return SqlError(
            "23505", f"table {self._table.name} has a row with {format_stored_key(self._table, index, value)}{reason}"
        )


def _too_many_writes_error() -> SqlError:
    message = f"a transaction writes at most {TRANSACTION_KEYS_MAX} rows and entries of indexes"
    return SqlError("54000", message, hint="write in parts")


class RowWriter:
    """Puts rows of a table and their entries of some indexes into what is pending, and takes them away.

    `old`: of rows that change or go, the places of the columns that are known of them as they are.
    """

    def __init__(
        self,
        change: plan.Insert | plan.Update | plan.Delete | plan.OnConflictUpdate,
        table: Table,
    ) -> None:
        old = () if isinstance(change, plan.Insert) else change.old_positions
        self._old_width = len(old)
        self.check = compile_checks(table, None if isinstance(change, plan.Delete) else change.checks)
        self._primary = table.primary_index
        self._key_width = len(table.primary_key)
        self._key_values = tuple_getter(table.primary_key)
        self._layout = table.layout
        self._prefix = table.prefix
        self._indexes = [
            (
                IndexEncoder(table, each),
                tuple_getter(each.entry_columns),
                tuple_getter([old.index(position) for position in each.entry_columns]) if old else None,
            )
            for each in change.indexes
        ]

    def insert(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Whole rows come, which are checked already; these rows."""
        for row in rows:
            buffer.put(self.key(self._key_values(row)), self._layout.encode(row), self._primary, must_be_absent=True)
        self._add_index_entries(buffer, rows)
        return rows

    def update(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Of each row the columns as they were that matter, the primary key first, and then the row as it will be.

        The rows as they will be.
        """
        new_rows = [each[self._old_width :] for each in rows]
        self.check(new_rows)
        for each, row in zip(rows, new_rows, strict=True):
            old, new = each[: self._key_width], self._key_values(row)
            if new != old:
                buffer.delete(self.key(old))
            buffer.put(self.key(new), self._layout.encode(row), self._primary, must_be_absent=new != old)
        self._delete_index_entries(buffer, rows)
        self._add_index_entries(buffer, new_rows)
        return new_rows

    def delete(self, buffer: WriteBuffer, rows: Rows) -> Rows:
        """Rows go, of which the columns in the places `old` are given; these rows."""
        for row in rows:
            buffer.delete(self.key(row[: self._key_width]))
        self._delete_index_entries(buffer, rows)
        return rows

    def _add_index_entries(self, buffer: WriteBuffer, rows: Rows) -> None:
        """The entries of these rows come."""
        for encoder, new, _ in self._indexes:
            index = encoder.index
            for row in rows:
                values = new(row)
                buffer.put(encoder.key(values), encoder.value(values), index, must_be_absent=index.unique)

    def _delete_index_entries(self, buffer: WriteBuffer, rows: Rows) -> None:
        """The entries of what these rows were go."""
        for encoder, _, old in self._indexes:
            assert old is not None, "what changes rows knows what they were"
            shared = encoder.index.unique and encoder.index.building
            for row in rows:
                values = old(row)
                key = encoder.key(values)
                buffer.delete(key)
                if shared:
                    buffer.conditional_deletes.setdefault(key, set()).add(encoder.value(values))

    def key(self, values: Sequence[Any]) -> bytes:
        """Where the row with this primary key stands. Raises 54000."""
        key = self._prefix + encode_tuple(values)
        if is_key_too_long(key):
            raise SqlError("54000", f"a primary key has at most {KEY_BYTES_MAX} bytes", hint="zero bytes count twice")
        return key
