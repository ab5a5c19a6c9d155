"""OWNER TO, the owners and names of databases, REASSIGN OWNED and DROP OWNED."""

from collections.abc import Collection

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.sql_layout import TEMPLATE_DATABASE_ID
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.privileges import is_limited, read_access
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes, enums_and_extensions, namespaces, privileges, routines
from argosy.sql.statements.namespaces.creation import schema_exists
from argosy.sql.statements.privileges import acl, objects, users
from argosy.sql.statements.routines.functions import find_function
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    catalog_prefix,
    created_databases,
    rename_database,
)
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.namespaces import RELATIONS, TYPES
from argosy.sql.storage.privileges import (
    DATABASE_OWNER_NAME,
    UNMANAGED_DATABASE,
    Access,
    RecordStore,
    record_key,
)
from argosy.txn.access import privileges as p
from argosy.txn.access.grants_follower import scan_records
from argosy.txn.access.privileges import Acl, Record
from argosy.txn.activity.client import RETRY_SECONDS, describe_silence, find_gateways

DISCONNECT_SECONDS = 2.0  # for the sessions that are ending when their database is renamed


def run_with_owner[T](context: SchemaContext, statement: privileges.WithOwner, rest: Coro[T]) -> Coro[T]:
    """Run the `rest` of a statement, and then give its object the new owner. Raises SqlError."""
    state = context.state
    inner = statement.statement
    is_skipped = (
        isinstance(inner, namespaces.CreateSchema)
        and inner.if_not_exists
        and (yield from schema_exists(context, inner.name or users.own_name(state)))
    )
    result = yield from rest
    records = [] if is_skipped else (yield from _targets(context, statement))
    if not records or not (yield from users.can_apply(state, statement.owner, [DATABASE_OWNER_NAME])):
        return result
    access = yield from read_access(state)
    access.require_owner(records[0])
    owner = _new_owner(state, statement.owner, access)
    if owner == records[0].owner or (owner == p.NO_OWNER and access.database is UNMANAGED_DATABASE):
        return result
    if isinstance(inner, (changes.Alter, ast.AlterSequence)) and records[0].kind == "sequence":
        sequence = yield from context.schema.sequence(context.transaction, records[0].name)
        if sequence is not None and sequence.owner_id:
            state.session.warn(f'sequence "{sequence.name}" keeps the owner of its table')
            return result
    if records[0].kind == "schema":
        access.require(access.database, p.CREATE)
    elif access.is_limited:
        access.of_role(owner).require(access.schema(records[0].schema_id), p.CREATE)
    store = objects.own_store(context)
    yield from objects.manage(store)
    for each in records:
        store.put(acl.with_owner(each, owner))
    users.warn_if_unenforced(state, [statement.owner])
    return result


def _new_owner(state: TransactionState, name: str, access: Access) -> int:
    if name in ("", users.own_name(state)):
        return access.role_id
    owner = users.role_id_of(state, name)
    access.require_member(owner, name)
    return owner


def _targets(context: SchemaContext, statement: privileges.WithOwner) -> Coro[list[Record]]:
    """Return the record of a statement's object, if it has one, followed by those of its sequences."""
    found: objects.Owned | None
    match inner := statement.statement:
        case namespaces.CreateSchema():
            return [(yield from objects.schema_record(context, inner.name or users.own_name(context.state)))]
        case namespaces.AlterSchema():
            return [(yield from objects.schema_record(context, inner.names[0]))]
        case routines.AlterFunction():
            found = objects.Owned("function", (yield from find_function(context, inner.signature)))
        case enums_and_extensions.AlterEnum():
            found = yield from objects.find_object(context, TYPES, (yield from context.find(TYPES, inner.name)))
        case _:
            written = (inner.target if isinstance(inner, changes.Alter) else inner.name).written
            found = yield from objects.find_object(context, RELATIONS, (yield from context.find(RELATIONS, written)))
    if found is None:
        return []
    records = [(yield from objects.current_record(context, found))]
    for column in found.descriptor.columns if isinstance(found.descriptor, Table) else ():
        if column.sequence and (sequence := (yield from objects.find_object(context, RELATIONS, column.sequence))):
            records.append((yield from objects.current_record(context, sequence)))
    return records


def require_database_owner(state: TransactionState, name: str) -> Coro[None]:
    """Raise 42501 unless the session has the rights of a database's owner. Raises 3D000."""
    if is_limited(state):
        store = yield from objects.database_store(state, name)
        database = (yield from store.get(p.DATABASE)) or UNMANAGED_DATABASE._replace(name=name)
        (yield from read_access(state)).in_database(database).require_owner(database)


def require_database_creator(state: TransactionState, action: str = "create") -> None:
    """Raise 42501 unless the session may create databases."""
    if is_limited(state) and not users.role_of(state, users.own_name(state)).creates_databases:
        raise SqlError("42501", f"permission denied to {action} database")


