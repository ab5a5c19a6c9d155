"""GRANT, REVOKE and ALTER DEFAULT PRIVILEGES."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.executor.privileges import read_access, rules_of
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser.schema import privileges
from argosy.sql.statements.namespaces.kinds import KINDS
from argosy.sql.statements.privileges import acl, objects, users
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage.namespaces import RELATIONS
from argosy.sql.storage.privileges import (
    DATABASE_OWNER_NAME,
    UNMANAGED_DATABASE,
    Access,
    RecordStore,
)
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Acl, AclItem, DefaultAcl, Record

_LETTERS: Final = {name.lower(): letter for letter, name in p.PRIVILEGE_NAMES.items()} | {"temp": p.TEMPORARY}


def grant(context: SchemaContext, statement: privileges.Grant) -> Coro[None]:
    """Execute GRANT or REVOKE. Raises SqlError."""
    state = context.state
    if statement.is_grant and statement.kind == "schema":
        statement = yield from _applicable(context, statement)
    else:
        statement = yield from _for_known_roles(state, statement)
    if not statement.grantees:
        if statement.kind != "database":
            yield from _targets(context, statement)
        return
    yield from users.fetch_users(state)
    access = yield from read_access(state)
    if statement.kind == "database":
        for name in statement.names:
            store = yield from objects.database_store(state, name)
            if (yield from store.get(p.DATABASE)) is None:
                access.require(UNMANAGED_DATABASE._replace(name=name), p.CREATE)
            database = yield from objects.manage(store)
            _change(store, database, statement, access.in_database(database), state)
    else:
        store = objects.own_store(context)
        if not access.is_limited:
            yield from objects.manage(store)
        for record in (yield from _targets(context, statement)):
            _change(store, record, statement, access, state)
    users.warn_if_unenforced(state, [each for each in statement.grantees if each != PUBLIC or not statement.is_grant])


def _applicable(context: SchemaContext, statement: privileges.Grant) -> Coro[privileges.Grant]:
    """Return GRANT ... ON SCHEMA without the grantees for which it can have no effect."""
    yield from _targets(context, statement)
    if not set(statement.privileges) <= {"usage", "create"}:
        context.state.session.warn("no privileges were granted, because a schema has only USAGE and CREATE", "01007")
        return replace(statement, grantees=())
    builtin = [DATABASE_OWNER_NAME] if statement.grant_option else [DATABASE_OWNER_NAME, PUBLIC]
    return (yield from _for_known_roles(context.state, statement, builtin, tolerates_unknown=True))


def _for_known_roles(
    state: TransactionState, statement: privileges.Grant, builtin: Sequence[str] = (), tolerates_unknown: bool = False
) -> Coro[privileges.Grant]:
    grantees = []
    for each in statement.grantees:
        if (yield from users.can_apply(state, each, builtin, tolerates_unknown)):
            grantees.append(each)
    return replace(statement, grantees=tuple(grantees))


def _targets(context: SchemaContext, statement: privileges.Grant) -> Coro[list[Record]]:
    records = []
    names = []
    for written in dict.fromkeys(statement.names):
        if statement.kind == "schema":
            records.append((yield from objects.schema_record(context, written)))
        elif statement.for_all:
            yield from objects.schema_record(context, written)
            for kind in KINDS:
                if kind.word in (("table", "view") if statement.kind == "table" else ("sequence",)):
                    names += yield from kind.names(context, written)
        else:
            names.append((yield from context.find(RELATIONS, written)))
    for name in names:
        found = yield from objects.find_object(context, RELATIONS, name)
        if found is None:
            raise SqlError("42P01", f'relation "{name}" does not exist')
        if statement.kind == "sequence" and found.kind != "sequence":
            raise SqlError("42809", f'"{bare_name(name)}" is not a sequence')
        records.append((yield from objects.current_record(context, found)))
    return records


def _letters(statement: privileges.Grant, kind: str) -> str:
    """Return the privileges of a statement for one kind of object. GRANT ON TABLE can name a sequence."""
    for name in statement.privileges:
        if name not in _LETTERS:
            raise SqlError("42601", f'unrecognized privilege type "{name}"')
        if _LETTERS[name] not in p.ALL_PRIVILEGES[kind] + p.ALL_PRIVILEGES[statement.kind]:
            raise SqlError("0LP01", f"invalid privilege type {name.upper()} for {statement.kind}")
    named = {_LETTERS[name] for name in statement.privileges}
    return "".join(each for each in p.ALL_PRIVILEGES[kind] if each in named or not named)


def _change(
    store: RecordStore, record: Record, statement: privileges.Grant, access: Access, state: TransactionState
) -> None:
    letters = _letters(statement, record.kind)
    grantors = dict.fromkeys(letters, record.owner)
    if not access.owns(record):
        access.require(record, p.ALL_PRIVILEGES[record.kind])
        options = [each for each in record.items if each.is_grantable and each.grantee in access.roles]
        grantors = {each.letter: each.grantee for each in options if each.letter in letters}
    if not grantors or (statement.privileges and len(grantors) < len(letters)):
        result = "were granted" if statement.is_grant else "could be revoked"
        message = f'{"not all" if grantors else "no"} privileges {result} for "{bare_name(record.name)}"'
        state.session.warn(message, "01007" if statement.is_grant else "01006")
    if not grantors:
        return
    changed = _applied(record.items, statement, grantors, state)
    kept = acl.supported(changed, record.owner)
    if kept != changed and not statement.cascade:
        raise SqlError("2BP01", "dependent privileges exist", hint="use CASCADE to revoke them too")
    store.put(record._replace(acl=kept))


def _applied(old: Acl, statement: privileges.Grant, grantors: Mapping[str, int], state: TransactionState) -> Acl:
    """Return a list of privileges after a statement. `grantors` has the role that gives or takes each letter."""
    if statement.is_grant and statement.grant_option and PUBLIC in statement.grantees:
        raise SqlError("0LP01", "grant options can only be granted to roles")
    items = []
    for name in statement.grantees:
        user = rules_of(state).find(name)
        if not statement.is_grant and user is not None and user.sql is None and name != users.own_name(state):
            continue  # It has nothing to lose, and must not become a member of PUBLIC.
        grantee = p.EVERYONE if name == PUBLIC else users.role_id_of(state, name)
        items += [AclItem(grantee, letter, grantor, statement.grant_option) for letter, grantor in grantors.items()]
    return acl.merged((*old, *items)) if statement.is_grant else acl.without(old, items, statement.grant_option)


def alter_default_privileges(context: SchemaContext, statement: privileges.AlterDefaultPrivileges) -> Coro[None]:
    """Execute ALTER DEFAULT PRIVILEGES. Raises SqlError."""
    state = context.state
    kind = statement.action.kind
    statement = replace(statement, action=(yield from _for_known_roles(state, statement.action)))
    if not statement.action.grantees:
        return
    yield from users.fetch_users(state)
    access = yield from read_access(state)
    if access.database is UNMANAGED_DATABASE:
        access.require_owner(access.database)
    store = objects.own_store(context)
    for name in statement.creators:
        creator = users.role_id_of(state, name)
        access.require_member(creator, name)
        grantors = dict.fromkeys(_letters(statement.action, kind), creator)
        for schema in statement.schemas or ("",):
            database = yield from objects.manage(store)
            holder = (yield from objects.schema_record(context, schema)) if schema else database
            changed = _applied(acl.default_acl(holder, creator, kind), statement.action, grantors, state)
            others = tuple(each for each in holder.defaults if (each.creator, each.kind) != (creator, kind))
            holder = holder._replace(defaults=others)
            if set(changed) != set(acl.default_acl(holder, creator, kind)):
                holder = holder._replace(defaults=(*others, DefaultAcl(creator, kind, changed)))
            store.put(holder)
    users.warn_if_unenforced(state, statement.action.grantees)
