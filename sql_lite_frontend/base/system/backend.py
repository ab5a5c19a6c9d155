"""The facts about a PostgreSQL session that the system tables and functions report."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from argosy.ranges.placement.protocol.access import AccessRules
from argosy.sql.base.datatypes import pg_types
from argosy.sql.base.datatypes.definition import Writer
from argosy.sql.base.rows import Value
from argosy.sql.base.types import TypeInfo

SERVER_VERSION = "17.0"  # Clients choose their catalog queries by this version.

# A source of the rows of a system table. A row maps column names to values, and may leave out any column.
RowSource = Callable[[], Iterable[Mapping[str, Value]]]


class SessionAudit(Protocol):
    """The audit log of a session that has logged in."""

    def without_secrets(self, text: str) -> str:
        """Return the form in which a valid statement is logged."""

    def changed(self, statement: str, result: str) -> None:
        """Log a change of the schema or of rights, whose transaction has ended."""

    def refused(self, reason: str, statement: str) -> None:
        """Log a refusal. `statement` may be empty."""


@dataclass(frozen=True, slots=True)
class Backend:
    """A session's identity and rights.

    `rules` returns the newest users that the gateway knows. `role_id` is that of the user's `SqlRole` at the login, or
    0. Only with one does the session check the privileges of its statements.

    `settings`, `prepared` and
    `cursors` return the rows of pg_settings, pg_prepared_statements and pg_cursors. The types in `prepared` are
    sequences of OIDs. `text_encoder` writes the values of a type under the session's settings.

    `started_at` is the start of the gateway in seconds since the Unix epoch. `addresses` holds the host and the port of
    the client, and then those of the server.
    """

    user: str = "argosy"
    user_number: int = 0  # 0 for a client that needed no login
    database: str = "argosy"
    database_id: int = 0  # 0 for the default database
    process_id: int = 0
    is_admin: bool = True
    can_write: bool = True
    role_id: int = 0
    rules: Callable[[], AccessRules] = AccessRules
    settings: RowSource = tuple
    prepared: RowSource = tuple
    cursors: RowSource = tuple
    text_encoder: Callable[[TypeInfo], Writer] = pg_types.text_encoder
    started_at: float | None = None
    addresses: tuple[str, int, str, int] | None = None
    audit: SessionAudit | None = None
