"""The users that statements name, and the edits of them that wait for the commit (rule AC7)."""

from collections.abc import Callable, Collection
from hashlib import blake2b
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.access import FIRST_ROLE_ID, AccessRules, SqlRole, User
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.executor.privileges import is_limited, rules_of
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.storage.privileges import (
    DATABASE_OWNER_NAME,
)
from argosy.txn.access import editing
from argosy.txn.access import privileges as p
from argosy.txn.protocol.errors import ArgosyError, BadInput

_ROLE_ID_BYTES: Final = 7
# PostgreSQL's predefined roles, which cannot hold privileges on objects here.
_PREDEFINED_ROLES: Final = (
    "pg_checkpoint", "pg_create_subscription", "pg_execute_server_program", "pg_maintain", "pg_monitor",
    "pg_read_all_data", "pg_read_all_settings", "pg_read_all_stats", "pg_read_server_files", "pg_signal_backend",
    "pg_stat_scan_tables", "pg_use_reserved_connections", "pg_write_all_data", "pg_write_server_files",
)  # fmt: skip


def fetch_users(state: TransactionState) -> Coro[None]:
    """Let the session know the newest users."""
    database = state.transaction.database
    state.session.rules = yield from editing.read_rules(database.router, database.timeout)


def can_apply(
    state: TransactionState, name: str, builtin: Collection[str] = (), tolerates_unknown: bool = True
) -> Coro[bool]:
    """Return False, with a warning, if a statement should skip a predefined or an unknown role."""
    if not tolerates_unknown and name not in _PREDEFINED_ROLES:
        return True
    yield from fetch_users(state)
    if name in ("", own_name(state)) or name in builtin or rules_of(state).find(name):
        return True
    if name not in _PREDEFINED_ROLES and is_limited(state):
        return True
    state.session.warn(f'no owner or privilege was changed, because role "{name}" does not exist')
    return False


def own_name(state: TransactionState) -> str:
    """Return the name of the session's user, or an empty string if only the nodes know it."""
    return "" if state.session.backend is None else str(state.session.backend.user)


def existing_user(rules: AccessRules, name: str) -> User:
    """Return a user. Raises 42704 or 0A000."""
    if (user := rules.find(name)) is None:
        if name in p.BUILTIN_ROLES:
            raise SqlError("0A000", f'the built-in role "{name}" can only be granted to other roles, and revoked')
        raise SqlError("42704", f'role "{name}" does not exist')
    return user


def new_role(seed: bytes) -> SqlRole:
    """Return a role with the default attributes, and an id that follows from a unique seed."""
    return SqlRole(FIRST_ROLE_ID + int.from_bytes(blake2b(seed, digest_size=_ROLE_ID_BYTES).digest()))


def role_of(state: TransactionState, name: str) -> SqlRole:
    """Return the role of a user, and give it one if it has none. Concurrent calls choose the same id. Raises 42704."""
    user = existing_user(rules_of(state), name)
    if user.sql is not None:
        return user.sql
    role = new_role(state.transaction.database.router.cluster + f"{user.number}/{name}".encode())
    edit_user(state, name, lambda found: found.replace(sql=found.sql or role))
    return role


def role_id_of(state: TransactionState, name: str) -> int:
    """Return the id of an owner or a grantee other than PUBLIC. Raises 42704."""
    name = name or own_name(state)
    if name == own_name(state) and rules_of(state).find(name) is None and not is_limited(state):
        return p.NO_OWNER
    return p.DATABASE_OWNER if name == DATABASE_OWNER_NAME else role_of(state, name).id


def edit_rules(state: TransactionState, edit: editing.Edit) -> None:
    """Change the users for this transaction now, and for all others after its commit. Raises SqlError."""
    try:
        edit(rules_of(state)).marked().check()
    except (BadInput, ValueError) as error:
        raise SqlError("22023", str(error)) from None
    state.schedule(role_edits=(*state.pending.role_edits, edit))


def edit_user(state: TransactionState, name: str, change: Callable[[User], User | None]) -> None:
    """Replace a user, or remove it for None. The edit fails if the user is no longer the one that was checked."""
    checked = existing_user(rules_of(state), name)

    def edit(rules: AccessRules) -> AccessRules:
        user = existing_user(rules, name)
        is_same = user.number == checked.number if checked.sql is None else rules.find_role(checked.sql.id) is user
        if not is_same or user.grants != checked.grants:
            raise SqlError("55000", f'role "{name}" was changed concurrently')
        others = editing.remove_user(name, rules)
        if (changed := change(user)) is None:
            return others
        require_unused(others, changed.name)
        return editing.with_user(others, changed)

    edit_rules(state, edit)


def require_unused(rules: AccessRules, name: str) -> None:
    """Raise 42710 if a user has this name."""
    if rules.find(name) is not None:
        raise SqlError("42710", f'role "{name}" already exists')


def store_edits(state: TransactionState) -> Coro[None]:
    """Store the edits of a transaction that has committed. Raises SqlError."""

    def edit(rules: AccessRules) -> AccessRules:
        for each in state.pending.role_edits:
            rules = each(rules)
        return rules

    database = state.transaction.database
    try:
        state.session.rules = yield from editing.change_rules(database.router, edit, database.timeout)
    except ArgosyError as error:
        message = f"the transaction has committed, but its changes of roles were not confirmed: {error}"
        raise SqlError(
            error.state if isinstance(error, SqlError) else "40003", message, hint="check pg_roles"
        ) from None


def warn_if_unenforced(state: TransactionState, names: Collection[str]) -> None:
    """Warn of the named users whom a cluster-wide role exempts from their privileges."""
    for user in rules_of(state).users:
        if user.reads_all_tables and (user.name in names or (PUBLIC in names and not user.is_admin)):
            right = "read and change" if user.writes_all_tables else "read"
            state.session.warn(f"user {user.name} has a cluster-wide role, and can {right} all tables without grants")
