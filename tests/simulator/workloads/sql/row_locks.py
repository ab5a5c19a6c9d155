"""The `sql-rows` workload: transactions at both isolation levels that are correct only if their locks hold.

Some sessions lose their locks without noticing it, as they do when a node fails, and some are closed while they wait.
A wait that never ends fails the run, because no session has a `lock_timeout`.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.sql.base.rows import Rows
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_tuple, index_prefix
from argosy.testing.checkers.history import Violation
from argosy.txn.client.database import KvDatabase
from argosy.txn.contention.room import LOCKS_MAX
from argosy.txn.protocol.errors import Aborted
from tests.simulator.checkers import sql_indexes
from tests.simulator.workloads.recipes.base import EXPECTED_ERRORS, RecipeWorkload
from tests.simulator.workloads.sql.connections import (
    TRANSIENT_STATES,
    GatewayWorkload,
    SimulatedSession,
    query,
)

ACCOUNTS, PARENTS, TAGS = 5, 2, 4
SCHEMA = f"""
CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance int);
CREATE TABLE IF NOT EXISTS events (id int PRIMARY KEY, kind text, subject int, amount int);
CREATE TABLE IF NOT EXISTS tickets (id int PRIMARY KEY, number int);
CREATE TABLE IF NOT EXISTS jobs (id int PRIMARY KEY);
CREATE TABLE IF NOT EXISTS parents (id int PRIMARY KEY, tag int UNIQUE);
CREATE TABLE IF NOT EXISTS children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE);
INSERT INTO accounts SELECT i, 0 FROM generate_series(0, {ACCOUNTS - 1}) i ON CONFLICT DO NOTHING
"""
FAMILY_WRITES = (
    "INSERT INTO parents VALUES ({parent}, {tag})",
    "INSERT INTO parents VALUES ({parent}, {tag}) ON CONFLICT (id) DO UPDATE SET tag = excluded.tag",
    "INSERT INTO parents VALUES ({parent}, {tag}) ON CONFLICT DO NOTHING",
    "UPDATE parents SET tag = {tag} WHERE id = {parent}",
    "DELETE FROM parents WHERE id = {parent}",
    "INSERT INTO children VALUES ({child}, {parent})",
    "INSERT INTO children SELECT {child}, id FROM parents WHERE tag >= {tag} LIMIT 1",
    "UPDATE children SET parent = {parent} WHERE id = (SELECT max(id) FROM children)",
)
SCHEMA_CHANGES = (
    "CREATE INDEX IF NOT EXISTS by_balance ON accounts (balance)",
    "CREATE INDEX IF NOT EXISTS by_parent ON children (parent)",
    "DROP INDEX IF EXISTS by_balance, by_parent",
    "ALTER TABLE accounts ALTER balance TYPE bigint USING balance + 0",
    "ALTER TABLE parents ADD COLUMN IF NOT EXISTS extra int DEFAULT 7",
    "ALTER TABLE parents DROP COLUMN IF EXISTS extra",
)
UNRELATED_CHANGES = ("CREATE TABLE IF NOT EXISTS scratch (id int PRIMARY KEY)", "DROP TABLE IF EXISTS scratch")
# Each query finds the rows that break a rule, in the snapshot of one statement.
RULES = {
    "an update was lost": """SELECT id, balance FROM accounts a
        WHERE balance <> (SELECT coalesce(sum(amount), 0) FROM events WHERE kind = 'transfer' AND subject = a.id)""",
    "a number or a job was given twice": """SELECT kind, subject, amount FROM events WHERE kind <> 'transfer'
        GROUP BY kind, subject, amount HAVING count(*) > 1""",
    "a ticket was given twice": "SELECT number FROM tickets GROUP BY number HAVING count(*) > 1",
    "a tag is not unique": "SELECT tag + 0 FROM parents GROUP BY 1 HAVING count(*) > 1",
    "a child has no parent": "SELECT id FROM children WHERE parent NOT IN (SELECT id FROM parents)",
}
CONSTRAINT_STATES = ("23503", "23505")
INTERRUPTED_CHANGE_STATE = "55000"
DROPPED_BUILD_STATES = ("42704",)  # Another client can drop or rebuild an index while it is being built.
NO_ROOM_STATE = "53200"
PAUSE_SECONDS = (0.0, 0.0, 0.01, 0.05)  # before a statement
LOSS_SECONDS = 0.5  # between the loss of a transaction's locks and its next statement

Work = Callable[[SimulatedSession], Coro[None]]


class RowLockWorkload(GatewayWorkload, RecipeWorkload):
    """Transfers, numbering under a lock, a job queue, unique values and foreign keys, beside schema changes."""

    name = "sql-rows"
    schema = SCHEMA
    lock_rooms: tuple[int, ...] = (LOCKS_MAX, LOCKS_MAX, 4, 12)
    serializable_probability = 0.25
    loss_probability = 0.04  # before each statement
    cancel_probability = 0.05
    schema_changes: tuple[str, ...] = SCHEMA_CHANGES + UNRELATED_CHANGES
    expected_states: tuple[str, ...] = (*TRANSIENT_STATES, *CONSTRAINT_STATES, INTERRUPTED_CHANGE_STATE, NO_ROOM_STATE)

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        tables = [index_prefix(FIRST_TABLE_ID + each, PRIMARY_INDEX_ID) for each in range(6)]
        self.keys = [prefix + encode_tuple((key,)) for prefix in tables for key in (0, 2, 100)]
        self._is_committed: dict[int, bool] = {}  # by the id of an event, where the outcome is known
        self._events: dict[SimulatedSession, list[int]] = {}  # those of each open transaction
        self._stored_events: set[int] = set()
        self._running_rivals = 0  # of `_race_for_parent`, which may outlast their clients

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one transaction, schema change or check in a new session."""
        is_serializable = self.rng.random() < self.serializable_probability
        settings = {"default_transaction_isolation": "serializable"} if is_serializable else {}
        session = self._gateways.connect(database, settings, not is_serializable or self.rng.random() < 0.5)
        transactions = (self._transfer, self._number, self._take_ticket, self._run_job, self._change_family)
        works: list[Work] = [partial(self._transact, each) for each in transactions]
        works += [partial(self._race_for_parent, database), self._alter, self._check_rules]
        (work,) = self.rng.choices(works, (5, 3, 2, 3, 6, 1, 1, 1))
        if self.rng.random() < self.cancel_probability:
            yield from self.cancel_soon(work(session), session.close)
        else:
            yield from self.run_operation(client, work(session))
            yield Spawn(session.close())

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check the rules, the indexes and the events once more."""
        while self._running_rivals:
            yield Sleep(LOSS_SECONDS)
        connect = partial(self._gateways.connect, database, {})
        yield from self.retry_until_ok(lambda: self._check_rules(connect()))
        _, rows = yield from self.retry_until_ok(lambda: query(connect(), "SELECT id FROM events"))
        self._stored_events = {row[0] for row in rows}

    def check(self) -> None:
        """Check the reported outcomes."""
        if wrong := [each for each, outcome in self._is_committed.items() if outcome != (each in self._stored_events)]:
            raise Violation(f"the reported outcomes of these events are wrong: {wrong}")

    def _execute(self, session: SimulatedSession, text: str, also_expected: tuple[str, ...] = ()) -> Coro[Rows]:
        """Run a statement after a pause, in which the session may lose its locks."""
        if self.rng.random() < self.loss_probability and (yield from session.lose_locks()):
            self.count("lost locks")
            yield Sleep(LOSS_SECONDS)
        yield Sleep(self.rng.choice(PAUSE_SECONDS))
        return (yield from query(session, text, self.expected_states + also_expected))

    def _transact(self, work: Work, session: SimulatedSession) -> Coro[None]:
        events = self._events[session] = []
        try:
            yield from query(session, "BEGIN")
            yield from work(session)
            yield from self._execute(session, "COMMIT")
            self._is_committed |= dict.fromkeys(events, True)
        except Aborted:
            self._is_committed |= dict.fromkeys(events, False)
            raise
        finally:
            del self._events[session]
        if session.has_lost_locks:  # A later write could hide the damage.
            yield from self._check_rules(session)

    def _record(self, session: SimulatedSession, kind: str, subject: int, amount: int) -> Coro[None]:
        self._events[session].append(event := self.next_unique_id())
        yield from self._execute(session, f"INSERT INTO events VALUES ({event}, '{kind}', {subject}, {amount})")

    def _transfer(self, session: SimulatedSession) -> Coro[None]:
        """Update two accounts in any order, so that deadlocks occur."""
        amount = self.rng.randint(1, 1000)
        for account, change in zip(self.rng.sample(range(ACCOUNTS), 2), (amount, -amount), strict=True):
            balance, where = "balance", f"WHERE id = {account}"
            if mode := self.rng.choice(("", "", "UPDATE", "NO KEY UPDATE", "SHARE")):
                ((balance,),) = yield from self._execute(session, f"SELECT balance FROM accounts {where} FOR {mode}")
            yield from self._execute(session, f"UPDATE accounts SET balance = {balance} + {change} {where}")
            yield from self._record(session, "transfer", account, change)
        if self.rng.random() < 0.1:
            yield from self._execute(session, "SAVEPOINT s; UPDATE accounts SET balance = 0; ROLLBACK TO s")

    def _number(self, session: SimulatedSession) -> Coro[None]:
        """Count events under the lock of a row that the transaction does not write."""
        yield from self._execute(session, "SELECT id FROM accounts WHERE id = 0 FOR UPDATE")
        ((number,),) = yield from self._execute(session, "SELECT count(*) FROM events WHERE kind = 'number'")
        yield from self._record(session, "number", 0, number)

    def _take_ticket(self, session: SimulatedSession) -> Coro[None]:
        mode = self.rng.choice(("SHARE", "SHARE ROW EXCLUSIVE", "EXCLUSIVE"))
        yield from self._execute(session, f"LOCK TABLE tickets IN {mode} MODE")
        ((number,),) = yield from self._execute(session, "SELECT count(*) FROM tickets")
        yield from self._execute(session, f"INSERT INTO tickets VALUES ({self.next_unique_id()}, {number})")

    def _run_job(self, session: SimulatedSession) -> Coro[None]:
        policy = self.rng.choice(("SKIP LOCKED", "SKIP LOCKED", "NOWAIT", ""))
        jobs = yield from self._execute(session, f"SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE {policy}")
        for (job,) in jobs:
            yield from self._record(session, "job", job, 0)
            yield from self._execute(session, f"DELETE FROM jobs WHERE id = {job}")
        if not jobs:
            yield from self._execute(session, f"INSERT INTO jobs VALUES ({self.next_unique_id()})")

    def _change_family(self, session: SimulatedSession) -> Coro[None]:
        for template in self.rng.choices(FAMILY_WRITES, k=self.rng.randint(1, 2)):
            parent, tag = self.rng.randrange(PARENTS), self.rng.randrange(TAGS)
            yield from self._execute(session, template.format(parent=parent, tag=tag, child=self.next_unique_id()))

    def _race_for_parent(self, database: KvDatabase, session: SimulatedSession) -> Coro[None]:
        """Delete a parent in one session and give it a child in another, after the first of them has lost its locks.

        Only the checks at the commit then prevent an orphan (rule N7). Random writes rarely meet in this way.
        """
        parent = -1 - self.next_unique_id()  # No other write uses a negative id or tag.
        writes = (f"DELETE FROM parents WHERE id = {parent}", f"INSERT INTO children VALUES ({parent}, {parent})")
        first, second = self.rng.sample(writes, 2)

        def overtake() -> Coro[None]:
            rival = self._gateways.connect(database, {}, has_defaults=True)
            self._running_rivals += 1
            try:
                with suppress(*EXPECTED_ERRORS):
                    yield from query(rival, second, self.expected_states)
                yield from rival.close()
            finally:
                self._running_rivals -= 1

        def write(_: SimulatedSession) -> Coro[None]:
            yield from self._execute(session, first)
            if self.loss_probability and (yield from session.lose_locks()):
                self.count("lost locks")
            yield Spawn(overtake())
            yield Sleep(LOSS_SECONDS)

        yield from self._execute(session, f"INSERT INTO parents VALUES ({parent}, {parent})")
        yield from self._transact(write, session)

    def _alter(self, session: SimulatedSession) -> Coro[None]:
        text = self.rng.choice(self.schema_changes)
        yield from self._execute(session, text, DROPPED_BUILD_STATES if text.startswith("CREATE INDEX") else ())
        self.count("schema changes")

    def _check_rules(self, session: SimulatedSession) -> Coro[None]:
        for rule, text in RULES.items():
            if rows := (yield from self._execute(session, text)):
                raise Violation(f"{rule}: {rows}")
        if error := (yield from session.database.run(sql_indexes.find_keyspace_error)):
            raise Violation(error)
