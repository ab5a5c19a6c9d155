"""The access rules, which hold the users and their roles, and the requests that read and replace them."""

import re
from typing import ClassVar, Final, Literal

from argosy.node.base.codec import Message, UInt, encode
from argosy.node.base.permissions import USER_NAME_RULE, Permission, is_user_name
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import format_key
from argosy.ranges.placement.protocol.requests import PdCommand, PdQuery, require

USERS_MAX: Final = 1_000
USER_NUMBER_MAX: Final = (1 << 15) - 1
GRANTS_PER_USER_MAX: Final = 100
PREFIX_BYTES_MAX: Final = 200
FIRST_ROLE_ID: Final = 16  # Lower ids stand for PUBLIC and the like (txn/access/privileges.py).
KEY_ID: Final = "[0-9a-f]{32}"
RULES_BYTES_MAX: Final = 512 << 10
RULES_WAIT_SECONDS: Final = 0.5  # how long `GetAccessRules` waits for a change
VALID_SECONDS: Final = 10.0  # longer than an election in the placement driver, which must not interrupt clients
VALID_SECONDS_MAX: Final = 86_400.0
_SALT: Final = r"(?:[A-Za-z0-9+/]{4}){1,21}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"
_KEY: Final = r"[A-Za-z0-9+/]{43}="
_VERIFIER: Final = r"SCRAM-SHA-256\$[1-9][0-9]{0,5}:" + _SALT + r"\$" + _KEY + ":" + _KEY


class Grant(Message, frozen=True, tag=Tag.GRANT):
    """A role, and the data to which it applies: everything, the keys with `prefix`, or SQL."""

    role: Literal["admin", "write", "read"]
    scope: Literal["all", "prefix", "sql"] = "all"
    prefix: bytes = b""

    def check(self) -> None:
        """Validate the fields."""
        require(self.role != "admin" or self.scope == "all", "the admin role cannot be limited to a prefix or to SQL")
        require(self.scope == "prefix" or not self.prefix, "only a role that is limited to a prefix can have one")
        require(len(self.prefix) <= PREFIX_BYTES_MAX, f"a prefix can have at most {PREFIX_BYTES_MAX} bytes")

    def __str__(self) -> str:
        if self.scope == "prefix":
            return f"{self.role} on prefix '{format_key(self.prefix)}'"
        return f"{self.role} on SQL" if self.scope == "sql" else self.role


ADMIN: Final = Grant("admin")


class SqlRole(Message, frozen=True, tag=Tag.SQL_ROLE):
    """The attributes of a user that a SQL statement has created or named.

    Owners and grants refer to `id`, which outlasts a rename and a restore, and is never used again. `member_of` holds
    such ids. `settings` holds the defaults for the user's PostgreSQL connections.
    """

    id: UInt
    can_login: bool = True
    inherits: bool = True
    creates_databases: bool = False
    creates_roles: bool = False
    connection_limit: int = -1
    member_of: tuple[UInt, ...] = ()
    settings: tuple[tuple[str, str], ...] = ()


class User(Message, frozen=True, tag=Tag.USER):
    """A user. `number` is part of the ids of its TTL leases. `verifier` is empty if the user has no password."""

    name: str
    number: int
    grants: tuple[Grant, ...] = ()
    verifier: str = ""
    sql: SqlRole | None = None

    def check(self) -> None:
        """Validate the fields."""
        require(is_user_name(self.name), f"a user name must have {USER_NAME_RULE}")
        require(0 < self.number <= USER_NUMBER_MAX, "a user has an invalid number")
        require(len(self.grants) <= GRANTS_PER_USER_MAX, f"a user can have at most {GRANTS_PER_USER_MAX} roles")
        require(not self.verifier or bool(re.fullmatch(_VERIFIER, self.verifier)), "a user has an invalid verifier")
        require(self.sql is None or self.sql.id >= FIRST_ROLE_ID, "a user has an invalid role id")
        for grant in self.grants:
            grant.check()

    @property
    def is_admin(self) -> bool:
        """Whether the user has the admin role."""
        return ADMIN in self.grants

    @property
    def can_login(self) -> bool:
        """Whether the user may connect at all."""
        return self.sql is None or self.sql.can_login

    @property
    def reads_all_tables(self) -> bool:
        """Whether a cluster-wide role lets the user read all SQL data."""
        return any(each.scope != "prefix" for each in self.grants)

    @property
    def writes_all_tables(self) -> bool:
        """Whether a cluster-wide role lets the user change all SQL data."""
        return any(each.scope != "prefix" and each.role != "read" for each in self.grants)


