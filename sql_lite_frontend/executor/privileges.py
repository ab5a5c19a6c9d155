"""The rights of a session's user, and the check of a query or a write before it is planned (rule AC5)."""

from collections.abc import Container, Iterator
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.context import Tables
from argosy.sql.storage.catalog import Column, Schema, Sequence, Table
from argosy.sql.storage.mirror.sections import PRIVILEGES
from argosy.sql.storage.privileges import Access, FindRecord, database_id_of, record_key
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Record
lazy from argosy.sql.planner.query.locking import locked_names
lazy from argosy.sql.planner.stored.sequences import ROW_KEY_SUFFIX
lazy from argosy.sql.planner.stored.views import parse_view_query, relation_literals
lazy from argosy.sql.storage.mirror.change_log import own_writes


class _ChangedRecord(Record):
    """The record of a relation that had another one at the snapshot. It permits only what both permit (rule AC11)."""

    then: Record | None = None

    def allows(self, roles: Container[int], letters: str) -> bool:
        then = self.then
        held = [each for each in letters if then is None or then.allows(roles, each)]
        return super().allows(roles, "".join(held))

    def hides_rows(self, roles: Container[int]) -> bool:
        return super().hides_rows(roles) or (self.then is not None and self.then.hides_rows(roles))


def committed_rules(state: TransactionState) -> AccessRules:
    """Return the newest users that the session knows."""
    session = state.session
    followed: AccessRules = session.rules if session.backend is None else session.backend.rules()
    return followed if followed.version >= session.rules.version else session.rules


def rules_of(state: TransactionState) -> AccessRules:
    """Return the users with the transaction's own changes."""
    rules = committed_rules(state)
    for edit in state.pending.role_edits:
        rules = edit(rules)
    return rules


def is_limited(state: TransactionState) -> bool:
    """Return whether the session must check privileges. For every other one, the checks of the nodes are complete."""
    backend = state.session.backend
    if backend is None or not backend.role_id:
        return False
    user = committed_rules(state).find_role(backend.role_id)
    return user is None or not user.writes_all_tables


def access_under(rules: AccessRules, find: FindRecord, state: TransactionState) -> Access:
    """Return the session's rights under given users and records."""
    backend = state.session.backend
    role_id = p.NO_OWNER
    if backend is not None and backend.role_id:
        role_id = backend.role_id
    elif backend is not None and (user := rules.find(backend.user)) is not None and user.sql is not None:
        role_id = user.sql.id
    return Access(rules, role_id, is_limited(state), find)


def read_records(state: TransactionState) -> Coro[FindRecord]:
    """Return the records of the session's database. A limited user gets the present ones, however old its snapshot is.

    An object that has been dropped since the snapshot keeps its owner, and loses its grants. A relation has only the
    grants of both times. A view may have had another query then, so it keeps its owner too.
    """
    transaction = state.transaction
    database_id = database_id_of(transaction)
    own = yield from state.catalog.section(transaction, PRIVILEGES)
    present = own
    if is_limited(state):
        present = yield from state.catalog.section(transaction.database.begin(), PRIVILEGES)
        present = present.with_values(own_writes(transaction, PRIVILEGES.prefix))

    def find(object_id: int) -> Record | None:
        key = record_key(database_id, object_id)
        then = own.get(key)
        now = present.get(key)
        if now is None:
            return None if then is None else then.descriptor._replace(acl=None)
        record = now.descriptor
        if record.kind not in p.RELATION_KINDS or (then is not None and then.descriptor == record):
            return record
        old = record._replace(owner=p.NO_OWNER, acl=()) if then is None else then.descriptor
        changed = _ChangedRecord(*(old._replace(acl=record.items) if record.kind == "view" else record))
        changed.then = old
        return changed

    return find


def read_access(state: TransactionState) -> Coro[Access]:
    """Return the session's rights for a statement without a plan."""
    return access_under(rules_of(state), (yield from read_records(state)), state)


def limited_access(schema: Schema, state: TransactionState) -> Coro[Access | None]:
    """Return the rights under which the plans of a schema are checked, or None if they need no check."""
    if not is_limited(state):
        return None
    if schema.access is None or not schema.caching:
        schema.access = access_under(committed_rules(state), (yield from read_records(state)), state)
    return schema.access


def may_write_directly(table: Table, letters: str, schema: Schema, state: TransactionState) -> Coro[bool]:
    """Check a write without a plan. Returns False under row-level security, and raises 42501 without a privilege."""
    if (access := (yield from limited_access(schema, state))) is None:
        return True
    access.require_named(access.record("table", table), letters)
    return not access.hides_rows(table, is_write=True)


def with_hidden_rows[T](statement: T, tables: Tables, access: Access) -> T:
    """Mark the references to tables whose rows row-level security keeps from a role (rule AC8)."""
    written = {name for name, letter in _needs(statement) if letter != p.SELECT}
    hidden = {name for name, table in tables.items() if table and access.hides_rows(table, name in written)}

    def mark(node: object) -> ast.TableName | None:
        return replace(node, hides_rows=True) if isinstance(node, ast.TableName) and node.name in hidden else None

    return rewrite(statement, mark) if hidden else statement


