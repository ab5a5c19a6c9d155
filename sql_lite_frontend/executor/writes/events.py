"""What the writes of a statement leave for its end: actions, checks and AFTER triggers (rule S7).

An event holds values, and no row that a later write could outdate.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain, zip_longest
from typing import NamedTuple

from argosy.node.base.codec import FastStruct, field
from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.identity import is_same_value
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.memory import estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.references.enforcement import is_deferred
from argosy.sql.executor.references.links import TableLinks
from argosy.sql.executor.spill.stored_rows import StoredRows
from argosy.sql.executor.spill.workspace import BATCH_BYTES
from argosy.sql.executor.stored_code import Firing
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.triggers import Triggers
from argosy.sql.storage.catalog import Index, Table
from argosy.sql.storage.index_entries import tuple_getter
from argosy.sql.storage.padding import padded_positions
from argosy.sql.storage.row_encoding import row_layout


class RowLog:
    """Rows of equal width, in parts that go to a temporary file once the transaction has kept too many."""

    def __init__(self, state: TransactionState) -> None:
        self.parts: list[Rows | StoredRows] = []
        self._kept = state.kept_rows
        self._limits = state.transaction.database.limits
        self.latest = Rows()  # the rows that are in no part yet
        self._size = 0

    def add(self, rows: Rows, size: int = 0) -> None:
        """Append rows. `size` gives their bytes, unless they are only keys."""
        self.latest += rows
        self._size += size
        if len(self.latest) >= BATCH_ROWS or self._size >= BATCH_BYTES:
            self.end_part()

    def end_part(self) -> None:
        """Add the latest rows to `parts`."""
        if self.latest:
            self.parts.append(self._kept.add(self.latest, self._size, self._limits))
            self.latest = []
            self._size = 0

    def groups(self) -> Iterator[Rows]:
        """Yield the rows of `parts`, in groups of about as many as the transaction may hold keys in memory."""
        group = Rows()
        for part in self.parts:
            group += part
            if len(group) >= self._limits.keys or part is self.parts[-1]:
                yield group
                group = []


class Removal(NamedTuple):
    """The loss of values in the referenced columns at `positions`, by deletes or else by updates."""

    positions: tuple[int, ...]
    is_delete: bool


class TableEvents:
    """The events of one write to one table.

    1. `gained` holds the values that need a parent, by the name of their foreign key.
    2. `removed` holds the values that children may refer to. After an update, each is followed by its replacement.
    3. `unique` holds the encoded values of deferrable UNIQUE constraints.
    4. `fired` holds, for each call of an AFTER row trigger, its event, its position, the old row and the new row.
    5. `after_statement` holds the triggers FOR EACH STATEMENT whose WHEN held at the end of the write, by event.
    """

    def __init__(self, table: Table, links: TableLinks, triggers: dict[str, Triggers], state: TransactionState) -> None:
        self.table = table
        self.gained = defaultdict[str, RowLog](partial(RowLog, state))
        self.removed = defaultdict[Removal, RowLog](partial(RowLog, state))
        self.unique = defaultdict[Index, RowLog](partial(RowLog, state))
        self.fired = RowLog(state)
        self.after_statement: dict[str, list[Firing]] = {}
        self._is_postgres = state.session.backend is not None
        self._links = links
        self._triggers = triggers

    def add_values(self, old_positions: tuple[int, ...], old_rows: Rows, new_rows: Rows) -> None:
        """Record the values of foreign keys that rows gain and lose. Those outside `old_positions` are unchanged."""
        for link in self._links.to_parents if new_rows else ():
            values = list(map(link.value_of, new_rows))
            if old_rows:
                old_values = _old_values(link.positions, old_positions, old_rows)
                values = [new for old, new in zip(old_values, values, strict=False) if new != old]
            if values := link.values_to_check(values):
                self.gained[link.key.name].add(values)
        for positions in dict.fromkeys(link.parent_positions for link in self._links.to_children) if old_rows else ():
            new_values = map(tuple_getter(positions), new_rows) if new_rows else [()] * len(old_rows)
            pairs = zip(_old_values(positions, old_positions, old_rows), new_values, strict=False)
            changed = [(old, new) for old, new in pairs if old != new or self._changes_form(positions, old, new)]
            if removed := [old + new for old, new in changed if None not in old]:
                self.removed[Removal(positions, is_delete=not new_rows)].add(removed)

    def parents_to_lock(self, state: TransactionState) -> list[bytes]:
        """Return the range keys in other tables that the statement's checks will lock for its latest rows."""
        keys: list[bytes] = []
        for link in self._links.to_parents:
            if link.key.name in self.gained and link.key.parent != self.table.name and not is_deferred(link.key, state):
                keys += link.unlocked_parents(self.gained[link.key.name].latest, state.transaction)
        return keys

    def _changes_form(self, positions: tuple[int, ...], old: Row, new: Row) -> bool:
        """Return whether a change to an equal key, as from 1.0 to 1.00, starts the actions of its foreign keys.

        PostgreSQL compares the stored bytes. In Argosy's dialect, the change counts only if all actions are CASCADE.
        """
        if is_same_value(old, new):
            return False
        columns = [self.table.columns[each] for each in positions]
        layout = row_layout(tuple([each.type for each in columns]), (), padded_positions(columns))
        if layout.encode(old) == layout.encode(new):
            return False
        if self._is_postgres:
            return True
        actions = {each.action(False) for each in self._links.to_children if each.parent_positions == positions}
        return actions - {"no action"} == {"cascade"}

    def add_firings(self, event: str, old_rows: Sequence[Row], new_rows: Sequence[Row]) -> Coro[None]:
        """Record the AFTER triggers whose WHEN holds now, given the visible columns of the rows."""
        absent = (None,) * len(self.table.visible_columns)
        calls = Rows()
        for old, new in zip_longest(old_rows, new_rows):
            for position, firing in enumerate(self._triggers[event].after_row):
                if (yield from firing.applies(old, new)):
                    calls.append((event, position, *(old or absent), *(new or absent)))
        if calls:
            self.fired.add(calls, estimate_batch_bytes(calls))

    def fire_for_rows(self) -> Coro[None]:
        """Run the recorded AFTER row triggers."""
        width = len(self.table.visible_columns)
        for event, position, *values in chain.from_iterable(self.fired.parts):
            old = None if event == "INSERT" else RowValue(values[:width])
            new = None if event == "DELETE" else RowValue(values[width:])
            yield from self._triggers[event].after_row[position].run(old, new)


