"""The owners and grants of SQL objects, as both the nodes and the SQL engine read them.

Each object of a managed database has one record in that database's catalog (docs/internals/sql.md). A privilege
is a letter, as in PostgreSQL's `aclitem`. ranges/base/sql_layout.py defines the layout of the keys.
"""

from collections.abc import Container
from typing import Final, NamedTuple

from argosy.node.base.codec import typed_decoder
from argosy.ranges.base.sql_layout import (
    CatalogPart,
    catalog_key,
)
from argosy.ranges.placement.protocol.access import AccessRules, SqlRole

# The role ids that belong to no user.
EVERYONE: Final = 0  # PUBLIC
NO_OWNER: Final = 1  # the creator of an object, if that had a cluster-wide role and no `SqlRole`
DATABASE_OWNER: Final = 2  # pg_database_owner
MONITOR: Final = 3
READ_ALL_DATA: Final = 4
BUILTIN_ROLES: Final = {"pg_monitor": MONITOR, "pg_read_all_data": READ_ALL_DATA}  # Users can be members of these.
# The ids of the objects that have no descriptor.
DATABASE: Final = 0
PUBLIC_SCHEMA: Final = 1

SELECT: Final = "r"
INSERT: Final = "a"
UPDATE: Final = "w"
DELETE: Final = "d"
TRUNCATE: Final = "D"
REFERENCES: Final = "x"
TRIGGER: Final = "t"
MAINTAIN: Final = "m"
USAGE: Final = "U"
CREATE: Final = "C"
TEMPORARY: Final = "T"
CONNECT: Final = "c"
PRIVILEGE_NAMES: Final = {
    "a": "INSERT",
    "r": "SELECT",
    "w": "UPDATE",
    "d": "DELETE",
    "D": "TRUNCATE",
    "x": "REFERENCES",
    "t": "TRIGGER",
    "X": "EXECUTE",
    "U": "USAGE",
    "C": "CREATE",
    "T": "TEMPORARY",
    "c": "CONNECT",
    "s": "SET",
    "A": "ALTER SYSTEM",
    "m": "MAINTAIN",
}
ALL_PRIVILEGES: Final = {
    "database": "CTc",
    "schema": "UC",
    "table": "arwdDxtm",
    "view": "arwdDxtm",
    "sequence": "rwU",
    "function": "X",
    "type": "U",
}
RELATION_KINDS: Final = ("table", "view", "sequence")
PAST_STORAGE_MAX: Final = 64
_PAST_STORAGE_MARK: Final = "\x00"  # No name starts with this.
_READ_ALL_PRIVILEGES: Final = {"schema": USAGE, **dict.fromkeys(RELATION_KINDS, SELECT)}
_PUBLIC_PRIVILEGES: Final = {"database": "Tc", "function": "X", "type": "U"}


class AclItem(NamedTuple):
    """One privilege that one role has given to another."""

    grantee: int
    letter: str
    grantor: int
    is_grantable: bool = False


Acl = tuple[AclItem, ...]


class DefaultAcl(NamedTuple):
    """The privileges on the objects of one kind that a role creates."""

    creator: int
    kind: str
    acl: Acl


class Record(NamedTuple):
    """The owner of an object and its grants. An `acl` of None stands for `initial_acl`.

    `storage` is the key prefix of a table's rows or of a sequence's counter. `uses` names the relations that a view
    reads, or those that the foreign keys and defaults of a table refer to. A database or schema can have `defaults`.
    `type_ids` holds the users' types that occur in the columns of a table, also inside other types.

    `uses` also holds the `past_storage`.
    """

    id: int
    kind: str
    name: str
    owner: int = NO_OWNER
    acl: Acl | None = None
    schema_id: int = PUBLIC_SCHEMA
    storage: bytes = b""
    uses: tuple[str, ...] = ()
    defaults: tuple[DefaultAcl, ...] = ()
    type_ids: tuple[int, ...] = ()
    row_security: bool = False

    @property
    def items(self) -> Acl:
        """The privileges that are in effect."""
        return initial_acl(self.kind, self.owner) if self.acl is None else self.acl

    @property
    def past_storage(self) -> tuple[bytes, ...]:
        """The key prefixes that a table had before its latest truncations and rewrites, oldest first."""
        return tuple(each[1:].encode("latin-1", "replace") for each in self.uses if each.startswith(_PAST_STORAGE_MARK))

    def with_past_storage(self, prefixes: tuple[bytes, ...]) -> "Record":
        """Return the record with the newest of these prefixes as its `past_storage`."""
        assert not self.past_storage, "the record was just derived from its descriptor"
        entries = (_PAST_STORAGE_MARK + each.decode("latin-1") for each in prefixes[-PAST_STORAGE_MAX:])
        return self._replace(uses=(*self.uses, *entries))

    def hides_rows(self, roles: Container[int]) -> bool:
        """Return whether row-level security keeps a table's rows from `roles`, whatever their grants (rule AC8)."""
        return self.row_security and self.owner not in roles

    def shows_rows(self, roles: Container[int]) -> bool:
        """Return whether one of `roles` may read the contents of a relation."""
        return self.allows(roles, SELECT) and not self.hides_rows(roles)

    def allows(self, roles: Container[int], letters: str) -> bool:
        """Return whether one of `roles` has one of these privileges."""
        if READ_ALL_DATA in roles and self.kind in _READ_ALL_PRIVILEGES and _READ_ALL_PRIVILEGES[self.kind] in letters:
            return True
        if self.acl is None:
            held = ALL_PRIVILEGES if self.owner in roles else _PUBLIC_PRIVILEGES if EVERYONE in roles else {}
            return any(each in held.get(self.kind, "") for each in letters)
        return any(each.letter in letters and each.grantee in roles for each in self.acl)


decode_record: Final = typed_decoder(Record)


def initial_acl(kind: str, owner: int) -> Acl:
    """Return the privileges on an object before any GRANT or REVOKE."""
    public = [AclItem(EVERYONE, each, owner) for each in _PUBLIC_PRIVILEGES.get(kind, "")]
    return (*public, *[AclItem(owner, each, owner) for each in ALL_PRIVILEGES[kind]])


def roles_of(
    rules: AccessRules, role_id: int, database_owner: int = NO_OWNER, only_inherited: bool = True
) -> frozenset[int]:
    """Return a role, those of which it is a member, and EVERYONE. The result is empty if no user has the id."""
    found: set[int] = set()
    roles = {user.sql.id: user.sql for user in rules.users if user.sql is not None}
    roles |= {each: SqlRole(each) for each in BUILTIN_ROLES.values()}
    pending = [role_id]
    while pending:
        if (role := roles.pop(pending.pop(), None)) is not None:
            found |= {role.id, EVERYONE}
            if role.inherits or not only_inherited:
                pending += role.member_of
    return frozenset(found | {DATABASE_OWNER} if database_owner in found else found)


def records_prefix(database_id: int) -> bytes:
    """Return the prefix of a database's records. It repeats the id, so a plain copy of a catalog grants nothing."""
    return catalog_key(database_id, CatalogPart.PRIVILEGES, database_id)


def version_key(database_id: int) -> bytes:
    """Return the key of a database's catalog version, which changes with each of its records."""
    return catalog_key(database_id, CatalogPart.VERSION)
