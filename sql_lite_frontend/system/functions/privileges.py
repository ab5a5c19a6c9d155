"""The has_*_privilege functions. They report the union of a user's cluster-wide roles and its grants."""

import re
from collections.abc import Callable
from functools import partial

from argosy.ranges.placement.protocol.access import SqlRole, User
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.storage.privileges import UNMANAGED_DATABASE
from argosy.sql.system import builtins
from argosy.sql.system.context import SystemContext
from argosy.sql.system.functions.definitions import find_relation, require_attribute
from argosy.sql.system.functions.lookup import to_alias, type_name
from argosy.sql.system.objects import NAMESPACES
from argosy.sql.system.roles import acl_name
from argosy.txn.access.privileges import EVERYONE, PRIVILEGE_NAMES, Record, roles_of

_NOBODY = User("", 0)
_EVERYONE = User(PUBLIC, 0, sql=SqlRole(EVERYONE))
_COLUMN_WRITES = "insert update references"
# For each kind of object, the privileges of a user who may read, of one who may write, and those that need a grant.
_PRIVILEGES = {
    "table": ("select", f"{_COLUMN_WRITES} delete truncate trigger maintain", ""),
    "any_column": ("select", _COLUMN_WRITES, ""),
    "sequence": ("select", "usage update", ""),
    "schema": ("usage", "create", ""),
    "database": ("connect", "create", "temp temporary"),
    "function": ("execute", "", ""),
    "tablespace": ("", "create", ""),
    **dict.fromkeys(("type", "language", "server", "foreign_data_wrapper"), ("usage", "", "")),
}
# For each code of `acldefault`, the letters of the privileges that everyone has, and of those that the owner has.
_DEFAULT_ACLS = {
    "c": ("", ""), "r": ("", "arwdDxtm"), "s": ("", "rwU"), "d": ("Tc", "CTc"), "f": ("X", "X"), "l": ("U", "U"),
    "L": ("", "rw"), "n": ("", "UC"), "p": ("", "sA"), "t": ("", "C"), "F": ("", "U"), "S": ("", "U"), "T": ("U", "U"),
}  # fmt: skip
_LETTERS = {name.lower(): letter for letter, name in PRIVILEGE_NAMES.items()} | {"temp": "T"}
_ACL_ITEM = re.compile(r"([^=]*+)=([A-Za-z*]*+)/(.+)")
_GRANT_OPTION = " with grant option"


def _role(context: SystemContext, user: str | int) -> User:
    """Return the rights of a user. One that the session may not know about does not exist for it."""
    if isinstance(user, int) or user == PUBLIC:
        return context.roles.users.get(user, _NOBODY) if isinstance(user, int) else _EVERYONE
    for each in context.roles.users.values():
        if each.name == user:
            return each
    raise SqlError("42704", f'role "{user[:63]}" does not exist')


def _holds_any(role: User, kind: str, privileges: str, is_writable: bool) -> bool:
    reads, writes, unavailable = (each.split() for each in _PRIVILEGES[kind])
    held = False
    for each in (each.strip().lower() for each in privileges.split(",")):
        name = each.removesuffix(_GRANT_OPTION)
        if name not in (*reads, *writes, *unavailable):
            raise SqlError("22023", f'unrecognized privilege type: "{each[:63]}"')
        has_right = (
            role.reads_all_tables if name in reads else name in writes and role.writes_all_tables and is_writable
        )
        held = held or (has_right and (name == each or role.is_admin))
    return held


def _is_writable(context: SystemContext, kind: str, target: str | int) -> bool | None:
    """Return whether the `write` role applies to an object, or None if no object has this OID."""
    if kind in ("table", "any_column", "sequence"):
        relation = find_relation(context, target)
        if relation is not None and kind == "sequence" and relation.kind != "S":
            raise SqlError("42809", f'"{relation.name}" is not a sequence')
        return None if relation is None else relation.schema not in SYSTEM_SCHEMAS
    if kind == "type":
        return False if type_name(context, to_alias("regtype", context, target)) else None
    if kind == "function":
        oid: int = to_alias("regprocedure", context, target)
        return False if oid in builtins.functions() or oid in context.objects.routines else None
    builtin = {"schema": context.objects.namespaces, "language": builtins.LANGUAGES, "tablespace": builtins.TABLESPACES}
    oids_by_name = context.databases if kind == "database" else builtin.get(kind, {})
    if isinstance(target, str) and target not in oids_by_name:
        state = {"schema": "3F000", "database": "3D000"}.get(kind, "42704")
        raise SqlError(state, f'{kind.replace("_", " ")} "{target[:63]}" does not exist')
    oid = oids_by_name[target] if isinstance(target, str) else target
    return (
        (kind != "schema" or oid not in map(NAMESPACES.get, SYSTEM_SCHEMAS)) if oid in oids_by_name.values() else None
    )


