"""Generation of the values that the rows of an INSERT leave NULL, for one batch at a time."""

from collections.abc import Container
from itertools import filterfalse, groupby
from operator import itemgetter

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.keys import decode_integer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.privileges import check_default
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.planner.plan import GeneratedValue
from argosy.sql.storage.catalog import Schema, Sequence, Table
from argosy.sql.storage.counters import Counter, row_counter, sequence_counter
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.sequences.model import Position

# In a batch that alternates more often between given and omitted keys, all generated keys follow the highest given one.
RUNS_MAX = 16


def require_sequence(name: str, schema: Schema, transaction: KvTransaction) -> Coro[Sequence]:
    """Return the sequence called `name`. Raises 42P01."""
    sequence = yield from schema.sequence(transaction, name)
    if sequence is None:
        raise SqlError("42P01", f"sequence {name[:80]} does not exist")
    return sequence


def last_key(table: Table, transaction: SqlTransaction) -> Coro[int]:
    """Return the highest integer key of a table, or 0. It is not added to the read set, so inserts do not conflict."""
    buckets = table.row_buckets
    if buckets is None:
        key = yield from transaction.peek_last_key(table.prefix, prefix_end(table.prefix))
    else:
        page = ScanPage([], prefix_end(table.prefix))
        while not page.rows and page.resume_key is not None:
            spans = [(table.prefix, page.resume_key)]
            page = (yield from buckets.scan_pages(transaction.peek_pages, spans, limit=1, reverse=True))[0]
        key = page.rows[0][0] if page.rows else None
    return 0 if key is None else decode_integer(key[len(table.prefix) :])


def retire_keys(table: Table, schema: Schema, state: TransactionState) -> Coro[None]:
    """Move an AUTOINCREMENT sequence past the table's keys before some are removed, so that none is used again."""
    sequence = yield from require_sequence(table.columns[table.primary_key[0]].sequence, schema, state.transaction)
    counter, counters = sequence_counter(sequence), state.session.counters
    highest = yield from last_key(table, state.transaction)
    position = yield from counters.position(counter)
    if counter.maximum > highest >= position.value + position.used:
        counters.put_back(counter, (yield from state.take_values(counter, 1, highest)))


