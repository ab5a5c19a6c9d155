"""The `sql-mixed` workload: transactions that write a row, a job and a key together, with savepoints and guards.

In every snapshot, each order has its key, has its job until it is shipped, and is shipped at most once.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import COORDINATION_SPACE, USER_SPACE
from argosy.sql.session.joining import joined_transaction, run_joined
from argosy.sql.session.session import Session
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import put_expiring
from argosy.txn.leases.client import lease_client
from argosy.txn.protocol.errors import LeaseExpired, LockLost
from argosy.txn.recipes.backlog import IDLE_SECONDS
from argosy.txn.recipes.guard import EntryGuard
from argosy.txn.recipes.lock import Contender
from argosy.txn.recipes.names import LOCK, QUEUE, name_prefix
from argosy.txn.recipes.queue import Claim, KvQueue
from tests.simulator.workloads.recipes.base import EXPECTED_ERRORS, RecipeWorkload
from tests.simulator.workloads.sql.transfers import SqlWorkload, query_rows

NAME = "orders"
JOB_VALUES = name_prefix(QUEUE, NAME) + b"value/"
KEY_PREFIX = b"order/"
LEASE_SECONDS = 1.0
PAUSE_SECONDS = (*[0.0] * 6, 0.05, 1.8)  # before a commit; the longest outlasts a lease
ENDED_LEASE_ID = 1
SCHEMA_STATEMENTS = (
    "CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY)",
    "CREATE TABLE IF NOT EXISTS shipments (id INTEGER PRIMARY KEY, order_id INTEGER)",
    "CREATE TABLE IF NOT EXISTS fenced (id INTEGER PRIMARY KEY, token INTEGER)",
)


def _call[T](session: Session, call: Callable[[KvTransaction], Coro[T]]) -> Coro[T]:
    """Run a key-value call in the session's transaction, as the drivers do."""
    transaction = joined_transaction(session)
    return run_joined(session, transaction, call(transaction))


