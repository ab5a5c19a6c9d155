"""The SQL engine of PostgreSQL connections."""

from collections.abc import Callable
from functools import cached_property

from argosy.ranges.routing.router import Router
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import STATEMENT_BYTES_MAX, STATEMENT_CACHE_SIZE
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.pg_query.script import PostgresStatement, parse_script
from argosy.sql.parser.templates import Templates
from argosy.sql.parser.utility.postgres_ast import Refused
from argosy.sql.postgres.listening import Feed
from argosy.sql.postgres.statements import undescribed
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID

# A longer text without parameters is data, which will not come again. Its tree is 40 times as large, and would
# lengthen every garbage collection.
KEPT_LITERAL_CHARS = 64 << 10
_SPACE = " \t\r\n"


class PostgresEngine(SqlEngine):
    """An engine for the sessions of one user in one database.

    Users must not share one. It holds reserved values of sequences, leases and work for later, all of which are
    obtained with the rights of the session that happens to need them first.
    """

    def __init__(
        self,
        router: Router,
        database_id: int = DEFAULT_DATABASE_ID,
        nearest: bool = False,
        now: Callable[[], float] | None = None,
    ) -> None:
        super().__init__(router, nearest, now, database_id)
        self._scripts = StatementCache()
        self.postgres_templates = Templates(Dialect.POSTGRES, parse_one)
        self.checks_privileges = False  # whether its sessions have a `role_id`
        self._rules_version = 0

    def note_rules(self, version: int) -> None:
        """Drop the plans that were checked under an earlier version of the users (rule AC5)."""
        if self.checks_privileges and version != self._rules_version:
            self._rules_version = version
            self.schemas.forget()

    @cached_property
    def feed(self) -> Feed:
        """The notifications for the sessions that listen."""
        return Feed(self.database)

    def parse_script(self, text: str) -> list[PostgresStatement]:
        """Parse any number of statements, or return them from the cache. Raises SqlError."""
        script: list[PostgresStatement] | None = self._scripts.get(text)
        if script is None:
            script = parse_script(text)
            self._scripts.add(text, script, text, STATEMENT_CACHE_SIZE)
        if len(text) > KEPT_LITERAL_CHARS and not any(each.parameter_count for each in script):
            self._scripts.discard(text)
        return script

    def lift_or_parse_script(self, text: str) -> list[PostgresStatement]:
        """Like `parse_script`, but a text that is not in the cache may share the template of others."""
        if len(text) > STATEMENT_BYTES_MAX or text in self._scripts:
            return self.parse_script(text)
        body = text.lstrip(_SPACE)
        if (lifted := self.postgres_templates.lift(body.rstrip(f"{_SPACE};"))) is None:
            return self.parse_script(text)
        tag = type(lifted.statement).__name__.upper()
        return [PostgresStatement(lifted.statement, 0, lifted.text, len(text) - len(body), tag, lifted=lifted)]

    def trim_caches(self) -> None:
        """Drop the trees and plans of very long statements."""
        self._scripts.trim()
        self.schemas.latest.plans.trim()
        self.schemas.latest.point_queries.trim()

    def parse_ahead(self, text: str) -> None:
        """Parse a long text, so that a `parse_script` that follows at once is quick. Raises SqlError."""
        if text not in self._scripts:
            self._scripts.add(text, parse_script(text), text, STATEMENT_CACHE_SIZE)


def parse_one(text: str) -> CachedStatement:
    """Parse a text for a template. Raises SqlError unless it is one statement, which needs no database of a name."""
    script = parse_script(text)
    if len(script) != 1 or script[0].text != text or script[0].databases:
        raise SqlError("0A000", "this text cannot have a template")
    if isinstance(script[0].statement, Refused):
        raise script[0].statement.error.copy()
    return undescribed(script[0]).parsed