def _old_values(positions: Sequence[int], old_positions: tuple[int, ...], old_rows: Rows) -> Rows:
    """Return the old values at `positions`, or no values if the write cannot have changed them."""
    if not all(each in old_positions for each in positions):
        return []
    return list(map(tuple_getter([old_positions.index(each) for each in positions]), old_rows))


class EventQueue(FastStruct):
    """The events of one statement and of the actions that it causes.

    `pending` holds those whose actions have not run, and `unchecked` those whose checks have not. `latest` has a key
    for each table id and event whose BEFORE statement triggers have fired. Its value is the newest such write, which
    alone fires the AFTER statement triggers.

    A queue that `is_part` has one batch of a COPY. Its events wait for the end, and it has no statement triggers.
    """

    is_part: bool = False
    pending: deque[TableEvents] = field(default_factory=deque)
    unchecked: list[TableEvents] = field(default_factory=list)
    latest: dict[tuple[int, str], TableEvents | None] = field(default_factory=dict)

    def add(self, events: TableEvents) -> None:
        """Append the events of a write that has ended."""
        for log in (*events.gained.values(), *events.removed.values(), *events.unique.values(), events.fired):
            log.end_part()
        for event in events.after_statement:
            self.latest[events.table.id, event] = events
        if events.gained or events.removed or events.unique or events.fired.parts or events.after_statement:
            self.pending.append(events)
