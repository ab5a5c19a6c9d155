"""The processing of a statement's events, once it has written its own rows (rules S7 and S8)."""

from collections.abc import Iterator

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.locks import reading_after_locks
from argosy.sql.executor.references.enforcement import Check, check_or_defer, refuse_children
from argosy.sql.executor.references.links import Link, TableLinks, table_links
from argosy.sql.executor.references.uniqueness import check_written
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.actions import ChildFinder, run_action
from argosy.sql.executor.writes.command import Command
from argosy.sql.executor.writes.events import Removal, RowLog, TableEvents
from argosy.sql.executor.writes.triggers import choose_triggers, fire_for_statement
from argosy.sql.storage.catalog import Table

ACTIONS_MAX = 1_000_000  # Only actions that undo each other in a cycle can need more.


class EventRunner:
    """The runner of the events in a command's queue."""

    def __init__(self, command: Command) -> None:
        self._command = command
        self._state = command.state
        self._queue = command.queue
        self._finders: dict[Link, ChildFinder] = {}
        self._action_count = 0
        self._unchecked_tables: dict[int, Table] = {}

    def run(self, is_last: bool = True) -> Coro[None]:
        """Run the events, and those that they cause. Foreign keys are checked only in the run that `is_last`."""
        queue = self._queue
        while queue.pending:
            events = queue.pending.popleft()
            for index, log in events.unique.items():
                for part in log.parts:
                    yield from check_written(events.table, index, part, self._state)
            if events.removed:
                yield from self._run_actions(events)
            if events.gained or events.removed:
                queue.unchecked.append(events)
                self._unchecked_tables[events.table.id] = events.table
            if events.fired.parts or events.after_statement:
                if is_last and not any(each.removed for each in queue.pending):
                    yield from self._check()
                yield from self._fire(events)
        if is_last:
            yield from self._check()

    def _protect(self, *tables: Table) -> None:
        """Keep code from changing the definitions of these tables, and of those that have events in the queue."""
        waiting = {each.table.id: each.table for each in self._queue.pending} | self._unchecked_tables
        self._command.tables = (*self._command.prepared.tables, *tables, *waiting.values())

    def _fire(self, events: TableEvents) -> Coro[None]:
        self._protect(events.table)
        yield from events.fire_for_rows()
        for event, firings in events.after_statement.items():
            for firing in firings if self._queue.latest[events.table.id, event] is events else ():
                yield from firing.run(None, None)

    def _run_actions(self, events: TableEvents) -> Coro[None]:
        """Apply the action of each foreign key that refers to the table. Raises 23503 for RESTRICT."""
        state = self._state
        schema = yield from state.current_schema()
        removals = list(_removals(events, (yield from table_links(events.table, schema, state.transaction))))
        if state.session.backend is not None:  # PostgreSQL goes by age, and Argosy's dialect by the child's name.
            removals.sort(key=lambda each: each[0].child.id)
        for link, _, _ in removals:  # This precedes all code, which may move on to a newer schema.
            state.catalog.open(link.child)
        self._protect(events.table, *(link.child for link, _, _ in removals))
        for link, is_delete, log in removals:
            if state.is_read_committed:  # If the parent's lock is lost, a child can appear before the commit.
                state.rechecks += [Check(link, part, from_parent=True) for part in log.parts]
            if self._restricts(link, is_delete):
                for group in log.groups():
                    values = [each[: len(link.positions)] for each in group]
                    is_part = len(group) < sum(map(len, log.parts))
                    yield from refuse_children(link, values, state, from_parent=True, is_part=is_part)
            elif link.action(is_delete) not in ("no action", "restrict"):
                self._action_count += 1
                if self._action_count > ACTIONS_MAX:
                    raise SqlError("54001", "the actions of foreign keys cause each other without end")
                with reading_after_locks(state.transaction):
                    yield from run_action(self._finder(link), is_delete, log, self._queue, schema, state)

    def _restricts(self, link: Link, is_delete: bool) -> bool:
        return link.action(is_delete) == "restrict" and self._state.setting("defer_foreign_keys") == "off"

    def _finder(self, link: Link) -> ChildFinder:
        put_count = self._state.catalog.open(link.child).put_count
        if link not in self._finders or self._finders[link].put_count != put_count:
            self._finders[link] = ChildFinder(link, put_count)
        return self._finders[link]

    def _check(self) -> Coro[None]:
        """Check the foreign keys for the events so far, or defer that. Raises 23503."""
        state = self._state
        checks: list[Check] = []
        for events in self._queue.unchecked:
            links = yield from table_links(events.table, (yield from state.current_schema()), state.transaction)
            for link, is_delete, log in _removals(events, links) if events.removed else ():
                if not _leaves_no_children(link, is_delete) and not self._restricts(link, is_delete):
                    checks += [Check(link, part, from_parent=True) for part in log.parts]
            for link in links.to_parents:
                if link.key.name in events.gained:
                    checks += [Check(link, part, from_parent=False) for part in events.gained[link.key.name].parts]
        self._queue.unchecked.clear()
        self._unchecked_tables.clear()
        if checks:
            yield from check_or_defer(checks, state)


def _leaves_no_children(link: Link, is_delete: bool) -> bool:
    """Return whether no child can have a removed value after the action.

    A default can be that very value, a trigger can keep a child from changing, and its type can round the new value.
    """
    if link.child.triggers:
        return False
    if link.action(is_delete) == "cascade" and not is_delete:
        return link.has_equal_types
    return link.action(is_delete) in ("cascade", "set null")


def _removals(events: TableEvents, links: TableLinks) -> Iterator[tuple[Link, bool, RowLog]]:
    """Yield each link that has lost parents, whether they were deleted, and their values."""
    for link in links.to_children:
        for is_delete in (True, False):
            if log := events.removed.get(Removal(link.parent_positions, is_delete)):
                yield link, is_delete, log


def run_postponed(postponed: list[TableEvents], state: TransactionState) -> Coro[None]:
    """Run the events of a statement that has taken several commands."""
    with Command(state, (yield from state.current_schema())) as command:
        for events in postponed:
            command.queue.add(events)
        yield from EventRunner(command).run()


def fire_statement_triggers(table: Table, event: str, is_before: bool, state: TransactionState) -> Coro[None]:
    """Fire the triggers FOR EACH STATEMENT of a statement that has no plan of its own."""
    if table.triggers:
        with Command(state, (yield from state.current_schema())) as command:
            command.tables = (table,)
            triggers = yield from choose_triggers(table, event, state)
            yield from fire_for_statement(triggers.before_statement if is_before else triggers.after_statement)
