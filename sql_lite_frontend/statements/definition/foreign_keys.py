"""The definition of foreign keys, the checks of existing rows, and SET CONSTRAINTS."""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.lexical import find_spelling
from argosy.sql.base.limits import FOREIGN_KEYS_MAX
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.locks import lock_storage, locks_writes
from argosy.sql.executor.references.enforcement import run_deferred_checks
from argosy.sql.executor.references.links import Link, referenced_key, scan_table, table_links
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.statements.table import column_positions
from argosy.sql.storage.catalog import ForeignKey, Schema, Table, all_tables
from argosy.sql.storage.catalog_searches import tables_with_constraint
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.row_decoder import KeyValues
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.modes import PREFIX_SHARE_ROW_EXCLUSIVE

ORPHAN_COLUMNS = {
    "table": TypeInfo(Type.TEXT),
    "rowid": TypeInfo(Type.INTEGER, nullable=True),
    "parent": TypeInfo(Type.TEXT),
    "fkid": TypeInfo(Type.INTEGER),
}


def add_foreign_key(table: Table, definition: ast.ForeignKeyDef, state: TransactionState) -> Coro[Table]:
    """Return `table` with the foreign key added as its last, naming it if necessary. Existing rows are not checked.

    The parent need not exist yet. If it does and foreign keys are on, it must have a matching key, or this raises
    42703, 42830 or 42804.
    """
    location, parent_name = definition.parent.location, definition.parent.name
    if len(table.foreign_keys) == FOREIGN_KEYS_MAX:
        raise SqlError("54000", f"a table can have at most {FOREIGN_KEYS_MAX} foreign keys", location)
    positions = column_positions([each.name for each in table.visible_columns], definition.columns, "a foreign key")
    if definition.name and definition.name in table.constraint_names:
        raise SqlError("42710", f"constraint {definition.name} already exists on table {table.name}", location)
    names = (table.constraint_name(positions, "fkey", count) for count in range(len(table.constraint_names) + 1))
    key = ForeignKey(
        definition.name or next(each for each in names if each not in table.constraint_names),
        tuple(table.columns[each].id for each in positions),
        parent_name,
        tuple(each.name for each in definition.parent_columns),
        definition.on_delete,
        definition.on_update,
        definition.match_full,
        definition.deferrable,
        definition.initially_deferred,
    )
    _check_actions(table, positions, key, location)
    stored_name = yield from Schema(caching=False).spelling(state.transaction, parent_name)
    parent = yield from _parent_of(table, replace(key, parent=stored_name), state.transaction)
    if parent is not None and parent is not table and locks_writes(state.transaction, parent):
        yield from _wait_for_writers(parent, state.transaction)
    key = key if parent is None else with_parent_spelling(key, parent)
    if state.enforces_foreign_keys:
        if parent is not None:
            referenced_key(table, key, parent, location)
        elif kind := (yield from Schema(caching=False).kind_of(state.transaction, parent_name)):
            raise SqlError("42809", f"a foreign key cannot reference {kind} {parent_name}", location)
    return replace(table, foreign_keys=(*table.foreign_keys, key))


def _wait_for_writers(parent: Table, transaction: KvTransaction) -> Coro[None]:
    """Lock the parent of a new foreign key, which would abort a transaction that has deleted from it."""
    if (yield from lock_storage(transaction, parent, PREFIX_SHARE_ROW_EXCLUSIVE)).is_stale:
        raise Restart(StaleSnapshot())


def with_parent_spelling(key: ForeignKey, parent: Table) -> ForeignKey:
    """Return the foreign key with the exact names of its parent table and columns."""
    names = [each.name for each in parent.visible_columns]
    return replace(
        key, parent=parent.name, parent_columns=tuple(find_spelling(each, names) for each in key.parent_columns)
    )


def _check_actions(table: Table, positions: tuple[int, ...], key: ForeignKey, location: int) -> None:
    if key.parent_columns and len(key.parent_columns) != len(positions):
        message = f"foreign key {key.name} has {len(positions)} columns but references {len(key.parent_columns)}"
        raise SqlError("42830", message, location)
    assigns = key.on_update not in ("no action", "restrict") or key.on_delete.startswith("set")
    if assigns and any(table.columns[each].generated for each in positions):
        raise SqlError("42830", f"an action of foreign key {key.name} would assign to a generated column", location)


