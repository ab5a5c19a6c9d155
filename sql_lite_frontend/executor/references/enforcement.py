"""Enforcement of foreign keys after a statement's writes have reached its transaction.

The actions run first, and their own writes can cause more. The checks follow, at once or at the commit. A check is a
list of values, and fails if one of them then has a child and no parent. It therefore does not matter what happened to
the rows that caused the check in the meantime.
"""

from collections import deque
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from argosy.node.base.coroutine import Coro, Gather
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import WORK_PER_STEP
from argosy.sql.base.rows import Rows
from argosy.sql.executor.locks import lock_keys, locks_writes, reading_after_locks
from argosy.sql.executor.references.actions import action_statement, compile_action
from argosy.sql.executor.references.links import Link, RowSink, Value, read_rows, scan_table, table_links
from argosy.sql.executor.references.uniqueness import UniqueCheck, check_again, check_written
from argosy.sql.executor.spill.changes import RowChanges
from argosy.sql.executor.spill.stored_rows import StoredRows
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.write_buffer import WriteBuffer
from argosy.sql.storage.catalog import ForeignKey, Schema, Table, all_tables
from argosy.sql.storage.index_entries import tuple_getter
from argosy.sql.storage.row_decoder import KeyValues
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.revalidation import ALL_KEYS
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import KEY_SHARE
from argosy.txn.protocol.errors import Aborted

# A cascade down a tree reads the same table once per level. Without an index, it builds one in memory after this many.
SCANS_BEFORE_HASHING = 2
HASHED_ROWS_MAX = 500_000
ACTION_ROUNDS_MAX = 250_000  # Only actions that undo each other in a cycle can need more.
ONE_ROUND_VALUES_MAX = 1_000  # With more, the round trips no longer matter, and each key has a round of its own.


class Check(NamedTuple):
    """Values that must have a parent or no child. `from_parent` is true if they were removed from the parent."""

    link: Link
    values: list[Value] | StoredRows
    from_parent: bool


def enforces_foreign_keys(state: TransactionState) -> bool:
    """Return whether the connection has foreign keys turned on."""
    return state.enforces_foreign_keys


def is_deferred(key: ForeignKey, state: TransactionState) -> bool:
    """Return whether the checks of a foreign key wait for the commit."""
    if state.setting("defer_foreign_keys") == "on":
        return True
    return key.deferrable and state.modes.defers(key.name, key.initially_deferred)