def without_hidden_key(error: SqlError, table: Table, state: TransactionState) -> SqlError:
    """Return a violation whose detail shows a key of `table`. It loses that if the session may not read the table."""
    access = state.catalog.checked_access()
    if access is not None and not access.sees_rows(table):
        del error.fields["detail"]
    return error


def check_statement(statement: object, schema: Schema, state: TransactionState) -> Coro[Access | None]:
    """Check a statement that has stored names and still names its views. Returns `limited_access`, or raises 42501."""
    access = yield from limited_access(schema, state)
    if access is None:
        return None
    for name, letter in dict.fromkeys(_needs(statement)):
        yield from check_relation(name, letter, access, schema, state)
    for name in relation_literals(statement).values():  # as in `nextval('hidden.s')`
        if SEPARATOR in name and (sequence := (yield from schema.sequence(state.transaction, name))):
            access.require(access.schema(access.record("sequence", sequence).schema_id), p.USAGE)
    return access


def check_relation(name: str, letters: str, access: Access, schema: Schema, state: TransactionState) -> Coro[None]:
    """Raise 42501 without one of these privileges on a relation. A view uses its sources with its owner's rights."""
    transaction = state.transaction
    pending = [(name, letters, access)]
    visited: set[tuple[str, str]] = set()
    while pending:
        name, letters, reader = pending.pop()
        require = reader.require_named if reader is access else reader.require
        if (table := (yield from schema.table(transaction, name))) is not None:
            if access.find(table.id) is not None or not _is_being_created(table, state):
                require(access.record("table", table), letters)
        elif (view := (yield from schema.view(transaction, name))) is not None:
            record = access.record("view", view)
            require(record, letters)
            if (name, letters) not in visited:
                visited.add((name, letters))
                owner = access.of_role(record.owner)
                needs = dict.fromkeys(_needs(parse_view_query(view.text)))
                pending += [(source, each, owner) for source, letter in needs for each in (letter, letters)]
        elif (sequence := (yield from schema.sequence(transaction, name))) is not None:
            require(access.record("sequence", sequence), letters)
        elif name.endswith(ROW_KEY_SUFFIX):
            pending.append((name.removesuffix(ROW_KEY_SUFFIX), letters, reader))


def _is_being_created(table: Table, state: TransactionState) -> bool:
    """Return whether a table is new in this transaction. CREATE TABLE AS fills one before it has a record."""
    return table.storage_id == table.id and state.transaction.is_unpublished(table.prefix)


def check_default(column: Column, sequence: Sequence, access: Access) -> None:
    """Raise 42501 unless a default may draw from a sequence. That of an identity column needs no privilege.

    Neither does a column's own sequence before it has a record, as during ADD COLUMN.
    """
    is_identity = column.identity not in ("", "serial") or column.autoincrement
    if column.sequence != sequence.name or not (is_identity or access.find(sequence.id) is None):
        access.require(access.record("sequence", sequence), p.USAGE + p.UPDATE)


def _needs(statement: object) -> Iterator[tuple[str, str]]:
    """Yield each name in a statement with a privilege. Any use other than as the target of a write needs SELECT."""
    writes: list[ast.Insert | ast.Update | ast.Delete] = [
        *find_nodes(statement, ast.Insert),
        *find_nodes(statement, ast.Update),
        *find_nodes(statement, ast.Delete),
    ]
    for write in writes:
        yield from ((write.table.name, letter) for letter in _write_privileges(write))
    # MERGE reads its target, whose name it shares with its actions.
    only_written = {id(each.table) for each in writes} - {id(each.table) for each in find_nodes(statement, ast.Merge)}
    yield from ((each.name, p.SELECT) for each in find_nodes(statement, ast.TableName) if id(each) not in only_written)
    for select in find_nodes(statement, ast.Select):
        yield from ((name, p.UPDATE) for name in locked_names(select))


def _write_privileges(write: ast.Insert | ast.Update | ast.Delete) -> str:
    """Return the privileges that a write needs on its target. They include SELECT if it may read a column."""
    read: list[object] = [write.returning]
    if isinstance(write, ast.Insert):
        letters = p.INSERT
        if write.conflict is not None:
            letters += p.UPDATE if write.conflict.assignments is not None else ""
            letters += p.SELECT if write.conflict.target or write.conflict.constraint else ""
    elif isinstance(write, ast.Update):
        letters = p.UPDATE
        read += [write.where, write.others and write.others.joins, *(value for _, value in write.assignments)]
    else:
        letters = p.DELETE
        read += [write.where, write.others and write.others.joins]
    reads_column = any(find_nodes(tuple(read), kind) for kind in (ast.Column, ast.Star))
    return letters + p.SELECT if reads_column else letters
