"""The decision whether executions of one write may run as a single statement (docs/internals/sql.md#many-small-writes).

It lists what is known to have the same effect. Anything else runs one by one.
"""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.types import Type
from argosy.sql.executor.builder import changes_a_key
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression.nodes import Operation, Parameter
from argosy.sql.planner import effects, plan
from argosy.sql.storage.catalog import Schema, Table

_SEQUENCE_CALLS = frozenset(("nextval", "regclass"))


def may_combine(prepared: plan.PreparedPlan, schema: Schema, state: TransactionState, is_separate: bool) -> Coro[bool]:
    """Return whether executions of a write with different parameters have the effect of one with all their rows.

    With `is_separate`, each execution reports a count of its own, and all run again one by one after an error.
    """
    root = prepared.root
    if prepared.runs_code or prepared.init_plans or not isinstance(root, plan.RowWrite) or root.returning:
        return False
    may_draw, removes_rows = False, isinstance(root, plan.Delete)
    if isinstance(root, plan.Insert):
        if not _are_independent_rows(root, state, is_separate):
            return False
        may_draw = not (is_separate or root.generated or (root.conflict and root.conflict.update))
        removes_rows = root.conflict is not None and root.conflict.alternative == "replace"
    elif isinstance(root, plan.Update) and changes_a_key(root):
        return False
    if not all(_is_safe_call(each, prepared, may_draw) for each in plan.operations_in(root)):
        return False
    # The order of removals matters to the foreign keys that refer to the rows.
    return not (removes_rows and (yield from schema.referencing(state.transaction, root.table.name)))


def _is_safe_call(call: Operation, prepared: plan.PreparedPlan, may_draw: bool) -> bool:
    """Return whether a call cannot tell the executions apart, and sees nothing that they change."""
    if call.name in effects.RANDOM_AND_CLOCK or call.name == "now":
        return True
    if call.name in _SEQUENCE_CALLS:
        return may_draw
    if call.volatile or call.name == "statement_timestamp":
        return False
    # Without a function of the session, the environment only supplies the time zone.
    inputs = [each.position for each in call.arguments if isinstance(each, Parameter)]
    return not (prepared.uses_session and prepared.environment in inputs)


def _are_independent_rows(insert: plan.Insert, state: TransactionState, is_separate: bool) -> bool:
    table, conflict = insert.table, insert.conflict
    if state.enforces_foreign_keys and any(each.parent == table.name for each in table.foreign_keys):
        return False  # A row could refer to a later one.
    if state.enforces_foreign_keys and table.foreign_keys and conflict and conflict.alternative == "replace":
        return False  # A later row could replace one that has no parent.
    if any(each.is_row_key and _is_sometimes_given(insert, each.position) for each in insert.generated):
        return False  # A generated key would avoid those of later rows.
    if is_separate:  # After an error, the separate statements would draw other values.
        return conflict is None and all(each.is_row_key and table.has_hidden_key for each in insert.generated)
    return conflict is None or conflict.update is None or _is_independent_update(table, conflict.update)


def _is_sometimes_given(insert: plan.Insert, position: int) -> bool:
    """Return whether a column may have a value in some rows, and be NULL in others."""
    if not isinstance(insert.source, plan.Values):
        return True
    cells = tuple(row[position] for row in insert.source.rows)
    has_value = any(isinstance(each, Parameter) and each.type is not Type.NULL for each in plan.contents(cells))
    return has_value and any(each.nullable for each in cells)


def _is_independent_update(table: Table, update: plan.OnConflictUpdate) -> bool:
    """Return whether an upsert uses no parameter, and changes no unique key on which another row might conflict."""
    keys = {position for each in table.unique_indexes for position in each.source_columns}
    has_generated = any(each.generated for each in table.columns)
    return keys.isdisjoint(update.set_positions) and not (has_generated or plan.parameters_in(update))