class MixedWorkload(RecipeWorkload, SqlWorkload):
    """Producers, consumers that pause past their claims, and lock holders that pause past their leases.

    Shipments and guarded rows are blind inserts, so only the guards keep them right.
    """

    name = "sql-mixed"
    concurrency = 1  # Each client process has one session.

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"lease/", name_prefix(LOCK, NAME), name_prefix(QUEUE, NAME), JOB_VALUES]
        self._errors: list[str] = []
        self._placed: set[int] = set()  # the orders whose commit was acknowledged
        self._undone: set[int] = set()
        self._guarded: list[tuple[int, int]] = []  # the commit timestamp and the token of each guarded write

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Place or ship an order, write under the lock, or check a snapshot."""
        works = (self._place, self._ship, self._write_guarded, self._check_snapshot)
        (work,) = self.rng.choices(works, (4, 4, 1, 1))
        try:
            yield from self.run_operation(client, self._run_in_session(database, work))
        except EXPECTED_ERRORS as error:
            self.count(type(error).__name__)
        self._get_session(database).rollback()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check a last snapshot, and end all leases."""
        yield from self.retry_until_ok(lambda: self._run_in_session(database, self._check_snapshot))
        yield Sleep(IDLE_SECONDS + 2.0)
        yield from self.revoke_all_leases(database)

    def check(self) -> None:
        """Raise `Violation` if a snapshot was inconsistent, or a former holder of the lock has written."""
        for error in self._errors:
            raise Violation(error)
        if (tokens := [token for _, token in sorted(self._guarded)]) != sorted(tokens):
            raise Violation(f"a former holder has written after its successor; the tokens were {tokens}")

    def _record_error(self, begin: float, message: str) -> None:
        self._errors.append(f"{message} (from {begin:.3f} to {self.clock():.3f} s)")

    def _create_tables(self, session: Session) -> Coro[None]:
        for sql in SCHEMA_STATEMENTS:
            yield from session.execute(sql)

    def _commit(self, session: Session) -> Coro[None]:
        yield Sleep(self.rng.choice(PAUSE_SECONDS))
        yield from session.execute("COMMIT")

    def _place(self, session: Session) -> Coro[None]:
        number, begin = self.next_unique_id(), self.clock()
        session.begin()
        yield from self._write_order(session, number)
        if self.rng.random() < 0.4:
            yield from self._write_and_undo(session)
        if self.rng.random() < 0.1:
            self._undone.add(number)
            yield from session.execute("ROLLBACK")
            return
        try:
            yield from session.execute("COMMIT")
        except (LeaseExpired, LockLost) as error:
            self._record_error(begin, f"a guard or a lease has outlived its savepoint: {error}")
        self._placed.add(number)

    def _write_order(self, session: Session, number: int) -> Coro[None]:
        queue = KvQueue(session.engine.database, NAME)
        joined_transaction(session).in_keyspace(USER_SPACE).put(KEY_PREFIX + b"%d" % number, b"")
        row = partial(session.execute, "INSERT INTO orders VALUES (?)", (number,))
        job = partial(_call, session, partial(queue.put, b"%d" % number))
        writes: list[Callable[[], Coro[object]]] = [row, job]
        for write in self.rng.sample(writes, 2):
            yield from write()

    def _write_and_undo(self, session: Session) -> Coro[None]:
        """Write another order under a savepoint, with a guard and a lease that would each fail the commit."""
        number = self.next_unique_id()
        self._undone.add(number)
        yield from session.execute("SAVEPOINT s")
        yield from self._write_order(session, number)
        transaction = joined_transaction(session).in_keyspace(USER_SPACE)
        transaction.add_guard(EntryGuard(b"absent", 0, "a lock"))
        put_expiring(transaction, b"leased", b"", ENDED_LEASE_ID)
        yield from session.execute("ROLLBACK TO s")

    def _ship(self, session: Session) -> Coro[None]:
        queue = KvQueue(session.engine.database, NAME)
        if self.rng.random() < 0.3:
            session.begin()
            item = yield from _call(session, queue.pop)
        else:
            claim = Claim(queue, LEASE_SECONDS)
            item = yield from claim.take(0.2)
            session.begin()
            yield from _call(session, claim.ack)
        if item is not None:
            yield from session.execute("INSERT INTO shipments VALUES (?, ?)", (self.next_unique_id(), int(item.value)))
        yield from self._commit(session)

    def _write_guarded(self, session: Session) -> Coro[None]:
        database = session.engine.database
        lease = yield from lease_client(database).grant(LEASE_SECONDS, keep_alive=False)
        lock = Contender(database, LOCK, NAME, lease=lease)
        if (yield from lock.acquire(LEASE_SECONDS / 2)):
            session.begin()
            transaction = joined_transaction(session)
            yield from _call(session, lock.guard)
            yield from session.execute("INSERT INTO fenced VALUES (?, ?)", (self.next_unique_id(), lock.token))
            yield from self._commit(session)
            self._guarded.append((transaction.timestamp, lock.token))
            self.count("guarded writes")
            yield from lock.entry.remove()

    def _check_snapshot(self, session: Session) -> Coro[None]:
        begin, placed = self.clock(), set(self._placed)
        session.begin()
        orders = [number for (number,) in (yield from query_rows(session, "SELECT id FROM orders ORDER BY id"))]
        shipped = [number for (number,) in (yield from query_rows(session, "SELECT order_id FROM shipments"))]
        keys = yield from _call(session, partial(_scan, USER_SPACE, KEY_PREFIX))
        jobs = yield from _call(session, partial(_scan, COORDINATION_SPACE, JOB_VALUES))
        yield from session.execute("COMMIT")
        numbers, waiting = sorted(int(key.removeprefix(KEY_PREFIX)) for key in keys), list(map(int, jobs.values()))
        self._require(begin, numbers == orders, f"the orders {orders} have the keys {numbers}")
        self._require(begin, sorted(shipped + waiting) == orders, f"of {orders}, {shipped} shipped and {waiting} wait")
        self._require(begin, placed <= set(orders), f"the committed orders {placed - set(orders)} are missing")
        self._require(begin, self._undone.isdisjoint(orders), "an order exists although it was rolled back")


def _scan(space: bytes, prefix: bytes, transaction: KvTransaction) -> Coro[dict[bytes, bytes]]:
    return dict((yield from transaction.in_keyspace(space).scan(prefix, after_prefix(prefix))))