def _parent_of(table: Table, key: ForeignKey, transaction: KvTransaction) -> Coro[Table | None]:
    return table if key.parent == table.name else (yield from Schema(caching=False).table(transaction, key.parent))


def check_references(table: Table, key: ForeignKey, rows: Rows, transaction: KvTransaction) -> Coro[None]:
    """Check a batch of complete rows of `table` against one of its foreign keys. Raises 23503 or 42830."""
    link = Link(table, key, (yield from _parent_of(table, key, transaction)))
    values = link.values_to_check(map(link.value_of, rows))
    if values and (missing := (yield from link.without_parent(values, transaction))):
        raise link.missing_parent(missing[0])


def has_references(child: Table, key: ForeignKey, transaction: KvTransaction) -> Coro[bool]:
    """Return whether a row of `child` references a parent through `key`."""
    link = Link(child, key, None)

    def is_referencing(pairs: KeyValues) -> bool:
        return any(None not in link.value_of(row) for row in link.decode_children(pairs, ()))

    return (yield from scan_table(child, transaction, is_referencing))


def find_orphans(
    name: ast.TableName | None, schema: Schema, transaction: KvTransaction, workspace: Workspace
) -> Coro[Rows]:
    """Execute PRAGMA foreign_key_check: return ORPHAN_COLUMNS for each row that has no parent. Raises 42P01."""
    tables = [each for each in (yield from all_tables(transaction)) if name is None or each.name == name.name]
    if name is not None and not tables:
        raise SqlError("42P01", f"table {name.name[:80]} does not exist", name.location, UNKNOWN_TABLE_HINT)
    orphans, memory = Rows(), workspace.hold("the result of foreign_key_check", transaction)
    for table in tables:
        key, *other_keys = table.primary_key
        has_row_id = not other_keys and table.columns[key].type is Type.INTEGER
        for number, link in enumerate((yield from table_links(table, schema, transaction)).to_parents):
            start: bytes | None = table.prefix
            while start is not None:
                page = yield from transaction.scan_page(start, prefix_end(table.prefix))
                rows = yield from _rows_without_parent(link, link.decode_children(page.rows, ()), transaction)
                found = [(table.name, row[key] if has_row_id else None, link.key.parent, number) for row in rows]
                yield from memory.hold(found)
                orphans += found
                start = page.resume_key
    return orphans


def _rows_without_parent(link: Link, rows: Rows, transaction: KvTransaction) -> Coro[Rows]:
    values = dict.fromkeys(map(link.value_of, rows))
    missing = set((yield from link.without_parent([each for each in values if None not in each], transaction)))
    if link.key.match_full:
        missing.update(each for each in values if 0 < each.count(None) < len(each))
    return [row for row in rows if link.value_of(row) in missing]


def set_constraints(statement: ast.SetConstraints, schema: Schema, state: TransactionState) -> Coro[None]:
    """Execute SET CONSTRAINTS. The checks that become immediate run now. Raises 42704, 42809 or 23503."""
    modes = {"": statement.deferred}
    if statement.names:
        for name in statement.names:
            tables = yield from tables_with_constraint(state.transaction, name)
            if not tables:
                raise SqlError("42704", f"constraint {name} does not exist")
            deferrable = any(key.name == name and key.deferrable for each in tables for key in each.foreign_keys)
            deferrable |= any(index.name == name and index.deferrable for each in tables for index in each.indexes)
            if statement.deferred and not deferrable:
                raise SqlError("42809", f"constraint {name} is not deferrable", hint="declare it DEFERRABLE")
        modes = {**state.session.modes.deferred_constraints, **dict.fromkeys(statement.names, statement.deferred)}
    state.set_modes(replace(state.session.modes, deferred_constraints=modes))
    yield from run_deferred_checks(schema, state, at_commit=False)
