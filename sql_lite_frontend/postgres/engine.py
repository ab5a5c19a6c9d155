"""The SQL engine of PostgreSQL connections."""

from collections.abc import Callable
from functools import cached_property

from argosy.ranges.routing.router import Router
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.limits import STATEMENT_CACHE_SIZE
from argosy.sql.parser.pg_query.script import PostgresStatement, parse_script
from argosy.sql.postgres.listening import Feed
from argosy.sql.postgres.templates import Templates
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID

# A longer text without parameters is data, which will not come again. Its tree is 40 times as large, and would
# lengthen every garbage collection.
KEPT_LITERAL_CHARS = 64 << 10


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
        self.templates = Templates()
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

    def trim_caches(self) -> None:
        """Drop the trees and plans of very long statements."""
        self._scripts.trim()
        self.schemas.latest.plans.trim()
        self.schemas.latest.point_queries.trim()

    def parse_ahead(self, text: str) -> None:
        """Parse a long text, so that a `parse_script` that follows at once is quick. Raises SqlError."""
        if text not in self._scripts:
            self._scripts.add(text, parse_script(text), text, STATEMENT_CACHE_SIZE)