class AccessRules(Message, frozen=True, tag=Tag.ACCESS_RULES):
    """All users in name order, and whether nodes enforce their roles.

    `version` counts the changes. `last_number` is the number of the newest user, who may have been removed since.
    `is_extended` stays set once the rules have had a `SqlRole` or a revoked key, which old log entries leave out.
    `max_age` is the operator's choice of `valid_seconds`. A change without one keeps the stored choice.
    `checked_at` is "gateways" if the operator has accepted nodes without TLS. An empty one keeps the stored choice too.
    """

    version: UInt = 0
    enabled: bool = False
    users: tuple[User, ...] = ()
    last_number: UInt = 0
    revoked_keys: tuple[str, ...] = ()
    is_extended: bool = False
    max_age: UInt = 0
    checked_at: Literal["", "nodes", "gateways"] = ""

    @property
    def needs_tls(self) -> bool:
        """Whether a node may listen only with TLS."""
        return self.enabled and self.checked_at != "gateways"

    @property
    def valid_seconds(self) -> float:
        """The maximum age of cached access rules and grants, counted from their last confirmation."""
        return float(self.max_age or VALID_SECONDS)

    def check(self) -> None:
        """Validate the fields, and that the cluster is never left without an admin."""
        require(len(self.users) <= USERS_MAX, f"a cluster can have at most {USERS_MAX} users")
        require(len(encode(self)) <= RULES_BYTES_MAX, f"users and roles can take at most {RULES_BYTES_MAX} bytes")
        names, numbers = [user.name for user in self.users], {user.number for user in self.users}
        require(names == sorted(set(names)) and len(numbers) == len(names), "users must be distinct and in name order")
        require(
            not self.enabled or any(user.is_admin and user.can_login for user in self.users),
            "access control needs an admin while it is enabled; grant the admin role to another user first",
        )
        require(all(re.fullmatch(KEY_ID, each) for each in self.revoked_keys), "a key id has 32 hexadecimal digits")
        require(self.is_extended == self.marked().is_extended, "rules with SQL roles or revoked keys must say so")
        require(
            VALID_SECONDS <= self.valid_seconds <= VALID_SECONDS_MAX,
            f"the maximum age of the rules must be from {VALID_SECONDS:g} to {VALID_SECONDS_MAX:g} seconds",
        )
        for user in self.users:
            user.check()

    def find(self, name: str) -> User | None:
        """Return the user with this name, or None."""
        return next((user for user in self.users if user.name == name), None)

    def find_role(self, role_id: int) -> User | None:
        """Return the user whose `SqlRole` has this id, or None."""
        return next((user for user in self.users if user.sql is not None and user.sql.id == role_id), None)

    def marked(self) -> "AccessRules":
        """Return the rules with `is_extended` set if their content needs that."""
        return self.replace(is_extended=True) if self.revoked_keys or any(user.sql for user in self.users) else self


class GetAccessRules(PdQuery, Message, frozen=True, tag=Tag.GET_ACCESS_RULES):
    """A query for the `AccessRules`. While they have `known_version`, it waits briefly, and is then answered `Done`."""

    known_version: int = -1
    permission: ClassVar[Permission] = "inspect"


class SetAccessRules(PdCommand, Message, frozen=True, tag=Tag.SET_ACCESS_RULES):
    """A command that stores `rules` if their version is the next one. Concurrent changes thus never mix.

    Replies: AccessRulesChanged, or a retryable Refused if another change came first.
    """

    rules: AccessRules
    permission: ClassVar[Permission] = "admin"

    def check(self) -> None:
        """Validate the rules."""
        self.rules.check()

    def __str__(self) -> str:
        return "change access rules"  # The audit log must not get the verifiers.


class AccessRulesChanged(Message, frozen=True, tag=Tag.ACCESS_RULES_CHANGED):
    """The rules are stored. `changes` describes how they differ from the previous ones, for the audit log."""

    changes: tuple[str, ...]

    def __str__(self) -> str:
        return "; ".join(self.changes) or "no change"
