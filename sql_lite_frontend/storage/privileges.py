"""The stored records of owners and grants (txn/access/privileges.py), and the rights that they give to a user."""

from collections.abc import Callable
from functools import cached_property
from typing import Final, Protocol

from argosy.node.base.codec import encode
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import TEMPLATE_DATABASE_ID, split_catalog_key
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.sql.base.datatypes.keys import encode_integer
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.storage.key_encoding import PRIVILEGES_PREFIX, VERSION_KEY, new_version
from argosy.txn.access import privileges as p
from argosy.txn.access.privileges import AclItem, Record
from argosy.txn.client.transaction import KvTransaction

DATABASE_OWNER_NAME: Final = "pg_database_owner"
NEW_PUBLIC_SCHEMA: Final = Record(
    p.PUBLIC_SCHEMA,
    "schema",
    PUBLIC,
    p.DATABASE_OWNER,
    (*p.initial_acl("schema", p.DATABASE_OWNER), AclItem(p.EVERYONE, p.USAGE, p.DATABASE_OWNER)),
)
UNMANAGED_DATABASE: Final = Record(p.DATABASE, "database", "", acl=())
_READ_PRIVILEGES: Final = {"database": p.CONNECT, "schema": p.USAGE}  # For the other kinds, it is SELECT.

FindRecord = Callable[[int], Record | None]


class Identified(Protocol):
    """The descriptor of an object that can have an owner."""

    @property
    def id(self) -> int:
        """The id, which no change of the object alters."""

    @property
    def name(self) -> str:
        """The stored name."""


def database_id_of(transaction: KvTransaction) -> int:
    """Return the id of the database whose catalog a transaction's keyspace leads to."""
    database_id, _ = split_catalog_key(transaction.range_key(VERSION_KEY).removeprefix(SQL_SPACE))
    return database_id


def record_key(database_id: int, object_id: int) -> bytes:
    """Return the key of a record within the keyspace of its database."""
    return PRIVILEGES_PREFIX + encode_integer(database_id) + encode_integer(object_id)


def refuse_template(database_id: int) -> None:
    """Raise 25006 if a database that is about to be changed is a template."""
    if database_id == TEMPLATE_DATABASE_ID:
        raise SqlError("25006", "a template database cannot be changed", hint="use another database")


class RecordStore:
    """The records of any one database, as a transaction reads and writes them."""

    def __init__(self, transaction: KvTransaction, database_id: int) -> None:
        self.transaction = transaction.in_keyspace(SQL_SPACE)
        self.database_id = database_id

    def key(self, object_id: int) -> bytes:
        """Return the key of a record within the SQL key space."""
        return p.records_prefix(self.database_id) + encode_integer(object_id)

    def get(self, object_id: int) -> Coro[Record | None]:
        """Return a record, or None."""
        stored = yield from self.transaction.get(self.key(object_id))
        return None if stored is None else p.decode_record(stored)

    def put(self, record: Record) -> None:
        """Write a record, and a new catalog version. Raises 25006 for a template."""
        refuse_template(self.database_id)
        self.transaction.put(self.key(record.id), encode(record))
        self.transaction.put(p.version_key(self.database_id), new_version(self.transaction.database.router.rng))

    def delete(self, object_id: int) -> None:
        """Delete the record of an object that is being dropped."""
        self.transaction.delete(self.key(object_id))


class Access:
    """The rights of one role in one database. One that is not `is_limited` passes every check."""

    def __init__(self, rules: AccessRules, role_id: int, is_limited: bool, find: FindRecord) -> None:
        self.rules = rules
        self.role_id = role_id
        self.is_limited = is_limited
        self.find = find
        self.database = find(p.DATABASE) or UNMANAGED_DATABASE

    @cached_property
    def user(self) -> User | None:
        """The user that has the role."""
        return self.rules.find_role(self.role_id)

    @cached_property
    def roles(self) -> frozenset[int]:
        """The roles whose privileges apply."""
        if self.role_id == p.EVERYONE:
            return frozenset((p.EVERYONE,))
        return p.roles_of(self.rules, self.role_id, self.database.owner)

    def of_role(self, role_id: int) -> "Access":
        """Return the rights of another role, such as the owner of a view."""
        user = self.rules.find_role(role_id)
        is_unlimited = role_id == p.NO_OWNER or (user is not None and user.writes_all_tables)
        return Access(self.rules, role_id, not is_unlimited, self.find)

    def in_database(self, database: Record) -> "Access":
        """Return the role's rights on another database itself."""
        return Access(self.rules, self.role_id, self.is_limited, {p.DATABASE: database}.get)

    def record(self, kind: str, descriptor: Identified) -> Record:
        """Return the record of an object. One without a record has neither an owner nor grants."""
        return self.find(descriptor.id) or Record(descriptor.id, kind, descriptor.name)

    def schema(self, schema_id: int) -> Record:
        """Return the record of a schema."""
        return self.find(schema_id) or (
            NEW_PUBLIC_SCHEMA if schema_id == p.PUBLIC_SCHEMA else Record(schema_id, "schema", "")
        )

    def allows(self, record: Record, letters: str) -> bool:
        """Return whether the role has one of these privileges."""
        if not self.is_limited or record.allows(self.roles, letters):
            return True
        is_read = _READ_PRIVILEGES.get(record.kind, p.SELECT) in letters
        return is_read and self.user is not None and self.user.reads_all_tables

    def owns(self, record: Record) -> bool:
        """Return whether the role has the rights of the owner."""
        return not self.is_limited or record.owner in self.roles

    def hides_rows(self, table: Identified, is_write: bool = False) -> bool:
        """Return whether row-level security applies. Like REVOKE, it does not limit a cluster-wide role."""
        reads_all = self.user is not None and self.user.reads_all_tables
        return self.is_limited and (is_write or not reads_all) and self.record("table", table).hides_rows(self.roles)

    def sees_rows(self, table: Identified) -> bool:
        """Return whether an error may show values of a table."""
        return self.allows(self.record("table", table), p.SELECT) and not self.hides_rows(table)

    def require(self, record: Record, letters: str) -> None:
        """Raise 42501 unless the role has one of these privileges."""
        if not self.allows(record, letters):
            raise SqlError("42501", f"permission denied for {record.kind} {bare_name(record.name)}".rstrip())

    def require_named(self, record: Record, letters: str) -> None:
        """Like `require`, for a relation that a statement names. That also needs USAGE of its schema."""
        self.require(self.schema(record.schema_id), p.USAGE)
        self.require(record, letters)

    def require_owner(self, record: Record) -> None:
        """Raise 42501 unless the role has the rights of the owner."""
        if not self.owns(record):
            raise SqlError("42501", f"must be owner of {record.kind} {bare_name(record.name)}".rstrip())

    def require_member(self, role_id: int, name: str) -> None:
        """Raise 42501 unless the role may act for another one."""
        if self.is_limited and role_id not in p.roles_of(self.rules, self.role_id, self.database.owner, False):
            raise SqlError("42501", f'must be member of role "{name}"')
