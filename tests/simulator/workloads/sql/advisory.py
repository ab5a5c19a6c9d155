"""The `sql-locks` workload: PostgreSQL sessions write under one advisory lock, and lose it when a lease ends.

A lease of 10 s seldom expires in a run, so the workload also revokes leases. Their holders do not notice that at once,
as in an outage.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_tuple, index_prefix
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted
from argosy.txn.recipes.names import LOCK, kind_prefix
from tests.simulator.checkers.advisory_locks import Tenure, check_tenures
from tests.simulator.workloads.recipes.base import RecipeWorkload
from tests.simulator.workloads.sql.connections import GatewayWorkload, query

SETTINGS = {"lock_timeout": "1s"}
REVOKE_PROBABILITY = 0.15
PAUSE_SECONDS = (0.0, 0.0, 0.02, 0.4)  # between two statements of a holder


class AdvisoryLockWorkload(GatewayWorkload, RecipeWorkload):
    """Session and transaction locks that are taken before or after the snapshot, and taken again by their holder."""

    name = "sql-locks"

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        prefix = index_prefix(FIRST_TABLE_ID, PRIMARY_INDEX_ID)
        self.keys = [prefix + encode_tuple((key,)) for key in (0, 16, 64, 256)]
        self._tenures: list[Tenure] = []
        self._is_committed: dict[int, bool] = {}  # by row id, where the outcome is known
        self._rows: set[int] = set()

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the table."""
        create = "CREATE TABLE IF NOT EXISTS log (id integer PRIMARY KEY)"
        yield from self.retry_until_ok(lambda: query(self._connect(database), create))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Revoke a lease, or work under the lock in a new session."""
        if self.rng.random() < REVOKE_PROBABILITY:
            yield from self.run_operation(client, self.revoke_a_lease(database))
            return
        session, work = self._connect(database), self.rng.choice((self._lock_session, self._lock_transaction))
        yield from self.run_operation(client, work(session))
        yield Spawn(session.close())

    def _connect(self, database: KvDatabase) -> PostgresSession:
        return self._gateways.connect(database, SETTINGS)

    def _lock_session(self, session: PostgresSession) -> Coro[None]:
        if tenure := (yield from self._acquire(session, "lock")):
            yield from self._work(session, tenure, "lock", reads=True)
            yield from self._commit(session, tenure, "INSERT INTO log VALUES ({})")

    def _lock_transaction(self, session: PostgresSession) -> Coro[None]:
        has_old_snapshot = self.rng.random() < 0.6
        yield from query(session, "BEGIN; SELECT id FROM log WHERE id = 0" if has_old_snapshot else "BEGIN")
        if tenure := (yield from self._acquire(session, "xact_lock")):
            yield from self._work(session, tenure, "xact_lock", reads=not has_old_snapshot)
            yield from self._commit(session, tenure, "INSERT INTO log VALUES ({}); COMMIT")

    def _acquire(self, session: PostgresSession, kind: str) -> Coro[Tenure | None]:
        begin = self.clock()
        if not (yield from self._take(session, kind)):
            return None
        self.count("acquired")
        self._tenures.append(Tenure(self.clock(), begin))
        return self._tenures[-1]

    def _take(self, session: PostgresSession, kind: str) -> Coro[bool]:
        function = self.rng.choice(("pg_advisory_", "pg_try_advisory_")) + kind
        return (yield from query(session, f"SELECT {function}(1)")) != [(False,)]

    def _work(self, session: PostgresSession, tenure: Tenure, kind: str, reads: bool) -> Coro[None]:
        """Read the table, pause, and perhaps ask for the lock again, as a leader does that checks its role."""
        if reads:
            tenure.seen = {row[0] for row in (yield from query(session, "SELECT id FROM log"))}
        yield Sleep(self.rng.choice(PAUSE_SECONDS))
        begin = self.clock()
        if self.rng.random() < 0.3 and (yield from self._take(session, kind)):
            tenure.confirmed_at = begin

    def _commit(self, session: PostgresSession, tenure: Tenure, template: str) -> Coro[None]:
        row, begin = self.next_unique_id(), self.clock()
        tenure.written.add(row)
        try:
            yield from query(session, template.format(row))
        except Aborted:
            self._is_committed[row] = False
            self.count("refused writes")
            raise
        self._is_committed[row], tenure.confirmed_at = True, begin
        self.count("guarded writes")

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Require that closed sessions have left no lock, and read the table."""
        yield from self.wait_until_empty(database, kind_prefix(LOCK))
        _, rows = yield from self.retry_until_ok(lambda: query(self._connect(database), "SELECT id FROM log"))
        self._rows = {row[0] for row in rows}
        yield from self.revoke_all_leases(database)

    def check(self) -> None:
        """Check mutual exclusion, fencing and the reported outcomes."""
        check_tenures(self._tenures, self._rows)
        if wrong := [row for row, is_committed in self._is_committed.items() if is_committed != (row in self._rows)]:
            raise Violation(f"the reported outcomes of these writes are wrong: {wrong}")