class KeyGenerator:
    """The generator for one column during one statement."""

    def __init__(self, table: Table, generated: GeneratedValue, schema: Schema, state: TransactionState) -> None:
        self._table = table
        self._generated = generated
        self.is_row_key = generated.is_row_key
        self._sequence_changes = state.statement.sequence_changes
        self._altered: Sequence | None = None  # the sequence after those changes, if the statement's code made any
        self._schema = schema
        self._state = state
        self._highest_given = 0
        self._highest_stored: int | None = None

    def fill(self, rows: Rows, written: Container[bytes]) -> Coro[Rows]:
        """Return the rows with a value for each NULL. `written` holds the keys of the statement's earlier rows."""
        position = self._generated.position
        cells = list(map(itemgetter(position), rows))
        if None not in cells:
            self._highest_given = max(self._highest_given, max(cells, default=0))
            return rows
        if self.is_row_key and self._table.has_hidden_key and not self._state.transaction.loading:
            cells = [*(yield from self._hidden_keys(len(cells), written))]
        elif self.is_row_key:
            cells = yield from self._fill_keys(cells, written)
        else:
            values = iter((yield from self._next_values(cells.count(None))))
            cells = [next(values) if each is None else each for each in cells]
        return [(*row[:position], cell, *row[position + 1 :]) for row, cell in zip(rows, cells, strict=True)]

    def draw_ahead(self, rows: Rows) -> Coro[None]:
        """Draw at once the values of rows that will be filled one by one. The statement puts back any that remain."""
        if count := list(map(itemgetter(self._generated.position), rows)).count(None):
            counter = yield from self._counter()
            drawn_ahead = self._state.statement.drawn_ahead
            if not drawn_ahead.get(counter):
                drawn_ahead[counter] = yield from self._state.take_values(counter, count)

    def _counter(self) -> Coro[Counter]:
        if not self._generated.sequence:
            return row_counter(self._table, self._state.transaction.start_ts)
        return sequence_counter((yield from self._sequence()))

    def _sequence(self) -> Coro[Sequence]:
        name = self._generated.sequence
        if self._sequence_changes != self._state.statement.sequence_changes:
            self._sequence_changes = self._state.statement.sequence_changes
            self._altered = yield from Schema(caching=False).sequence(self._state.transaction, name)
        sequence = self._altered or (yield from require_sequence(name, self._schema, self._state.transaction))
        if self._schema.access is not None:
            check_default(self._table.columns[self._generated.position], sequence, self._schema.access)
        return sequence

    def _next_values(self, count: int) -> Coro[list[int]]:
        """Draw from the column's sequence, whatever the table holds."""
        session = self._state.session
        sequence = yield from self._sequence()
        values: list[int] = []
        while len(values) < count:
            values += yield from self._state.take_values(sequence_counter(sequence), count - len(values))
        session.note_drawn(sequence.id, values[-1], self._generated.sets_lastval)
        return values

    def _hidden_keys(self, count: int, written: Container[bytes]) -> Coro[list[int]]:
        """Return hidden row ids. Only a rewrite of the table stores ids that its counter did not give.

        Once this engine's values are above the last stored id, they stay clear of those, and no scan is needed.
        """
        transaction, counters, prefix = self._state.transaction, self._state.session.counters, self._table.prefix
        counter_key = self._table.counter_key
        if counters.is_past_stored(counter_key):
            return (yield from self._free_keys(count, 0, set(), written))
        if self._highest_stored is None:
            self._highest_stored = yield from last_key(self._table, transaction)
        keys = yield from self._free_keys(count, self._highest_stored, set(), written)
        # The transaction's own deletes could hide the last id, and be rolled back.
        own_write = transaction.first_write(
            transaction.range_bound(prefix), transaction.range_bound(prefix_end(prefix))
        )
        if keys[-1] > self._highest_stored and own_write is None:
            counters.note_past_stored(counter_key)
        return keys

    def _fill_keys(self, cells: list[int | None], written: Container[bytes]) -> Coro[list[int | None]]:
        """Give each omitted key a value above the keys before it, as SQLite does."""
        if self._highest_stored is None:
            self._highest_stored = yield from last_key(self._table, self._state.transaction)
        given = {each for each in cells if each is not None}
        runs = [list(run) for _, run in groupby(cells, type)]
        runs = runs if len(runs) <= RUNS_MAX else [cells]
        filled: list[int | None] = []
        for run in runs:
            self._highest_given = max([self._highest_given, *filter(None, run)])
            floor = max(self._highest_given, self._highest_stored)
            keys = iter((yield from self._free_keys(run.count(None), floor, given, written)))
            filled += [next(keys) if each is None else each for each in run]
        return filled

    def _free_keys(self, count: int, floor: int, given: set[int], written: Container[bytes]) -> Coro[list[int]]:
        """Return `count` keys that no row has. Only a key below `floor` can be in use."""
        counter = yield from self._counter()
        keys: list[int] = []
        while len(keys) < count:
            values = yield from self._take(counter, count - len(keys), floor)
            taken = given if min(values) > floor else given | (yield from self._in_use(values, floor, written))
            keys += filterfalse(taken.__contains__, values)
        return keys

    def _in_use(self, values: range, floor: int, written: Container[bytes]) -> Coro[set[int]]:
        suspects = {each: self._table.row_key((each,)) for each in values if each <= floor}
        stored = yield from self._state.transaction.get_many(suspects.values())
        return {each for (each, key), row in zip(suspects.items(), stored, strict=True) if row or key in written}

    def _take(self, counter: Counter, count: int, floor: int) -> Coro[range]:
        state = self._state
        if not (counter.sequence or counter.schema_ts or state.session.counters.has_reserved(counter)):
            yield from state.transaction.ensure_start_ts()  # A reservation must know that the table still exists.
            counter = row_counter(self._table, state.transaction.start_ts)
        if self._generated.sequence or self._table.storage_id not in state.pending.new_storage:
            return (yield from state.take_values(counter, count, floor))
        # No one else can see the table yet, and a rollback frees its storage id, so count inside the transaction.
        values = counter.values_after(counter.decode((yield from state.transaction.get(counter.key))), count, floor)
        state.transaction.put(counter.key, Position(0, values[-1], True).encode())
        return values
