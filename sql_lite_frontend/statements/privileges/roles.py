"""CREATE, ALTER and DROP ROLE, and memberships. They change the users of `argosy auth`."""

import re
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.ranges.placement.protocol.access import ADMIN, AccessRules, SqlRole
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.executor.privileges import committed_rules, rules_of
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser.schema import privileges
from argosy.sql.statements.privileges import users
from argosy.sql.statements.privileges.objects import manage
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.databases import (
    DEFAULT_DATABASE_ID,
    DEFAULT_NAMES,
    created_databases,
)
from argosy.sql.storage.login_settings import DATABASE_SETTINGS_MAX
from argosy.sql.storage.privileges import (
    RecordStore,
    database_id_of,
)
from argosy.txn.access import editing
from argosy.txn.access import privileges as p
from argosy.txn.access.grants_follower import scan_records
from argosy.txn.access.passwords import PASSWORD_BYTES_MAX, SALT_BYTES, derive_verifier
from argosy.txn.access.privileges import Record
from argosy.txn.client.transaction import KvTransaction

SETTINGS_BYTES_MAX: Final = 2_048  # A user can set its own, and all users share the space of the rules.
DEPENDENTS_SHOWN: Final = 20


def change_roles(context: SchemaContext, statement: privileges.RoleChange) -> Coro[None]:
    """Execute a statement on roles. Raises SqlError."""
    state = context.state
    yield from users.fetch_users(state)
    match statement:
        case privileges.CreateRole():
            _create(context, statement)
            created = yield from created_databases(context.transaction)
            for each in DEFAULT_NAMES:  # Every role can connect to these.
                yield from manage(RecordStore(context.transaction, created.get(each, DEFAULT_DATABASE_ID)))
        case privileges.AlterRole():
            _alter(state, statement)
        case privileges.SetRoleDefault():
            _set_default(state, statement)
        case privileges.GrantRole():
            _change_members(state, statement)
            users.warn_if_unenforced(state, statement.members)
        case privileges.DropRole():
            _require_manager(state, "drop role")
            for name in statement.names:
                if statement.if_exists and rules_of(state).find(name) is None:
                    state.session.notify(f'role "{name}" does not exist, skipping')
                else:
                    yield from _drop(state, name)


def _builtin_id(rules: AccessRules, name: str) -> int | None:
    """Return the id of a built-in role, unless `argosy auth` has given its name to a user."""
    return None if rules.find(name) else p.BUILTIN_ROLES.get(name)


def _has_cluster_rights(rules: AccessRules, name: str) -> bool:
    if _builtin_id(rules, name):
        return True
    user = users.existing_user(rules, name)
    roles = p.roles_of(rules, user.sql.id, only_inherited=False) if user.sql else frozenset()
    return bool(user.grants) or not roles.isdisjoint(p.BUILTIN_ROLES.values())


def _require_manager(state: TransactionState, action: str, target: str = "", needs_admin: bool = False) -> None:
    """Raise 42501 unless the session may manage a role. Only an admin manages one with cluster-wide rights."""
    rules = committed_rules(state)
    backend = state.session.backend
    if backend is None or not backend.user_number:  # The nodes require an admin of such a client.
        return
    user = rules.find(backend.user)
    if user is not None and user.number == backend.user_number:
        needs_admin = needs_admin or bool(target and _has_cluster_rights(rules_of(state), target))
        if user.is_admin or (user.sql is not None and user.sql.creates_roles and not needs_admin):
            return
    raise SqlError("42501", f"permission denied to {action}")


def _check_name(name: str) -> None:
    if name.startswith("pg_"):
        raise SqlError("42939", f'role name "{name}" is reserved')
    if not is_user_name(name):
        raise SqlError("42602", f"a role name must have {USER_NAME_RULE}")


def _create(context: SchemaContext, statement: privileges.CreateRole) -> None:
    state = context.state
    name = statement.name
    _require_manager(state, "create role", needs_admin=bool(statement.options.is_superuser))
    _check_name(name)
    role = users.new_role(keys.new_version(context.rng) + name.encode())

    def add(rules: AccessRules) -> AccessRules:
        users.require_unused(rules, name)
        rules = editing.add_user(name, (), "", rules)
        return editing.with_user(rules, users.existing_user(rules, name).replace(sql=role))

    users.edit_rules(state, add)
    _apply_options(state, name, statement.options)
    _change_members(state, privileges.GrantRole(True, statement.member_of, (name,)))
    _change_members(state, privileges.GrantRole(True, (name,), statement.members))


def _alter(state: TransactionState, statement: privileges.AlterRole) -> None:
    options = statement.options
    name = statement.name or users.own_name(state)
    users.existing_user(rules_of(state), name)
    if name != users.own_name(state) or options.attributes or options.is_superuser is not None:
        _require_manager(state, "alter role", name, needs_admin=bool(options.is_superuser))
    if statement.new_name:
        if name == users.own_name(state):
            raise SqlError("0A000", "session user cannot be renamed")
        _check_name(statement.new_name)
        users.edit_user(state, name, lambda user: user.replace(name=statement.new_name))
    _apply_options(state, name, options)


