"""Roles, owners and grants as the system tables show them to one session."""

from functools import cached_property

from argosy.ranges.placement.protocol.access import ADMIN, Grant, SqlRole, User
from argosy.sql.base.arrays import Array
from argosy.sql.base.system.backend import Backend
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.storage.privileges import DATABASE_OWNER_NAME, Access
from argosy.sql.system.objects import FIRST_ROLE_OID, NAMESPACES, OWNER_OID, SCHEMA_OWNER_OID, Relation
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import Acl, Record

NO_OWNER_NAME = "argosy"
_BUILTIN_OIDS = {p.MONITOR: 3373, p.READ_ALL_DATA: 6181}
_KINDS = {"S": "sequence", "v": "view", "c": "type"}


class ShownRoles:
    """The roles that a session knows.

    OWNER_OID owns the objects that have no owner. It stands for the session's own user, unless that is limited.
    """

    def __init__(self, backend: Backend, access: Access) -> None:
        self._backend = backend
        self.access = access
        self.own_oid = FIRST_ROLE_OID + backend.user_number if access.is_limited else OWNER_OID

    @cached_property
    def users(self) -> dict[int, User]:
        """The users by OID. Only an admin sees those that no SQL statement has named."""
        backend = self._backend
        rules = self.access.rules
        grant = ADMIN if backend.is_admin else Grant("write" if backend.can_write else "read", "sql")
        users = {
            OWNER_OID: User(NO_OWNER_NAME, 0, (ADMIN,), sql=SqlRole(p.NO_OWNER, can_login=False)),
            SCHEMA_OWNER_OID: User(DATABASE_OWNER_NAME, 0, sql=SqlRole(p.DATABASE_OWNER, can_login=False)),
        }
        for name, role_id in p.BUILTIN_ROLES.items():
            users[_BUILTIN_OIDS[role_id]] = User(name, 0, sql=SqlRole(role_id, can_login=False))
        own = rules.find(backend.user) or User(backend.user, 0)
        users[self.own_oid] = own if self.access.is_limited else own.replace(grants=(grant,))
        others = [each for each in rules.users if each.name != backend.user and (each.sql or backend.is_admin)]
        return users | {FIRST_ROLE_OID + each.number: each for each in others}

    @cached_property
    def oids(self) -> dict[int, int]:
        """The OIDs by role id. A user that was removed has none."""
        return {p.NO_OWNER: OWNER_OID} | {each.sql.id: oid for oid, each in self.users.items() if each.sql}

    def owner(self, record: Record) -> int:
        """Return the OID of an object's owner."""
        return self.oids.get(record.owner, OWNER_OID)

    def name(self, role_id: int) -> str:
        """Return the name of a role."""
        return "PUBLIC" if role_id == p.EVERYONE else self.users[self.oids.get(role_id, OWNER_OID)].name

    def of_oid(self, oid: int, kind: str) -> Record:
        """Return the record of a schema, a function or a type."""
        if oid == NAMESPACES[PUBLIC]:
            return self.access.schema(p.PUBLIC_SCHEMA)
        return (self.access.find(oid - FIRST_OBJECT_OID) if oid > FIRST_OBJECT_OID else None) or Record(-1, kind, "")

    def of_relation(self, relation: Relation) -> Record:
        """Return the record of a relation. An index, and a sequence that only dumps show, has its table's owner."""
        record = self.of_oid(relation.oid, _KINDS.get(relation.kind, "table"))
        table = relation.table or (relation.owner[0] if relation.owner else None)
        return record._replace(owner=self.of_relation(table).owner) if table and record.id < 0 else record

    def known(self, acl: Acl, owner: int) -> Acl:
        """Return the privileges without those of removed users."""
        return tuple(each for each in acl if each.grantee in self.oids or each.grantee in (p.EVERYONE, owner))

    def acl(self, record: Record) -> Array | None:
        """Return a record's privileges as an array of `aclitem`."""
        if record.acl is None:
            return None
        held: dict[tuple[str, str], dict[str, str]] = {}
        for each in self.known(record.acl, record.owner):
            grantee = "" if each.grantee == p.EVERYONE else acl_name(self.name(each.grantee))
            marks = held.setdefault((grantee, acl_name(self.name(each.grantor))), {})
            marks[each.letter] = each.letter + "*" * each.is_grantable
        return Array(
            f"{grantee}={''.join(marks.get(each, '') for each in p.PRIVILEGE_NAMES)}/{grantor}"
            for (grantee, grantor), marks in held.items()
        )


def acl_name(name: str) -> str:
    """Return the name of a role as an `aclitem` spells it."""
    return name if name.replace("_", "a").isalnum() else '"' + name.replace('"', '""') + '"'