class Enforcer:
    """The foreign key work of one statement."""

    def __init__(self, schema: Schema, state: TransactionState) -> None:
        self._schema = schema
        self._state = state
        self._checks: list[Check] = []
        self._scans: dict[Link, int] = {}
        self._hashed: dict[Link, dict[Value, list[bytes]]] = {}

    def follow(self, table: Table, written: WriteBuffer) -> Coro[None]:
        """Run all actions that a flushed buffer causes, and collect their checks. Raises 23503 for RESTRICT."""
        queue, rounds = deque([(table, written)]), 0
        while queue:
            rounds += 1
            if rounds > ACTION_ROUNDS_MAX:
                raise SqlError("54001", "the actions of foreign keys cause each other without end")
            table, written = queue.popleft()
            links = yield from table_links(table, self._schema, self._state.transaction)
            for link in links.to_parents if not table.triggers_disabled else ():
                for changes in written.change_parts():
                    self._add_check(link, link.values_to_check(_new_values(link, changes)), from_parent=False)
                    if written.has_spilled:
                        yield from self._state.workspace.pace(WORK_PER_STEP)
            for link in links.to_children if not table.triggers_disabled else ():
                for deleted in (True, False):
                    with reading_after_locks(self._state.transaction):
                        caused = yield from self._act(link, written, deleted)
                    if caused is not None:
                        queue.append((link.child, caused))

    def forget_rows(self, table: Table) -> None:
        """Discard what is known about the rows of a table, after some were added or updated."""
        self._hashed = {link: rows for link, rows in self._hashed.items() if link.child.id != table.id}

    def finish(self) -> Coro[None]:
        """Run the immediate checks, and leave the deferred ones to the commit. Raises 23503."""
        immediate: list[Check] = []
        for check in self._checks:
            waits = self._state.postpones_checks or is_deferred(check.link.key, self._state)
            (self._state.deferred_checks if waits else immediate).append(check)
        yield from _run_checks(immediate, self._state)

    def _add_check(self, link: Link, values: list[Value], from_parent: bool) -> None:
        if values:
            self._state.catalog.open(link.parent or link.child)
            self._checks.append(Check(link, self._state.keep(values), from_parent))

    def _act(self, link: Link, written: WriteBuffer, deleted: bool) -> Coro[WriteBuffer | None]:
        """Apply a link's action for the values that were removed from its parent. Returns the changes to the child.

        Those are flushed together, so that no child is changed again for a value that it has just got.
        """
        state, buffer = self._state, None
        for changes in written.change_parts():
            if removed := _removed_values(link, changes, deleted):
                buffer = buffer or WriteBuffer(link.child, log_changes=True)
                yield from self._act_on(link, removed, deleted, buffer, written.has_spilled)
            if written.has_spilled:
                yield from state.workspace.pace(WORK_PER_STEP)
        if buffer is None or not (buffer.changes or buffer.has_spilled):
            return None
        yield from buffer.flush(state.transaction, state)
        yield from check_written(link.child, buffer, state)
        if buffer.puts or buffer.has_spilled:
            self.forget_rows(link.child)
        return buffer

    def _act_on(
        self, link: Link, removed: dict[Value, Value | None], deleted: bool, buffer: WriteBuffer, is_part: bool
    ) -> Coro[None]:
        """Check the children of removed values, or add their changes to `buffer`."""
        action, state = link.key.on_delete if deleted else link.key.on_update, self._state
        state.catalog.open(link.child)
        if state.is_read_committed:  # If the parent's lock is lost, a child can appear before the commit.
            state.rechecks.append(Check(link, state.keep(list(removed)), from_parent=True))
        if action == "restrict" and state.setting("defer_foreign_keys") == "off":
            yield from _refuse_children(link, removed, state.transaction, True, is_part)
            return
        if action not in ("cascade", "set null"):  # A default can be the very value that was removed.
            self._add_check(link, list(removed), from_parent=True)
        if action in ("no action", "restrict"):
            return
        if link.child.triggers:
            yield from _act_with_triggers(link, action, removed, deleted, state)
            self.forget_rows(link.child)
            return
        write = compile_action(link, action, deleted)

        def change(rows: Rows) -> None:
            buffer.spill_if_full(state.transaction)
            write(buffer, rows, removed, state)

        yield from self._read_children(link, removed, change, is_part)

    def _read_children(self, link: Link, values: dict[Value, Value | None], sink: RowSink, is_part: bool) -> Coro[None]:
        transaction = self._state.transaction
        if link.child_index is None and link not in self._hashed:
            self._scans[link] = self._scans.get(link, 0) + 1
            if self._scans[link] == SCANS_BEFORE_HASHING + 1:
                yield from self._hash_children(link)
        if link not in self._hashed:
            yield from link.read_children(values, transaction, sink, is_part)
            return
        keys = [key for each in values for key in self._hashed[link].get(each, ())]
        if pairs := (yield from read_rows(keys, transaction)):
            sink(link.decode_children(pairs, ()))

    def _hash_children(self, link: Link) -> Coro[None]:
        """Map each value to the keys of its children, unless there are too many."""
        keys: dict[Value, list[bytes]] = {}
        count = 0

        def add(pairs: KeyValues) -> None:
            nonlocal count
            count += len(pairs)
            if count <= HASHED_ROWS_MAX:
                for (key, _), row in zip(pairs, link.decode_children(pairs, ()), strict=True):
                    keys.setdefault(link.value_of(row), []).append(key)

        yield from scan_table(link.child, self._state.transaction, add)
        if count <= HASHED_ROWS_MAX:
            self._hashed[link] = keys


def _act_with_triggers(
    link: Link, action: str, removed: dict[Value, Value | None], deleted: bool, state: TransactionState
) -> Coro[None]:
    """Apply an action with a statement for each value, as PostgreSQL does."""
    assert state.session.code is not None, "a session can run triggers"
    statement = action_statement(link, action, deleted)
    for old, new in removed.items():
        yield from state.session.code.execute(statement, (*old, *(new or (None,) * len(old))), state)


def _old_values(positions: Sequence[int], change: RowChanges) -> list[Value] | None:
    """Return the old values at `positions`, or None if the change cannot have touched them."""
    if not all(each in change.old_positions for each in positions):
        return None
    return list(map(tuple_getter([change.old_positions.index(each) for each in positions]), change.old_rows))


def _new_values(link: Link, changes: Iterable[RowChanges]) -> list[Value]:
    """Return the values that rows of the child have gained."""
    values: list[Value] = []
    for change in changes:
        if not change.old_rows:
            values += map(link.value_of, change.new_rows)
        elif change.new_rows and (old_values := _old_values(link.positions, change)) is not None:
            values += [
                new for old, new in zip(old_values, map(link.value_of, change.new_rows), strict=True) if new != old
            ]
    return values


def _removed_values(link: Link, changes: Iterable[RowChanges], deleted: bool) -> dict[Value, Value | None]:
    """Return the values that the parent has lost through deletes or else updates, each with its replacement."""
    removed: dict[Value, Value | None] = {}
    value_of = tuple_getter(link.parent_positions)
    for change in changes:
        if not change.old_rows or deleted is bool(change.new_rows):
            continue
        old_values = _old_values(link.parent_positions, change)
        if old_values is not None:
            new_values = [None] * len(old_values) if deleted else map(value_of, change.new_rows)
            pairs = zip(old_values, new_values, strict=True)
            removed.update((link.normalized(old), new) for old, new in pairs if old != new and None not in old)
    return removed


