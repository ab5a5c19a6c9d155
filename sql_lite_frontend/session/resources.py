"""The parts of a SQL engine that statements use."""

from collections.abc import Callable
from functools import cached_property

from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import TEMPLATE_DATABASE_ID
from argosy.ranges.routing.router import Router
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.limits import STATEMENT_CACHE_SIZE
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.executor.statistics.cache import StatisticsCache
from argosy.sql.executor.validity.schedule import CheckSchedule
from argosy.sql.parser.parameters import CachedStatement, parameter_spec
from argosy.sql.parser.parser import parse
from argosy.sql.parser.templates import Templates
from argosy.sql.session.sources import SYSTEM_SOURCES
from argosy.sql.storage.catalog import SchemaCache
from argosy.sql.storage.counters import Counters
from argosy.sql.storage.databases import DEFAULT_DATABASE_ID, catalog_prefix, keyspace_of
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.sql.storage.unpublished.storage import LoadLimits
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.pinned import PinnedKey


class EngineResources:
    """The database, clocks and caches that the sessions of one engine share.

    `now` is the clock for EXPLAIN ANALYZE, in seconds. It defaults to the router's clock, which does not advance during
    a step of the event loop. `sources` serves `now()` and `random()`; a simulation replaces it. `workspace` spills
    to memory until the host replaces it with one that has real files.
    """

    def __init__(
        self,
        router: Router,
        nearest: bool = False,
        now: Callable[[], float] | None = None,
        database_id: int = DEFAULT_DATABASE_ID,
    ) -> None:
        self.now = now or router.now
        self.database = KvDatabase(router, SQL_SPACE, nearest=nearest)
        self.database_id = database_id
        self.catalog_version = PinnedKey(self.database, SQL_SPACE + VERSION_KEY)
        self.schemas = SchemaCache(can_be_dropped=database_id > TEMPLATE_DATABASE_ID)
        if database_id != DEFAULT_DATABASE_ID:
            self.catalog_version.key = SQL_SPACE + catalog_prefix(database_id) + VERSION_KEY
            self.database.keyspace = keyspace_of(database_id)
        self.workspace = Workspace()
        self.statistics = StatisticsCache(self.now, lambda: self.workspace)
        self.checks = CheckSchedule(self.database, self.now)
        self.rng = router.rng
        self.ended_leases: list[bytes] = []  # unpublished storage that may have to be reclaimed
        self.load_limits = LoadLimits()
        self.sources = SYSTEM_SOURCES
        self._statement_cache = StatementCache()
        self.templates = Templates(Dialect.ARGOSY, _parse)

    @cached_property
    def counters(self) -> Counters:
        """The values of sequences and generated keys that this engine has reserved."""
        return Counters(self.database)

    def parse(self, text: str) -> CachedStatement:
        """Parse a statement, or return it from the cache. Raises SqlError."""
        cached: CachedStatement | None = self._statement_cache.get(text)
        if cached is None:
            cached = _parse(text)
            self._statement_cache.add(text, cached, text, STATEMENT_CACHE_SIZE)
        return cached

    def lift_or_parse(self, text: str) -> CachedStatement:
        """Like `parse`, but a text that is not in the cache may share the template of others. Raises SqlError."""
        return (None if text in self._statement_cache else self.templates.lift(text)) or self.parse(text)


def _parse(text: str) -> CachedStatement:
    parsed = parse(text)
    return CachedStatement(text, parsed.statement, parameter_spec(parsed.parameters), is_verbatim=True)
