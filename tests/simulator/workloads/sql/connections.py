"""PostgreSQL sessions in simulated client processes, each of which acts as a gateway."""

from collections.abc import Callable, Container
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Rows
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.listening import Feed
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.sources import simulated_sources
from argosy.sql.storage.catalog import Table, all_tables
from argosy.sql.storage.login_settings import LoginSettings
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.requests import unlock
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown

TRANSIENT_STATES = ("08006", "40001", "40003", "40P01", "53100", "55P03")


class SimulatedSession(PostgresSession):
    """A session that lets a workload reach below SQL."""

    has_lost_locks = False

    @property
    def database(self) -> KvDatabase:
        """The SQL keyspace, through the session's client."""
        return self._engine.database

    @property
    def feed(self) -> Feed:
        """The notifications of the session's client."""
        return self._engine.feed

    def stored_tables(self) -> Coro[list[Table]]:
        """Scan the descriptors as the last statement saw them, without adding a dependency to its transaction."""
        transaction = self._transactions.transaction
        assert transaction is not None, "a transaction is open"
        position = transaction.state.reads.position()
        tables = yield from all_tables(transaction)
        transaction.state.restore_reads(position)
        return tables

    def lose_locks(self) -> Coro[bool]:
        """Release the open transaction's locks without its knowledge, and return whether it had asked for any."""
        transaction = self._transactions.transaction
        locks = None if transaction is None else transaction.state.locks
        if locks is not None:
            keys = list(locks.wanted)
            yield from unlock(self.database.router, locks.owner_id, keys, locks.prefixes, None, locks.logged_spans)
            self.has_lost_locks = True
        return locks is not None


class Gateways:
    """The SQL engine of each client process."""

    def __init__(self) -> None:
        self._engines: dict[KvDatabase, PostgresEngine] = {}
        self._process_id = 0

    def engine_of(self, database: KvDatabase) -> PostgresEngine:
        """Return the engine of a client process."""
        if database not in self._engines:
            engine = self._engines[database] = PostgresEngine(database.router)
            engine.sources, engine.database = simulated_sources(database.router), database.with_keyspace(SQL_SPACE)
        return self._engines[database]

    def connect(self, database: KvDatabase, settings: dict[str, str], has_defaults: bool = False) -> SimulatedSession:
        """Return a new session, which behaves as with `--postgres-defaults` if `has_defaults` is set."""
        self._process_id += 1
        engine, login = self.engine_of(database), LoginSettings(has_defaults)
        return SimulatedSession(engine, "argosy", "argosy", self._process_id, settings, None, login)


def query(session: PostgresSession, text: str, expected: Container[str] = TRANSIENT_STATES) -> Coro[Rows]:
    """Run the statements of a Query message, and return the rows of the last.

    Raises Aborted or OutcomeUnknown for an error with an `expected` SQLSTATE, and Violation for any other.
    """
    statements = session.parse(text)
    rows: Rows = []
    try:
        for statement in statements:
            portal, rows = session.open(statement), []
            while not portal.done:
                rows += yield from session.execute(portal, 0, statement is statements[-1])
        yield from session.sync()
    except SqlError as error:
        session.fail()
        if error.state not in expected:
            raise Violation(f"unexpected error {error.state} of {text!r}: {error}") from error
        raise (OutcomeUnknown if error.state == "40003" else Aborted)(str(error)) from error
    return rows


class GatewayWorkload(Workload):
    """A workload whose clients open PostgreSQL sessions. `schema` holds statements that can safely be repeated."""

    keyspace = SQL_SPACE
    schema = ""

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._gateways = Gateways()

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the schema, if there is one."""
        if self.schema:
            yield from self.retry_until_ok(lambda: query(self._gateways.connect(database, {}), self.schema))


class SessionWorkload(GatewayWorkload):
    """A workload that opens a session for each operation, and collects the errors that its clients see."""

    has_defaults = False  # as in `Gateways.connect`

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self._errors: list[str] = []

    def check(self) -> None:
        """Report the first error that a client saw."""
        if self._errors:
            raise Violation(self._errors[0])

    def _run(self, database: KvDatabase, work: Callable[[SimulatedSession], Coro[None]]) -> Coro[None]:
        session = self._gateways.connect(database, {"lock_timeout": "2s"}, self.has_defaults)
        try:
            yield from work(session)
        except Aborted, OutcomeUnknown:
            yield from session.close()
            raise
        yield from session.close()