def own_new_database(state: TransactionState, name: str, template: str, owner_name: str) -> Coro[None]:
    """Give a database that was just created its owner, and the records of its template."""
    if owner_name and not (yield from users.can_apply(state, owner_name)):
        owner_name = ""
    ids = yield from created_databases(state.transaction)
    owner = _new_database_owner(state, owner_name, (yield from read_access(state)))
    copied = (yield from scan_records(state.transaction, ids[template])) if template in ids else {}
    store = RecordStore(state.transaction, ids[name])
    for each in copied:  # The copy of the catalog has them under the id of the template.
        store.transaction.delete(catalog_prefix(ids[name]) + record_key(ids[template], each))
    if copied or owner != p.NO_OWNER:
        store.put((yield from objects.manage(store, copied))._replace(owner=owner))
    if owner_name and owner != p.NO_OWNER:
        users.warn_if_unenforced(state, [owner_name])


def _new_database_owner(state: TransactionState, name: str, access: Access) -> int:
    if name == DATABASE_OWNER_NAME:
        raise SqlError("0LP01", f"{name} cannot own a database")
    return _new_owner(state, name, access)


def set_database_owner(context: SchemaContext, statement: privileges.SetDatabaseOwner) -> Coro[None]:
    """Execute ALTER DATABASE ... OWNER TO. Raises SqlError."""
    state = context.state
    yield from users.fetch_users(state)
    yield from require_database_owner(state, statement.name)
    owner = _new_database_owner(state, statement.owner, (yield from read_access(state)))
    store = yield from objects.database_store(state, statement.name)
    if (record := (yield from store.get(p.DATABASE))) is not None and record.owner == owner:
        return
    require_database_creator(state)
    store.put(acl.with_owner((yield from objects.manage(store)), owner))
    users.warn_if_unenforced(state, [statement.owner])


def rename_owned_database(context: SchemaContext, statement: privileges.RenameDatabase) -> Coro[None]:
    """Execute ALTER DATABASE ... RENAME TO. Raises SqlError."""
    state = context.state
    yield from require_database_owner(state, statement.name)
    require_database_creator(state, "rename")
    database_id = yield from rename_database(statement.name, statement.new_name, state.transaction)
    if database_id == objects.own_store(context).database_id:
        raise SqlError("0A000", "current database cannot be renamed")
    yield from _require_no_sessions(state, database_id, statement.name)
    store = RecordStore(state.transaction, database_id)
    if (record := (yield from store.get(p.DATABASE))) is not None:
        store.put(record._replace(name=statement.new_name))


def _require_no_sessions(state: TransactionState, database_id: int, name: str) -> Coro[None]:
    """Raise 55006 if a database keeps a session, which would go on writing to it after a copy has taken its name."""
    router = state.transaction.database.router
    gateways = yield from find_gateways(router)
    deadline = router.now() + DISCONNECT_SECONDS
    while True:
        is_used, silent = yield from gateways.has_sessions_in(database_id)
        if not is_used:
            break
        if router.now() >= deadline:
            hint = "stop its applications, or end their sessions with pg_terminate_backend"
            raise SqlError("55006", f'database "{name}" is being accessed by other users', hint=hint)
        yield Sleep(RETRY_SECONDS)
    if silent:
        state.session.warn(f"{describe_silence(silent)}, so sessions may still be using the database")


def release_owned(context: SchemaContext, statement: privileges.ReleaseOwned) -> Coro[None]:
    """Execute REASSIGN OWNED or DROP OWNED, for the objects of this database and for all databases themselves."""
    state = context.state
    yield from users.fetch_users(state)
    access = yield from read_access(state)
    roles = {_new_database_owner(state, each, access) for each in statement.roles}
    owner = None if statement.new_owner is None else _new_database_owner(state, statement.new_owner, access)
    if access.role_id in roles and not access.is_limited:
        roles.add(p.NO_OWNER)
    own = objects.own_store(context)
    if not access.is_limited and own.database_id != TEMPLATE_DATABASE_ID:
        yield from objects.manage(own)
    for database_id in (DEFAULT_DATABASE_ID, *(yield from created_databases(state.transaction)).values()):
        store = RecordStore(state.transaction, database_id)
        is_own = database_id == own.database_id
        records = (
            (yield from scan_records(state.transaction, database_id)).values()
            if is_own
            else [(yield from store.get(p.DATABASE))]
        )
        for each in filter(None, records):
            if owner is None:
                changed = _without_roles(each, roles, is_own)
            else:
                is_moved = each.owner in roles and (is_own or each.owner != p.NO_OWNER)
                changed = acl.with_owner(each, owner) if is_moved else each
            if changed != each:
                store.put(changed)


def _without_roles(record: Record, roles: Collection[int], with_defaults: bool) -> Record:
    if record.owner in roles and record.kind != "database":
        message = f"DROP OWNED cannot drop {record.kind} {record.name}"
        raise SqlError("0A000", message, hint="drop the role's objects, or run REASSIGN OWNED, first")

    def others(items: Acl, owner: int) -> Acl:
        return acl.supported(tuple(each for each in items if each.grantee not in roles or each.grantee == owner), owner)

    if with_defaults:
        kept = [
            each._replace(acl=others(each.acl, each.creator)) for each in record.defaults if each.creator not in roles
        ]
        record = record._replace(defaults=())
        record = record._replace(
            defaults=tuple(each for each in kept if each.acl != acl.default_acl(record, each.creator, each.kind))
        )
    return record._replace(acl=record.acl and others(record.acl, record.owner))