def _apply_options(state: TransactionState, name: str, options: privileges.RoleOptions) -> None:
    if options.attributes:
        _edit_role(state, name, lambda role: role.replace(**dict(options.attributes)))
    if options.password is not None:
        verifier = _verifier(options.password, keys.new_version(state.transaction.database.router.rng))
        users.edit_user(state, name, lambda user: user.replace(verifier=verifier))
    if options.is_superuser is not None:
        others = tuple(each for each in users.existing_user(rules_of(state), name).grants if each != ADMIN)
        users.edit_user(
            state, name, lambda user: user.replace(grants=(*others, ADMIN) if options.is_superuser else others)
        )


def _edit_role(state: TransactionState, name: str, change: Callable[[SqlRole], SqlRole]) -> None:
    role = users.role_of(state, name)
    users.edit_user(state, name, lambda user: user.replace(sql=change(user.sql or role)))


def _verifier(password: str, seed: bytes) -> str:
    if not password or password.startswith("SCRAM-SHA-256$"):
        return password
    if re.fullmatch("md5[0-9a-f]{32}", password):
        raise SqlError("0A000", "MD5 passwords are not supported", hint="give the password, or a SCRAM verifier")
    if len(password.encode()) > PASSWORD_BYTES_MAX:
        raise SqlError("22023", f"a password can have at most {PASSWORD_BYTES_MAX} bytes")
    return derive_verifier(password.encode(), blake2b(seed, digest_size=SALT_BYTES).digest()).to_text()


def _set_default(state: TransactionState, statement: privileges.SetRoleDefault) -> None:
    name = statement.name or users.own_name(state)
    if name != users.own_name(state) or users.existing_user(rules_of(state), name).sql is None:
        _require_manager(state, "alter role", name)
    names = [statement.setting] if statement.setting else list(dict(users.role_of(state, name).settings))
    values = {each: state.session.checked_default(each, statement.value) for each in names}

    def change(role: SqlRole) -> SqlRole:
        settings = tuple(
            (each, value) for each, value in {**dict(role.settings), **values}.items() if value is not None
        )
        if len(settings) > DATABASE_SETTINGS_MAX or len(repr(settings).encode()) > SETTINGS_BYTES_MAX:
            limits = f"{DATABASE_SETTINGS_MAX} settings of {SETTINGS_BYTES_MAX} bytes in all"
            raise SqlError("54000", f"a role can have at most {limits}")
        return role.replace(settings=settings)

    _edit_role(state, name, change)


def _change_members(state: TransactionState, statement: privileges.GrantRole) -> None:
    for name in statement.roles:
        for member in (each or users.own_name(state) for each in statement.members):
            _require_manager(state, f'grant or revoke role "{name}"', name)
            group_id = _builtin_id(rules_of(state), name) or users.role_of(state, name).id
            member_id = users.role_of(state, member).id
            if statement.is_grant and member_id in p.roles_of(rules_of(state), group_id, only_inherited=False):
                raise SqlError("0LP01", f'role "{name}" is a member of role "{member}"')
            _edit_role(state, member, partial(_with_membership, group_id, statement.is_grant))


def _with_membership(group_id: int, is_member: bool, role: SqlRole) -> SqlRole:
    others = tuple(each for each in role.member_of if each != group_id)
    return role.replace(member_of=(*others, group_id) if is_member else others)


def _drop(state: TransactionState, name: str) -> Coro[None]:
    if name in ("", users.own_name(state)):
        raise SqlError("55006", "current user cannot be dropped")
    role = users.existing_user(rules_of(state), name).sql
    _require_manager(state, "drop role", name)
    if role is not None and (dependents := (yield from _dependents(state.transaction, role.id))):
        message = f'role "{name}" cannot be dropped because some objects depend on it'
        error = SqlError("2BP01", message, hint="run REASSIGN OWNED and then DROP OWNED in each of those databases")
        raise error.for_postgres(detail="\n".join(dependents[:DEPENDENTS_SHOWN]))
    users.edit_user(state, name, lambda _: None)


def _dependents(transaction: KvTransaction, role_id: int) -> Coro[list[str]]:
    """Describe the objects whose records name a role. Those of other databases are only counted."""
    databases = {DEFAULT_NAMES[0]: DEFAULT_DATABASE_ID} | (yield from created_databases(transaction))
    found = []
    for database, database_id in databases.items():
        records = [
            each for each in (yield from scan_records(transaction, database_id)).values() if _names(each, role_id)
        ]
        if database_id == database_id_of(transaction):
            for each in records:
                found.append(
                    f"{'owner of' if each.owner == role_id else 'privileges for'} {each.kind} {bare_name(each.name)}"
                )
        elif records:
            found.append(f"{len(records)} in database {database}")
    return found


def _names(record: Record, role_id: int) -> bool:
    items = [*record.items, *(item for each in record.defaults for item in each.acl)]
    return role_id in (record.owner, *(each.creator for each in record.defaults), *(each.grantee for each in items))
