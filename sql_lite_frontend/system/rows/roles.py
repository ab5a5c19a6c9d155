"""The system tables about roles and default privileges."""

from collections.abc import Iterator
from itertools import count

from argosy.ranges.placement.protocol.access import SqlRole
from argosy.sql.base.arrays import Array
from argosy.sql.system.context import SystemContext
from argosy.sql.system.objects import DATABASE_OID, FIRST_ROLE_OID, OWNER_OID
from argosy.sql.system.rows.registry import Lifetime, Row, RowSource

HIDDEN_PASSWORD = "********"  # PostgreSQL shows this for every role, whether or not it has a password.
_FIRST_ROW_OID = 2 * FIRST_ROLE_OID  # No other table refers to a membership or to default privileges.
_KIND_CODES = dict(table="r", sequence="S", schema="n")


def _authorizations(context: SystemContext) -> Iterator[Row]:
    for oid, user in context.roles.users.items():
        role = user.sql or SqlRole(0, can_login=bool(user.verifier) or oid == OWNER_OID)
        yield dict(
            oid=oid, rolname=user.name, rolsuper=user.is_admin, rolinherit=role.inherits,
            rolcreaterole=user.is_admin or role.creates_roles, rolcanlogin=role.can_login,
            rolcreatedb=role.creates_databases or (user.writes_all_tables and role.can_login), rolreplication=False,
            rolbypassrls=False, rolconnlimit=role.connection_limit,
            rolconfig=Array(map("=".join, role.settings)) if role.settings else None,
        )  # fmt: skip


def _roles(context: SystemContext) -> Iterator[Row]:
    return (dict(each, rolpassword=HIDDEN_PASSWORD) for each in _authorizations(context))


def _logins(context: SystemContext) -> Iterator[Row]:
    for each in _authorizations(context):
        if each["rolcanlogin"]:
            yield dict(
                usename=each["rolname"], usesysid=each["oid"], usecreatedb=each["rolcreatedb"],
                usesuper=each["rolsuper"], userepl=False, usebypassrls=False, useconfig=each["rolconfig"],
            )  # fmt: skip


def _users(context: SystemContext) -> Iterator[Row]:
    return (dict(each, passwd=HIDDEN_PASSWORD) for each in _logins(context))


def _settings(context: SystemContext) -> Iterator[Row]:
    for each in _authorizations(context):
        if each["rolconfig"] is not None:
            yield dict(setrole=each["oid"], setconfig=each["rolconfig"])
    for oid in context.databases.values():
        if settings := context.database_settings(oid - DATABASE_OID):
            yield dict(setdatabase=oid, setconfig=Array(map("=".join, settings)))


def _groups(context: SystemContext) -> Iterator[Row]:
    memberships = list(_memberships(context))
    for each in _authorizations(context):
        if not each["rolcanlogin"]:
            members = Array(row["member"] for row in memberships if row["roleid"] == each["oid"])
            yield dict(groname=each["rolname"], grosysid=each["oid"], grolist=members)


def _memberships(context: SystemContext) -> Iterator[Row]:
    oids = count(_FIRST_ROW_OID)
    for oid, user in context.roles.users.items():
        role = user.sql or SqlRole(0)
        for group in filter(None, map(context.roles.oids.get, role.member_of)):
            yield dict(
                oid=next(oids),
                roleid=group,
                member=oid,
                grantor=OWNER_OID,
                inherit_option=role.inherits,
                set_option=True,
            )


def _default_privileges(context: SystemContext) -> Iterator[Row]:
    roles = context.roles
    oids = count(_FIRST_ROW_OID)
    schemas = {oid: roles.of_oid(oid, "schema") for oid in context.objects.namespaces.values()}
    for schema_oid, holder in ({0: roles.access.database} | schemas).items():
        for each in (each for each in holder.defaults if each.creator in roles.oids):
            yield dict(
                oid=next(oids), defaclrole=roles.oids[each.creator], defaclnamespace=schema_oid,
                defaclobjtype=_KIND_CODES[each.kind], defaclacl=roles.acl(holder._replace(acl=each.acl)),
            )  # fmt: skip


ROW_SOURCES = (
    RowSource("pg_authid", _authorizations, Lifetime.STATEMENT),
    RowSource("pg_roles", _roles, Lifetime.STATEMENT),
    RowSource("pg_group", _groups, Lifetime.STATEMENT),
    RowSource("pg_shadow", _logins, Lifetime.STATEMENT),
    RowSource("pg_user", _users, Lifetime.STATEMENT),
    RowSource("pg_db_role_setting", _settings, Lifetime.STATEMENT),
    RowSource("pg_auth_members", _memberships, Lifetime.STATEMENT),
    RowSource("pg_default_acl", _default_privileges, Lifetime.STATEMENT),
)
