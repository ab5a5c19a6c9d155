"""The checks of foreign keys, at the end of a statement or at the commit (rule S8).

A check is a list of values, and fails if one of them then has a child and no parent. It therefore does not matter what
happened to the rows that caused the check in the meantime.
"""

from collections.abc import Collection, Iterable
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.executor.locks import lock_keys, locks_writes, reading_after_locks
from argosy.sql.executor.privileges import without_hidden_key
from argosy.sql.executor.references.links import Link, Value, table_links
from argosy.sql.executor.references.uniqueness import UniqueCheck, check_again
from argosy.sql.executor.spill.stored_rows import StoredRows
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.catalog import ForeignKey, Schema
from argosy.sql.storage.catalog_searches import table_with_id
from argosy.sql.storage.key_encoding import prefix_end
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.revalidation import ALL_KEYS
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.contention.modes import KEY_SHARE
from argosy.txn.protocol.errors import Aborted

ONE_ROUND_VALUES_MAX = 1_000  # With more, the round trips no longer matter, and each key has a round of its own.


class Check(NamedTuple):
    """Values that must have a parent or no child. `from_parent` is true if they were removed from the parent.

    Each may be followed by the value that replaced it, which the check ignores.
    """

    link: Link
    values: list[Value] | StoredRows
    from_parent: bool


def is_deferred(key: ForeignKey, state: TransactionState) -> bool:
    """Return whether the checks of a foreign key wait for the commit."""
    if state.setting("defer_foreign_keys") == "on":
        return True
    return key.deferrable and state.session.modes.defers(key.name, key.initially_deferred)


def check_or_defer(checks: Iterable[Check], state: TransactionState) -> Coro[None]:
    """Run the immediate checks, and leave the deferred ones to the commit. Raises 23503."""
    immediate: list[Check] = []
    for check in checks:
        if is_deferred(check.link.key, state):
            state.defer(check)
        else:
            immediate.append(check)
    return _run_checks(immediate, state)


def refuse_children(
    link: Link, values: Collection[Value], state: TransactionState, from_parent: bool, is_part: bool = False
) -> Coro[None]:
    """Raise 23503 if a child has one of `values`. READ COMMITTED first waits for a transaction that is deleting it."""
    transaction = state.transaction
    child = link.child
    found, locked = list[bytes](), set[bytes]()

    def refuse(rows: Rows) -> Coro[None]:
        found.append(link.child_key(rows[0]))
        error = (link.still_referenced if from_parent else link.missing_parent)(link.value_of(rows[0]))
        raise without_hidden_key(error, link.parent if from_parent and link.parent else child, state)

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
        width = len(link.positions)
        merged.setdefault((link, from_parent), {}).update({each[:width]: None for each in values})
        state.catalog.open(link.parent or link.child)
    known = (yield from _fetch_parents(merged, state)) if len(merged) > 1 else {}
    for (link, from_parent), distinct in merged.items():
        lock = locks_writes(transaction, link.child)
        if state.is_read_committed and not lock:  # A load of unpublished storage may have too many parents to lock.
            state.statement.kept_reads = ALL_KEYS
        if orphaned := (yield from link.without_parent(list(distinct), transaction, lock, known)):
            yield from refuse_children(link, orphaned, state, from_parent and bool(link.parent), is_part)


def _fetch_parents(
    checks: dict[tuple[Link, bool], dict[Value, None]], state: TransactionState
) -> Coro[dict[bytes, bool]]:
    """Read or lock the parents of several foreign keys in one round. Returns whether those that were read exist.

    The statement still waits for the locks in PostgreSQL's order (rule N17).
    """
    transaction = state.transaction
    if sum(map(len, checks.values())) > ONE_ROUND_VALUES_MAX:
        return {}
    if not state.is_read_committed:
        keys = [key for (link, _), values in checks.items() for key in link.parent_keys(values).values()]
        return {key: row is not None for key, row in zip(keys, (yield from transaction.get_many(keys)), strict=True)}
    if all(locks_writes(transaction, link.child) for link, _ in checks):
        keys = [key for (link, _), values in checks.items() for key in link.unlocked_parents(values, transaction)]
        if keys:
            yield from locks_of(transaction).try_early({KEY_SHARE: keys})
    return {}


def run_deferred_checks(schema: Schema, state: TransactionState, at_commit: bool) -> Coro[None]:
    """Run all deferred checks, or only those that SET CONSTRAINTS has made immediate. Raises 23503 or 23505."""
    due: list[Check] = []
    waiting: dict[int, Check] = {}
    current: dict[Link, list[Link]] = {}
    rewritten: dict[Link, None] = {}
    unique = [each for each in state.deferred_checks if isinstance(each, UniqueCheck)]
    unique = (yield from check_again(unique, state, at_commit)) if unique else []
    for check in (each for each in state.deferred_checks if isinstance(each, Check)):
        if check.link not in current:
            current[check.link] = yield from _current_links(check.link, schema, state.transaction)
        for link in current[check.link]:
            if not at_commit and is_deferred(link.key, state):
                waiting[id(check)] = check
            elif state.pending.conversions and _was_converted(check.link, state):
                rewritten[link] = None
            else:
                due.append(check._replace(link=link))
    yield from _run_checks(due, state)
    for link in rewritten:
        yield from _check_all_children(link, state)
    state.replace_deferred([*waiting.values(), *unique])


def _was_converted(link: Link, state: TransactionState) -> bool:
    """Return whether a rewrite has given new values to a column of a link since that was resolved."""
    sides = ((link.child, link.positions), (link.parent or link.child, link.parent_positions))
    return any(
        state.pending.conversions.get((table.id, table.columns[each].id), 0) > table.storage_id
        for table, positions in sides
        for each in positions
    )


def _check_all_children(link: Link, state: TransactionState) -> Coro[None]:
    page = ScanPage([], link.child.prefix)
    while page.resume_key is not None:
        page = yield from state.transaction.scan_page(page.resume_key, prefix_end(link.child.prefix))
        values = link.values_to_check(map(link.value_of, link.decode_children(page.rows, ())))
        yield from _run_group([Check(link, values, from_parent=False)], state, is_part=True)


def recheck_constraints(state: TransactionState) -> Coro[None]:
    """Repeat the `rechecks` at the snapshot of the commit. Only a lost lock lets one fail, which raises Aborted."""
    state.replace_deferred(list(state.rechecks))
    try:
        yield from run_deferred_checks((yield from state.current_schema()), state, at_commit=True)
    except SqlError as error:
        raise Aborted(f"a concurrent transaction has made this one violate a constraint: {error.message}") from error


def _current_links(link: Link, schema: Schema, transaction: KvTransaction) -> Coro[list[Link]]:
    """Return the link as it is now. The transaction may have renamed or dropped its tables or the constraint."""
    child = yield from schema.table(transaction, link.child.name)
    if child is None or child.id != link.child.id:
        child = yield from table_with_id(transaction, link.child.id)
    if child is None:
        return []
    links = (yield from table_links(child, schema, transaction)).to_parents
    similar = [each for each in links if each.key.column_ids == link.key.column_ids]
    return [each for each in similar if each.key.name == link.key.name] or similar