def _has_privilege(kind: str, context: SystemContext, *arguments: Value) -> bool | None:
    user, (target, privileges) = arguments[0] if len(arguments) == 3 else context.roles.own_oid, arguments[-2:]
    role, is_writable = _role(context, user), _is_writable(context, kind, target)
    if is_writable is None:
        return None
    if _holds_any(role, kind, privileges, is_writable):
        return True
    if role.sql is None:
        return False
    if not is_writable or kind in ("language", "tablespace"):  # Every role may read and use what cannot have grants.
        return any(each.strip().lower() in _PRIVILEGES[kind][0].split() for each in privileges.split(","))
    return _is_granted(context, role.sql, _record(context, kind, target), privileges)


def _record(context: SystemContext, kind: str, target: str | int) -> Record:
    """Return the record of a database, a schema or a relation that exists."""
    if kind == "database":
        name = next(name for name, oid in context.databases.items() if target in (name, oid))
        return context.database_record(name) or UNMANAGED_DATABASE
    if kind == "schema":
        return context.roles.of_oid(context.objects.namespaces[target] if isinstance(target, str) else target, kind)
    relation = find_relation(context, target)
    assert relation is not None, "the caller has found the relation"
    return context.roles.of_relation(relation)


def _is_granted(context: SystemContext, role: SqlRole, record: Record, privileges: str) -> bool:
    access = context.roles.access.of_role(role.id)
    roles = (access.in_database(record) if record.kind == "database" else access).roles
    options = record._replace(acl=tuple(each for each in record.items if each.is_grantable))
    for each in (each.strip().lower() for each in privileges.split(",")):
        letter = _LETTERS[each.removesuffix(_GRANT_OPTION)]
        if not each.endswith(_GRANT_OPTION):
            if record.allows(roles, letter):
                return True
        elif record.owner in roles or options.allows(roles, letter):
            return True
    return False


def _has_column_privilege(context: SystemContext, *arguments: Value) -> bool | None:
    user, table, column, privileges = (context.roles.own_oid, *arguments)[-4:]
    relation = find_relation(context, table)
    if relation is None:
        return None
    number = require_attribute(relation, column).number if isinstance(column, str) else column
    exists = 1 <= number <= len(relation.attributes)
    return _has_privilege("any_column", context, user, table, privileges) if exists else None


def _has_role(context: SystemContext, *arguments: Value) -> bool:
    user, other, mode = (context.roles.own_oid, *arguments)[-3:]
    role = _role(context, user)
    group = _role(context, other)
    if group is role or role.is_admin:
        return True
    if role.sql is None or group.sql is None or "option" in str(mode).lower():
        return False
    access = context.roles.access
    return group.sql.id in roles_of(access.rules, role.sql.id, access.database.owner, "member" not in str(mode).lower())


def _default_acl(context: SystemContext, code: str, owner_oid: int) -> Array:
    """Return the list for which a NULL in a column such as relacl stands."""
    if code not in _DEFAULT_ACLS:
        raise SqlError("22023", f"unrecognized object type abbreviation: {code}")
    owner = acl_name(context.roles.users[owner_oid].name) if owner_oid in context.roles.users else str(int(owner_oid))
    grants = zip(("", owner), _DEFAULT_ACLS[code], strict=True)
    return Array(f"{grantee}={letters}/{owner}" for grantee, letters in grants if letters)


def _explode_acl(context: SystemContext, acl: Array) -> list[tuple[int, int, str, bool]]:
    """Return the grantor, the grantee, the privilege and the grant option of each privilege in a list."""
    rows = []
    for item in filter(None, acl.items):
        if (match := _ACL_ITEM.fullmatch(item)) is None:
            raise SqlError("22P02", f'invalid input syntax for type aclitem: "{item[:80]}"')
        names = [each if each[:1] in ("", '"') or each.isdigit() else quote_name(each) for each in (match[1], match[3])]
        grantee, grantor = (int(to_alias("regrole", context, each or "-")) for each in names)
        rows += [
            (grantor, grantee, name, f"{code}*" in match[2])
            for code, name in PRIVILEGE_NAMES.items()
            if code in match[2]
        ]
    return rows


def _row_security_active(context: SystemContext, table: str | int) -> bool:
    relation = find_relation(context, table)
    return relation is not None and relation.has_row_security and context.roles.access.hides_rows(relation.source)


FUNCTIONS: dict[str, Callable[..., Value]] = {
    **{f"has_{kind}_privilege": partial(_has_privilege, kind) for kind in _PRIVILEGES},
    "has_column_privilege": _has_column_privilege,
    "acldefault": _default_acl,
    "aclexplode": _explode_acl,
    "pg_has_role": _has_role,
    "row_security_active": _row_security_active,
}
