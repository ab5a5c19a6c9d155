"""MERGE, which passes each row to the row operation as an insert, an update or a delete."""

from collections.abc import Sequence
from itertools import groupby
from operator import itemgetter

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.base.session_use import SessionUse, combined
from argosy.sql.executor.operators import ExecutionContext, OperatorFactory
from argosy.sql.executor.spill.key_map import KeyMap
from argosy.sql.executor.writes.operation import RowOperation
from argosy.sql.executor.writes.statement import WritePlan
from argosy.sql.planner import plan
lazy from argosy.sql.executor.writes.change import RowChange
lazy from argosy.sql.executor.writes.command import Command
lazy from argosy.sql.executor.writes.records import Outcome

TRIGGER_ORDER = ("INSERT", "UPDATE", "DELETE")  # of BEFORE statement triggers, whatever the order of the clauses


class MergePlan:
    """The root node of a MERGE, compiled once. Its public attributes are those of `WritePlan`."""

    conflicts = None
    generated = ()

    def __init__(self, root: plan.Merge, source_uses: Sequence[SessionUse]) -> None:
        self._actions = [WritePlan(each) for each in root.actions]
        self._changes = [each.change for each in self._actions]
        self._changes.sort(key=lambda change: TRIGGER_ORDER.index(change.event))
        # The actions take turns in any case, so their draws from one sequence do not conflict.
        self.session_uses = [*source_uses, combined(use for each in self._actions for use in each.session_uses)]
        self.draws_values = any(each.draws_values for each in self._actions)
        # As in PostgreSQL, a trigger for UPDATE OF a column fires for all updates if any clause sets that column.
        assigned = [column for change in self._changes for column in change.assigned]
        for change in self._changes:
            change.assigned = assigned

    def execute(self, factory: OperatorFactory, execution: ExecutionContext, command: Command) -> Coro[Outcome]:
        """Write the rows of a source in their order. Their events are left in the command's queue."""
        state = command.state
        if not self._actions:
            source = factory(execution)
            while (yield from source.next()) is not None:
                pass
            return Outcome(0, [])
        generators = []
        for action in self._actions:
            generators.append((yield from action.open_counters(command)))
        operation = RowOperation(
            command, self._changes, any(each.frees_keys for each in self._changes), self.session_uses
        )
        operation.has_terms = any(each.encoder.has_terms for each in self._changes)
        yield from operation.open()
        execution.alternates = operation.alternates
        source = factory(execution)
        changed = KeyMap(state.transaction.database.limits)
        count = 0
        while (rows := (yield from source.next())) is not None:
            for position, run in groupby([choice for (choice,) in rows if choice is not None], itemgetter(0)):
                for batch in operation.batches([choice[1:] for choice in run]):
                    yield from operation.keys.make_room()
                    for generator in generators[position]:
                        batch = yield from generator.fill(batch, operation.keys)
                    count += yield from _write(operation, self._actions[position].change, batch, changed)
                    yield from state.workspace.pace(len(batch))
        yield from operation.close()
        state.statistics.note_write(operation.table, count)
        return Outcome(count, [])


def _write(operation: RowOperation, change: RowChange, rows: Rows, changed: KeyMap) -> Coro[int]:
    """Write source rows, and count those that no trigger skips. Raises 21000 for a row whose key is in `changed`."""
    keys = change.encoder.old_keys(rows) if change.old_positions else []
    if len(set(keys)) < len(keys):  # This is no error if a trigger skips the earlier matches.
        count = 0
        for row in rows:
            count += yield from _write(operation, change, [row], changed)
        return count
    if changed.find(keys):
        message = "MERGE cannot change a row twice"
        raise SqlError("21000", message, hint="let at most one row of the source match each row of the target")
    batch = yield from operation.prepare(change, rows)
    yield from operation.store(change, batch)
    changed.update(dict.fromkeys(change.encoder.old_keys(batch.old_rows)))
    return len(batch.old_rows or batch.new_rows)
