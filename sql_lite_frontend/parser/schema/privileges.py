"""The AST of the statements on roles, owners and grants. An empty name of a role stands for the session's user."""

from dataclasses import dataclass, field

from argosy.node.base.records import Record
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import Alter
from argosy.sql.parser.schema.enums_and_extensions import AlterEnum
from argosy.sql.parser.schema.namespaces import AlterSchema, CreateSchema
from argosy.sql.parser.schema.routines import AlterFunction


@dataclass(frozen=True, slots=True)
class RoleOptions:
    """The options of a role. `attributes` holds fields of `SqlRole`. An empty password removes it."""

    attributes: tuple[tuple[str, int], ...] = ()
    is_superuser: bool | None = None
    password: str | None = field(default=None, repr=False)


class CreateRole(Record):
    """CREATE ROLE, USER or GROUP."""

    name: str
    options: RoleOptions
    member_of: tuple[str, ...]
    members: tuple[str, ...]


class AlterRole(Record):
    """ALTER ROLE with options or a new name."""

    name: str
    options: RoleOptions
    new_name: str = ""


class SetRoleDefault(Record):
    """ALTER ROLE ... SET. A `value` of None resets the setting, or all of them if `setting` is empty."""

    name: str
    setting: str
    value: str | None


class DropRole(Record):
    """DROP ROLE."""

    names: tuple[str, ...]
    if_exists: bool


class GrantRole(Record):
    """GRANT or REVOKE of a membership."""

    is_grant: bool
    roles: tuple[str, ...]
    members: tuple[str, ...]


class Grant(Record):
    """GRANT or REVOKE of `privileges`, which are empty for ALL. With `for_all`, the `names` are schemas."""

    is_grant: bool
    kind: str
    names: tuple[str, ...]
    for_all: bool
    privileges: tuple[str, ...]
    grantees: tuple[str, ...]
    grant_option: bool
    cascade: bool


class AlterDefaultPrivileges(Record):
    """ALTER DEFAULT PRIVILEGES."""

    creators: tuple[str, ...]
    schemas: tuple[str, ...]
    action: Grant


class WithOwner(Record):
    """A statement with OWNER TO or AUTHORIZATION. The rest of it runs first, and names the object."""

    statement: Alter | ast.AlterSequence | AlterSchema | CreateSchema | AlterFunction | AlterEnum
    owner: str


class SetDatabaseOwner(Record):
    """ALTER DATABASE ... OWNER TO."""

    name: str
    owner: str


class RenameDatabase(Record):
    """ALTER DATABASE ... RENAME TO."""

    name: str
    new_name: str


class ReleaseOwned(Record):
    """REASSIGN OWNED, or DROP OWNED if there is no `new_owner`."""

    roles: tuple[str, ...]
    new_owner: str | None


RoleChange = CreateRole | AlterRole | SetRoleDefault | DropRole | GrantRole
PrivilegeChange = Grant | AlterDefaultPrivileges | SetDatabaseOwner | RenameDatabase | ReleaseOwned