def _refuse_children(
    link: Link, values: Collection[Value], transaction: KvTransaction, from_parent: bool, is_part: bool = False
) -> Coro[None]:
    """Raise 23503 if a child has one of `values`. READ COMMITTED first waits for a transaction that is deleting it."""
    child, key_values = link.child, tuple_getter(link.child.primary_key)
    found, locked = list[bytes](), set[bytes]()

    def refuse(rows: Rows) -> None:
        found.append(child.row_key(key_values(rows[0])))
        raise (link.still_referenced if from_parent else link.missing_parent)(link.value_of(rows[0]))

    while True:
        try:
            with reading_after_locks(transaction):
                return (yield from link.read_children(values, transaction, refuse, is_part))
        except SqlError:
            if not (found and from_parent and locks_writes(transaction, child)) or found[-1] in locked:
                raise
        locked.add(found[-1])
        yield from lock_keys(transaction, child, found[-1:], KEY_SHARE)


def _run_checks(checks: Iterable[Check], state: TransactionState) -> Coro[None]:
    """Run the checks, in groups that fit into memory."""
    group, count, is_part = list[Check](), 0, False
    for check in checks:
        if group and count + len(check.values) > state.transaction.database.limits.keys:
            yield from _run_group(group, state, True)
            yield from state.workspace.pace(count)
            group, count, is_part = [], 0, True
        group.append(check)
        count += len(check.values)
    yield from _run_group(group, state, is_part)


def _run_group(checks: list[Check], state: TransactionState, is_part: bool) -> Coro[None]:
    """Run the checks, with one batch of lookups for all those of the same kind."""
    transaction = state.transaction
    merged: dict[tuple[Link, bool], dict[Value, None]] = {}
    for link, values, from_parent in checks:
        merged.setdefault((link, from_parent), {}).update(dict.fromkeys(values))
    known = (yield from _fetch_parents(merged, state)) if len(merged) > 1 else {}
    for (link, from_parent), distinct in merged.items():
        lock = locks_writes(transaction, link.child)
        if state.is_read_committed and not lock:  # A load of unpublished storage may have too many parents to lock.
            state.kept_reads = ALL_KEYS
        if orphaned := (yield from link.without_parent(list(distinct), transaction, lock, known)):
            yield from _refuse_children(link, orphaned, transaction, from_parent and bool(link.parent), is_part)


def _fetch_parents(
    checks: dict[tuple[Link, bool], dict[Value, None]], state: TransactionState
) -> Coro[dict[bytes, bool]]:
    """Read or lock the parents of several foreign keys in one round. Returns whether those that were read exist.

    If a lock is not free, all are given up again, so that the statement waits for them in PostgreSQL's order.
    """
    transaction = state.transaction
    if sum(map(len, checks.values())) > ONE_ROUND_VALUES_MAX:
        return {}
    if not state.is_read_committed:
        keys = [key for (link, _), values in checks.items() for key in link.parent_keys(values).values()]
        return {key: row is not None for key, row in zip(keys, (yield from transaction.get_many(keys)), strict=True)}
    if all(locks_writes(transaction, link.child) for link, _ in checks):
        held = locks_of(transaction)
        position = held.position
        parts = [link.lock_free_parents(each, transaction) for (link, _), each in checks.items()]
        if not all((yield from Gather(tuple(parts)))):
            held.restore(position)
            yield from held.release_unwanted()
    return {}


def run_deferred_checks(schema: Schema, state: TransactionState, at_commit: bool) -> Coro[None]:
    """Run all deferred checks, or only those that SET CONSTRAINTS has made immediate. Raises 23503 or 23505."""
    due, waiting, current = list[Check](), list[Check](), dict[Link, list[Link]]()
    unique = [each for each in state.deferred_checks if isinstance(each, UniqueCheck)]
    unique = (yield from check_again(unique, state, at_commit)) if unique else []
    for check in (each for each in state.deferred_checks if isinstance(each, Check)):
        if check.link not in current:
            current[check.link] = yield from _current_links(check.link, schema, state.transaction)
        for link in current[check.link]:
            (due if at_commit or not is_deferred(link.key, state) else waiting).append(check._replace(link=link))
    yield from _run_checks(due, state)
    state.deferred_checks = [*waiting, *unique]


def recheck_constraints(state: TransactionState) -> Coro[None]:
    """Repeat the `rechecks` at the snapshot of the commit. Only a lost lock lets one fail, which raises Aborted."""
    state.deferred_checks = list(state.rechecks)
    try:
        yield from run_deferred_checks((yield from state.current_schema()), state, at_commit=True)
    except SqlError as error:
        raise Aborted(f"a concurrent transaction has made this one violate a constraint: {error.message}") from error


def _current_links(link: Link, schema: Schema, transaction: KvTransaction) -> Coro[list[Link]]:
    """Return the link as it is now. The transaction may have renamed or dropped its tables or the constraint."""
    child = yield from schema.table(transaction, link.child.name)
    if child is None or child.id != link.child.id:
        child = next((each for each in (yield from all_tables(transaction)) if each.id == link.child.id), None)
    if child is None:
        return []
    links = (yield from table_links(child, schema, transaction)).to_parents
    similar = [each for each in links if each.key.column_ids == link.key.column_ids]
    return [each for each in similar if each.key.name == link.key.name] or similar
