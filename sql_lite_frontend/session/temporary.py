"""The rules for transactions that write temporary tables, which no other session can see."""

from collections.abc import Mapping, Sequence

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import MAX_KEY, SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.executor.locks import DESCRIPTOR_PREFIXES
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import Table, decode_table
from argosy.sql.storage.catalog_dependency import find_in_catalog
from argosy.sql.storage.namespaces import namespace_span
from argosy.txn.client.transaction import KvTransaction

NAMED_PREFIXES = (*DESCRIPTOR_PREFIXES, keys.INDEXES_PREFIX, keys.REFERENCES_PREFIX)
# These keys change only along with a descriptor, which shows whether the change is temporary.
BOOKKEEPING_PREFIXES = (
    keys.VERSION_KEY,
    keys.DROPPED_PREFIX,
    keys.LEASES_PREFIX,
    keys.TEMPORARY_SCHEMAS_PREFIX,
    keys.PRIVILEGES_PREFIX,
)


def require_writable_targets(statement: object, state: TransactionState) -> Coro[None]:
    """Raise 25006 if the transaction is read-only, unless a statement that writes changes only temporary rows."""
    if not state.session.settings.read_only:
        return
    if isinstance(statement, ast.WithWrites):
        for each in (statement.statement, *(write for _, write in statement.writes)):
            if isinstance(each, ast.Write):
                yield from require_writable_targets(each, state)
    elif isinstance(statement, ast.Write):
        target = yield from state.resolve((yield from state.current_schema()), statement.table)
        state.require_writable(target.name)
    else:
        state.require_writable()


def prepare_temporary_commit(state: TransactionState) -> Coro[None]:
    """Check the ON COMMIT clauses, and let a transaction with only temporary writes commit as a reader would.

    To all other sessions, such a transaction is read-only, so it is serialized at its snapshot (rule C0).
    """
    transaction = state.transaction
    attempt = transaction.state
    schema = state.session.temporary_schema
    has_new_clauses = bool(state.session.on_commit) and state.catalog.key in attempt.writes
    may_be_reader = bool(attempt.writes) and not (state.is_read_committed or attempt.terms.is_fresh or state.outbox)
    if not (has_new_clauses or may_be_reader):
        return
    start, end = namespace_span(keys.TABLES_PREFIX, schema)
    tables = yield from find_in_catalog(transaction, start, lambda _, stored: decode_table(stored), end)
    _require_no_orphans(tables, state.session.on_commit)
    if may_be_reader and _writes_only_within(transaction, _temporary_spans(schema, tables)):
        attempt.reads.add(attempt.take_reads().under((SQL_SPACE + keys.table_prefix(keys.CATALOG_TABLE_ID),)))


def _require_no_orphans(tables: Sequence[Table], on_commit: Mapping[int, str]) -> None:
    """Raise 0A000 if a table that keeps its rows references one that loses them at the commit."""
    emptied = {each.name for each in tables if on_commit.get(each.id) == "delete rows"}
    for child in (each for each in tables if each.id not in on_commit):
        for key in (each for each in child.foreign_keys if each.parent in emptied):
            hint = f"give table {bare_name(child.name)} ON COMMIT DELETE ROWS, like {bare_name(key.parent)}"
            raise SqlError("0A000", "unsupported ON COMMIT and foreign key combination", hint=hint)


def _temporary_spans(schema: str, tables: Sequence[Table]) -> list[tuple[bytes, bytes]]:
    prefixes = [*BOOKKEEPING_PREFIXES, keys.namespace_key(schema)]
    prefixes += [keys.table_prefix(each.storage_id) for each in tables]
    spans = [(each, keys.prefix_end(each)) for each in prefixes]
    return spans + [namespace_span(each, schema) for each in NAMED_PREFIXES]


def _writes_only_within(transaction: KvTransaction, spans: Sequence[tuple[bytes, bytes]]) -> bool:
    position = b""
    for start, end in sorted((transaction.range_key(start), transaction.range_key(end)) for start, end in spans):
        if transaction.first_write(position, start) is not None:
            return False
        position = end
    return transaction.first_write(position, MAX_KEY) is None
