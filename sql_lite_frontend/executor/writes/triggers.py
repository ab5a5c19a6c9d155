"""The choice and the order of the triggers that a write fires."""

from collections.abc import Collection
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row
from argosy.sql.executor.stored_code import Firing
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import Table


class Triggers(NamedTuple):
    """The triggers of a table for one event, such as UPDATE, in the order in which they fire."""

    before_statement: list[Firing]
    before_row: list[Firing]
    after_row: list[Firing]
    after_statement: list[Firing]


NO_TRIGGERS = Triggers([], [], [], [])


def choose_triggers(
    table: Table, event: str, state: TransactionState, assigned: Collection[int] = ()
) -> Coro[Triggers]:
    """Return the enabled triggers for an event. `assigned` has the ids of the columns that an UPDATE sets."""
    assert state.session.code is not None, "a session can run triggers"
    schema = yield from state.current_schema()
    enabled = "AR" if state.setting("session_replication_role").lower() == "replica" else "AO"
    chosen = Triggers([], [], [], [])
    for trigger in table.triggers:
        is_for_other_columns = event == "UPDATE" and trigger.column_ids and set(assigned).isdisjoint(trigger.column_ids)
        if trigger.firing in enabled and event in trigger.events and not is_for_other_columns:
            if trigger.for_each_row:
                firings = chosen.before_row if trigger.is_before else chosen.after_row
            else:
                firings = chosen.before_statement if trigger.is_before else chosen.after_statement
            firings.append((yield from state.session.code.prepare_trigger(table, trigger, event, schema, state)))
    return chosen


def fire_for_statement(firings: list[Firing]) -> Coro[None]:
    """Fire triggers FOR EACH STATEMENT."""
    for each in firings:
        if (yield from each.applies(None, None)):
            yield from each.run(None, None)


def fire_before_row(firings: list[Firing], old: Row | None, new: Row | None) -> Coro[Row | None]:
    """Fire the BEFORE triggers of a row. Returns the new or the deleted row, or None to skip it."""
    for each in firings:
        if (yield from each.applies(old, new)):
            if (result := (yield from each.run(old, new))) is None:
                return None
            new = None if new is None else result
    return old if new is None else new
