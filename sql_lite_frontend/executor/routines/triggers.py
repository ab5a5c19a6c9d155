"""The choice and the order of the triggers that a statement fires."""

from collections.abc import Collection, Sequence

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row
from argosy.sql.executor.routines.frames import Firing
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Schema, Table


class Triggers:
    """The triggers of one table during one statement.

    They `follow_rows` if one fires after each row, and `use_tables` if one that fires before each row may do so.
    """

    def __init__(self, table: Table, schema: Schema, state: TransactionState) -> None:
        self._table, self._schema, self._state = table, schema, state
        self._firings: dict[tuple[str, bool, bool], list[Firing]] = {}  # by event, `is_before` and `for_each_row`
        self.follow_rows = self.use_tables = False

    def prepare(self, events: Sequence[str], assigned: Collection[int] = ()) -> Coro[None]:
        """Choose the triggers. `assigned` has the ids of the columns that an UPDATE sets."""
        state, code = self._state, self._state.session.code
        assert code is not None, "a session can run triggers"
        enabled = "AR" if state.setting("session_replication_role").lower() == "replica" else "AO"
        for trigger in (each for each in self._table.triggers if each.firing in enabled):
            for event in (each for each in events if each in trigger.events):
                if (
                    event == "UPDATE"
                    and trigger.column_ids
                    and not any(each in assigned for each in trigger.column_ids)
                ):
                    continue
                if state.continues_copy and not state.depth and not trigger.for_each_row:
                    continue
                fire, uses_tables = yield from code.prepare_trigger(self._table, trigger, event, self._schema, state)
                self._firings.setdefault((event, trigger.is_before, trigger.for_each_row), []).append(fire)
                self.follow_rows |= trigger.for_each_row and not trigger.is_before
                self.use_tables |= trigger.for_each_row and trigger.is_before and uses_tables

    def fire_for_statement(self, events: Sequence[str], is_before: bool) -> Coro[None]:
        """Fire the triggers FOR EACH STATEMENT."""
        for event in events:
            for fire in self._firings.get((event, is_before, False), ()):
                yield from fire(None, None)

    def fire_before(self, event: str, old: Row | None, new: Row | None) -> Coro[Row | None]:
        """Fire the BEFORE triggers of a row. Returns the new or the deleted row, or None to skip it."""
        for fire in self._firings.get((event, True, True), ()):
            if (result := (yield from fire(old, new))) is None:
                return None
            new = new and result
        return new or old

    def fire_after(self, event: str, old: Row | None, new: Row | None) -> Coro[None]:
        """Fire the AFTER triggers of a row."""
        for fire in self._firings.get((event, False, True), ()):
            yield from fire(old, new)


def fire_for_statement(table: Table, event: str, is_before: bool, state: TransactionState) -> Coro[None]:
    """Fire the triggers FOR EACH STATEMENT of a command that has no plan of its own."""
    if table.triggers:
        triggers = Triggers(table, (yield from state.current_schema()), state)
        yield from triggers.prepare((event,))
        yield from triggers.fire_for_statement((event,), is_before)
