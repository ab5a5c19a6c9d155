"""The `sql` workload: transfers between accounts, with a log and an archive, while indexes are built and dropped.

Each transfer writes its id to the log, so it can be checked even if its outcome is unknown. The log's column `seat`
exercises a UNIQUE constraint. Indexes are built on the populated tables in small batches and dropped again, so
statements see a changing catalog.

A full read scans each table by its primary key. It then runs queries that may use any current index, and compares them
with results computed in Python from the same snapshot. A difference reveals an index that disagrees with its table.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.session.sources import simulated_sources
from argosy.sql.statements import index
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_tuple, index_prefix
from argosy.testing.checkers.history import Outcome
from argosy.testing.workloads.base import OperationFields, Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS, Aborted, ArgosyError, OutcomeUnknown, Unavailable
from tests.simulator.checkers import sql_indexes
from tests.simulator.checkers.sets_counters import SetAdd
from tests.simulator.checkers.sql_ledger import TRANSFER_SET, LedgerChecker, LedgerError, LedgerRead

SELECT_ACCOUNTS = "SELECT id, branch, balance, sent FROM accounts"
SELECT_LOG = "SELECT id, source, target, amount, seat FROM log"
SELECT_ARCHIVE = "SELECT id, source, target, amount FROM archive"
SELECT_TOTALS = (  # number of accounts, total balance, and number of transfers sent but not recorded
    "SELECT COUNT(*), SUM(balance), SUM(sent) - (SELECT COUNT(*) FROM log) - (SELECT COUNT(*) FROM archive)"
    " FROM accounts"
)

ResultRows = Sequence[tuple[Any, ...]]


@dataclass(frozen=True, slots=True)
class TableSnapshot:
    """All rows of one snapshot, and the account used in queries. Accounts are (id, branch, balance, sent)."""

    accounts: ResultRows
    log: ResultRows
    archive: ResultRows
    account: int


@dataclass(frozen=True, slots=True)
class CheckedQuery:
    """A query and its expected result. Every parameter is the account id, and `ordered` requires the same order."""

    sql: str
    expected_rows: Callable[[TableSnapshot], ResultRows]
    ordered: bool = False

    def matches(self, rows: ResultRows, snapshot: TableSnapshot) -> bool:
        """Return whether `rows` is the result that the snapshot implies."""
        expected = self.expected_rows(snapshot)
        return list(rows) == list(expected) if self.ordered else sorted(rows) == sorted(expected)


def _totals_by_source(snapshot: TableSnapshot) -> ResultRows:
    count, amount = Counter[int](), Counter[int]()
    for _, source, _, moved, _ in snapshot.log:
        count[source] += 1
        amount[source] += moved
    return [(row[0], count[row[0]], amount[row[0]]) for row in snapshot.accounts]


def _totals_by_target(snapshot: TableSnapshot) -> ResultRows:
    groups: dict[int, list[int]] = {}
    for _, _, target, amount, _ in snapshot.log:
        groups.setdefault(target, []).append(amount)
    return [(target, len(each), sum(each), max(each)) for target, each in sorted(groups.items())]


def _totals_by_branch(snapshot: TableSnapshot) -> ResultRows:
    groups: dict[int, list[int]] = {}
    for _, branch, balance, _ in snapshot.accounts:
        groups.setdefault(branch, []).append(balance)
    return [(branch, len(each), min(each)) for branch, each in sorted(groups.items())]


def _seat_balances(snapshot: TableSnapshot) -> ResultRows:
    balances = {row[0]: row[2] for row in snapshot.accounts}
    return sorted((row[4], balances[row[1]]) for row in snapshot.log if row[4] is not None)


def _received_transfers(snapshot: TableSnapshot) -> ResultRows:
    return [(abs(row[0]), row[3]) for row in (*snapshot.log, *snapshot.archive) if row[2] == snapshot.account]


CHECKED_QUERIES = (
    CheckedQuery(
        "SELECT balance FROM accounts ORDER BY balance",
        lambda snapshot: sorted((row[2],) for row in snapshot.accounts),
        True,
    ),
    CheckedQuery(
        "SELECT branch, COUNT(*), MIN(balance) FROM accounts GROUP BY branch ORDER BY branch", _totals_by_branch, True
    ),
    CheckedQuery(
        "SELECT id FROM accounts WHERE branch = (SELECT branch FROM accounts WHERE id = ?)",
        lambda snapshot: [
            (row[0],)
            for row in snapshot.accounts
            if row[1] in [each[1] for each in snapshot.accounts if each[0] == snapshot.account]
        ],
    ),
    CheckedQuery(
        "SELECT id, amount FROM log WHERE source = ? ORDER BY id",
        lambda snapshot: sorted((row[0], row[3]) for row in snapshot.log if row[1] == snapshot.account),
        True,
    ),
    CheckedQuery(
        "SELECT id, seat IS NULL FROM log WHERE target = ? AND amount > 10",
        lambda snapshot: [
            (row[0], row[4] is None) for row in snapshot.log if row[2] == snapshot.account and row[3] > 10
        ],
    ),
    CheckedQuery(
        "SELECT a.id, COUNT(l.id), COALESCE(SUM(l.amount), 0) FROM accounts AS a LEFT JOIN log AS l ON l.source = a.id"
        " GROUP BY a.id",
        _totals_by_source,
    ),
    CheckedQuery(
        "SELECT target, COUNT(*), SUM(amount), MAX(amount) FROM log GROUP BY target ORDER BY target",
        _totals_by_target,
        True,
    ),
    CheckedQuery(
        "SELECT l.seat, a.balance FROM log AS l JOIN accounts AS a ON a.id = l.source WHERE l.seat IS NOT NULL"
        " ORDER BY l.seat",
        _seat_balances,
        True,
    ),
    CheckedQuery(
        "SELECT ABS(id), amount FROM log WHERE target = ? UNION ALL"
        " SELECT ABS(id), amount FROM archive WHERE target = ?",
        _received_transfers,
    ),
    CheckedQuery(
        "SELECT id FROM archive WHERE source = ? AND amount BETWEEN 5 AND 20",
        lambda snapshot: [(row[0],) for row in snapshot.archive if row[1] == snapshot.account and 5 <= row[3] <= 20],
    ),
)

ACCOUNTS = 16
INITIAL_BALANCE = 100
AMOUNT_MAX = 30
BRANCHES = 4
SEATS = 8
ID_BUCKETS = 10  # A transfer's id starts with a random bucket, so that inserts are spread over the table.
ID_BUCKET_SIZE = 1_000_000
QUERIES_PER_READ_MAX = 4
# Above this table size, full reads become rarer, so that the average cost of a step stays constant.
ROWS_PER_READ = 300
BACKFILL_BATCH_ROWS = (4, 15, 60)  # rows per batch of an index backfill
SLICE_ROWS = (3, 10, None)  # rows per slice of a pushed-down scan, for each client in turn

SCHEMA_STATEMENTS = (
    "CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, branch INTEGER NOT NULL,"
    " balance INTEGER NOT NULL, sent INTEGER NOT NULL)",
    "CREATE TABLE IF NOT EXISTS log (id INTEGER PRIMARY KEY, source INTEGER NOT NULL, target INTEGER NOT NULL,"
    " amount INTEGER NOT NULL, seat INTEGER UNIQUE, looked INTEGER NOT NULL)",
    "CREATE TABLE IF NOT EXISTS archive (id INTEGER PRIMARY KEY, source INTEGER NOT NULL, target INTEGER NOT NULL,"
    " amount INTEGER NOT NULL)",
    "CREATE INDEX IF NOT EXISTS log_source ON log (source)",
    "CREATE INDEX IF NOT EXISTS archive_source ON archive (source, amount)",
)
TRANSIENT_INDEXES = (  # created and dropped during the run
    ("INDEX", "accounts_branch", "accounts (branch, balance)"),
    ("INDEX", "accounts_balance", "accounts (balance)"),
    ("INDEX", "log_target", "log (target, amount)"),
    ("UNIQUE INDEX", "log_pair", "log (source, id)"),
    ("INDEX", "archive_target", "archive (target)"),
)
# Only the first and the last account collide, so a build in small batches fails late, and must remove the index.
FAILING_INDEX = f"CREATE UNIQUE INDEX accounts_clash ON accounts ((id % {ACCOUNTS - 1}))"
UPDATE_STATEMENTS: tuple[tuple[str, tuple[int, ...]], ...] = (  # each with the bounds of its parameters
    ("UPDATE log SET looked = looked + 1 WHERE source = ?", (ACCOUNTS,)),
    ("UPDATE log SET amount = amount + 0, target = target WHERE target = ? AND amount > ?", (ACCOUNTS, AMOUNT_MAX)),
    (f"UPDATE log SET seat = {SEATS - 1} - seat WHERE seat IS NOT NULL", ()),
    ("UPDATE log SET seat = NULL WHERE seat = ?", (SEATS,)),
    (f"UPDATE accounts SET branch = (branch + 1) % {BRANCHES} WHERE id = ?", (ACCOUNTS,)),
    (f"UPDATE accounts SET branch = {BRANCHES - 1} - branch WHERE balance > ?", (INITIAL_BALANCE,)),
    ("UPDATE archive SET id = - id WHERE source = ? AND amount > ?", (ACCOUNTS, AMOUNT_MAX)),
)
ERRORS_BY_SQLSTATE = {"40001": Aborted, "40003": OutcomeUnknown, "08006": Unavailable}
# The index was dropped by another session, already exists, or has an unfinished backfill.
EXPECTED_DDL_SQLSTATES = ("42704", "42P07", "55000")


class BackfillInterrupted(Exception):
    """A simulated client abandons an index backfill."""


def query_rows(session: Session, sql: str, *params: Any) -> Coro[list[Any]]:
    """Execute a query, and return all of its rows."""
    result = yield from session.execute(sql, params)
    rows: list[Any] = []
    while not result.exhausted:
        rows += (yield from result.next()) or []
    return rows


def execute_for_count(session: Session, sql: str, *params: Any) -> Coro[int]:
    """Execute a statement, and return the number of rows that it wrote."""
    return (yield from session.execute(sql, params)).count


class SqlWorkload(Workload):
    """SQL transactions and schema changes. Each client has its own engine and session, as a separate process would."""

    name = "sql"
    keyspace = SQL_SPACE

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = sorted(
            index_prefix(FIRST_TABLE_ID + table, index_id) + encode_tuple((value,))
            for table, index_id, value in (
                (0, PRIMARY_INDEX_ID, ACCOUNTS // 2),
                (1, PRIMARY_INDEX_ID, 0),
                (1, PRIMARY_INDEX_ID, ID_BUCKETS // 2 * ID_BUCKET_SIZE),
                (1, PRIMARY_INDEX_ID + 1, SEATS // 2),
                (1, PRIMARY_INDEX_ID + 2, ACCOUNTS // 2),
                (2, PRIMARY_INDEX_ID, 0),
                (2, PRIMARY_INDEX_ID + 1, ACCOUNTS // 2),
            )
        )
        self._checker = LedgerChecker(ACCOUNTS, INITIAL_BALANCE)
        self._sessions: dict[KvDatabase, Session] = {}
        self._row_count = 0  # rows in the log and the archive at the last full read

    # -- Workload interface ------------------------------------------------------------------------------------------

    def prepare(self, database: KvDatabase) -> Coro[None]:
        """Create the tables and all accounts in one transaction."""
        yield from self.retry_until_ok(lambda: self._run_in_session(database, self._create_tables))

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run a transaction or a single statement."""
        roll = self.rng.random()
        if roll < 0.5:
            yield from self._transfer(client, database)
        elif roll < 0.58:
            yield from self.run_operation(client, self._run_in_session(database, self._archive))
        elif roll < 0.7:
            yield from self.run_operation(client, self._run_in_session(database, self._random_update))
        elif roll < 0.735:
            yield from self.run_operation(client, self._run_in_session(database, self._create_or_drop_index))
        elif self.rng.random() * max(self._row_count, ROWS_PER_READ) < 0.4 * ROWS_PER_READ:
            op_fields, result = yield from self.run_operation(client, self._run_in_session(database, self._read_tables))
            self._record_read(op_fields, result)
        else:
            yield from self.run_operation(client, self._run_in_session(database, self._check_totals))

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read all tables once more, with all queries and the index check."""
        op_fields, result = yield from self.retry_until_ok(
            lambda: self._run_in_session(database, partial(self._read_tables, full_check=True))
        )
        self._record_read(op_fields, result)

    def check(self) -> None:
        """Check that all reads agree with the log, and with the outcomes of the transfers."""
        self._checker.check()

    # -- Sessions ----------------------------------------------------------------------------------------------------

    def _get_session(self, database: KvDatabase) -> Session:
        session = self._sessions.get(database)
        if session is None:
            engine = SqlEngine(database.router)
            engine.sources = simulated_sources(database.router)
            engine.workspace.slice_rows = SLICE_ROWS[len(self._sessions) % len(SLICE_ROWS)]
            engine.database = database.with_keyspace(SQL_SPACE)
            session = self._sessions[database] = engine.session()
        return session

    def _run_in_session[T](self, database: KvDatabase, work: Callable[[Session], Coro[T]]) -> Coro[T]:
        """Run `work` in this client's session, and translate SQL errors into the key-value API's exceptions.

        Unexpected errors are recorded for `check` rather than raised, because they are not bugs if clocks exceed their
        drift bound.
        """
        session, begin = self._get_session(database), self.clock()
        try:
            return (yield from work(session))
        except SqlError as error:
            failure: ArgosyError = ERRORS_BY_SQLSTATE.get(error.state, Aborted)(str(error))
            if error.state not in ERRORS_BY_SQLSTATE:
                self._record_error(begin, str(error))
        except (AssertionError, LookupError, RuntimeError, ValueError) as error:
            failure = Aborted("unexpected error")
            self._record_error(begin, f"{type(error).__name__}: {error}")
        except OPERATION_ERRORS as error:
            failure = error
        if session.transaction is not None:
            yield from session.execute("ROLLBACK")
        raise failure

    def _record_error(self, begin: float, message: str) -> None:
        self._checker.record(LedgerError(begin, self.clock(), Outcome.OK, 0, message))

    def _require(self, begin: float, condition: bool, message: str) -> None:
        if not condition:
            self._record_error(begin, message)

    # -- Writes ------------------------------------------------------------------------------------------------------

    def _create_tables(self, session: Session) -> Coro[None]:
        yield from session.execute("BEGIN")
        for sql in SCHEMA_STATEMENTS:
            yield from session.execute(sql)
        if not (yield from query_rows(session, "SELECT id FROM accounts")):
            rows = [(number, number % BRANCHES, INITIAL_BALANCE) for number in range(ACCOUNTS)]
            yield from session.execute_many("INSERT INTO accounts VALUES (?, ?, ?, 0)", rows)
        yield from session.execute("COMMIT")

    def _transfer(self, client: int, database: KvDatabase) -> Coro[None]:
        number = self.rng.randrange(ID_BUCKETS) * ID_BUCKET_SIZE + self.next_unique_id()
        op_fields, done = yield from self.run_operation(
            client, self._run_in_session(database, partial(self._run_transfer, number))
        )
        begin, end, outcome, _ = op_fields
        if outcome is Outcome.OK and not done:
            outcome = Outcome.FAILED  # It was rolled back.
        self._checker.record(SetAdd(begin, end, outcome, client, TRANSFER_SET, number))

    def _run_transfer(self, number: int, session: Session) -> Coro[bool]:
        """Transfer a random amount. Returns False after a rollback, which is random or prevents an overdraft."""
        source, target = self.rng.sample(range(ACCOUNTS), 2)
        amount = self.rng.randint(1, AMOUNT_MAX)
        yield from session.execute("BEGIN")
        ((balance,),) = yield from query_rows(session, "SELECT balance FROM accounts WHERE id = ?", source)
        if balance < amount:
            yield from session.execute("ROLLBACK")
            return False
        if self.rng.random() < 0.5:
            sql = "UPDATE accounts SET balance = balance - ?, sent = sent + 1 WHERE id = ?"
            yield from session.execute(sql, (amount, source))
            yield from session.execute("UPDATE accounts SET balance = balance + ? WHERE id = ?", (amount, target))
        else:
            sql = (
                "UPDATE accounts SET balance = balance + CASE id WHEN ? THEN - ? ELSE ? END,"
                " sent = sent + CASE id WHEN ? THEN 1 ELSE 0 END WHERE id IN (?, ?)"
            )
            yield from session.execute(sql, (source, amount, amount, source, source, target))
        yield from self._insert_log_row(session, (number, source, target, amount))
        roll = self.rng.random()
        if roll > 0.9:  # This fails only after it has deleted the source's row, which must be undone (rules S1 and S6).
            moved = yield from self._try_write(session, "UPDATE accounts SET id = ? WHERE id = ?", target, source)
            self._require(self.clock(), not moved, f"account {source} could take the key of account {target}")
        if roll < 0.1:
            yield from session.execute("ROLLBACK")
            return False
        if roll < 0.13:  # The cleanup after DROP INDEX must not change the reported outcome of the transfer.
            yield from session.execute(f"DROP INDEX IF EXISTS {self.rng.choice(TRANSIENT_INDEXES)[1]}")
        yield from session.execute("COMMIT")
        return True

    def _insert_log_row(self, session: Session, row: tuple[int, ...]) -> Coro[None]:
        """Insert a row into the log. Some rows try to take a seat, and go without if it is taken."""
        sql, begin = "INSERT INTO log VALUES (?, ?, ?, ?, ?, 0)", self.clock()
        seat = self.rng.randrange(SEATS) if self.rng.random() < 0.3 else None
        if not (yield from self._try_write(session, sql, *row, seat)):
            holders = yield from query_rows(session, "SELECT seat FROM log WHERE seat = ?", seat)
            self._require(
                begin, holders == [(seat,)], f"seat {seat} was refused as a duplicate, but {len(holders)} rows have it"
            )
            yield from session.execute(sql, (*row, None))

    def _try_write(self, session: Session, sql: str, *row: int | None) -> Coro[bool]:
        """Return False if the statement violates a unique constraint. The transaction then continues unchanged."""
        try:
            yield from session.execute(sql, row)
        except SqlError as error:
            if error.state != "23505":
                raise
            return False
        return True

    def _archive(self, session: Session) -> Coro[None]:
        """Move some of an account's log rows to the archive, by two statements that must match the same rows."""
        begin, params = self.clock(), (self.rng.randrange(ACCOUNTS), self.rng.randint(0, AMOUNT_MAX // 2))
        where = "FROM log WHERE source = ? AND amount > ?"
        copy = f"INSERT INTO archive SELECT id, source, target, amount {where}"
        yield from session.execute("BEGIN")
        copied = yield from execute_for_count(session, copy, *params)
        if copied and self.rng.random() < 0.3:
            copied_twice = yield from self._try_write(session, copy, *params)
            self._require(begin, not copied_twice, f"{copied} rows could be copied twice")
        deleted = yield from execute_for_count(session, f"DELETE {where}", *params)
        self._require(begin, copied == deleted, f"{copied} rows were copied and {deleted} deleted")
        yield from session.execute("COMMIT")

    def _random_update(self, session: Session) -> Coro[None]:
        """Run one autocommit UPDATE, with one or several rows of parameters."""
        if self.rng.random() < 0.1:
            params = [(self.rng.randrange(BRANCHES), self.rng.randrange(ACCOUNTS)) for _ in range(3)]
            yield from session.execute_many("UPDATE accounts SET branch = ? WHERE id = ?", params)
        else:
            sql, bounds = self.rng.choice(UPDATE_STATEMENTS)
            yield from session.execute(sql, tuple(map(self.rng.randrange, bounds)))

    def _create_or_drop_index(self, session: Session) -> Coro[None]:
        kind, name, target = self.rng.choice(TRANSIENT_INDEXES)
        conditional = self.rng.random() < 0.5
        roll = self.rng.random()
        must_fail = roll < 0.2
        if roll < 0.6:
            sql = f"CREATE {kind} {'IF NOT EXISTS ' if conditional else ''}{name} ON {target}"
            sql = FAILING_INDEX if must_fail else sql
            coroutine: Coro[Any] = _with_backfill_batch_size(session.execute(sql), self.rng.choice(BACKFILL_BATCH_ROWS))
        else:
            coroutine = session.execute(f"DROP INDEX {'IF EXISTS ' if conditional else ''}{name}")
        previous_progress, session.session_state.progress = session.session_state.progress, self._on_backfill_progress
        try:
            yield from coroutine
            self._require(self.clock(), not must_fail, "a unique index was built on duplicate values")
        except BackfillInterrupted:
            return
        except SqlError as error:
            if error.state not in EXPECTED_DDL_SQLSTATES and not (must_fail and error.state == "23505"):
                raise
        finally:
            session.session_state.progress = previous_progress

    def _on_backfill_progress(self, _: int, total: int | None) -> None:
        """Sometimes abandon an index backfill, so that another session must resume it."""
        if total is None and self.rng.random() < 0.2:
            raise BackfillInterrupted

    # -- Reads -------------------------------------------------------------------------------------------------------

    def _read_tables(self, session: Session, full_check: bool = False) -> Coro[tuple[TableSnapshot, str]]:
        """Read all tables and verify some queries. `full_check` runs all queries, and always checks the indexes."""
        begin, account = self.clock(), self.rng.randrange(ACCOUNTS)
        yield from session.execute("BEGIN")
        accounts = yield from query_rows(session, SELECT_ACCOUNTS)
        log = yield from query_rows(session, SELECT_LOG)
        snapshot = TableSnapshot(accounts, log, (yield from query_rows(session, SELECT_ARCHIVE)), account)
        queries = (
            CHECKED_QUERIES
            if full_check
            else self.rng.sample(CHECKED_QUERIES, self.rng.randint(0, QUERIES_PER_READ_MAX))
        )
        for each in queries:
            rows = yield from query_rows(session, each.sql, *[account] * each.sql.count("?"))
            if not each.matches(rows, snapshot):
                self._record_error(
                    begin, f"{each.sql} with {account} returned {rows}, expected {each.expected_rows(snapshot)}"
                )
        keyspace_error = ""
        if full_check or self.rng.random() < 0.2:
            assert session.transaction is not None, "BEGIN must have started a transaction"
            keyspace_error = yield from sql_indexes.find_keyspace_error(session.transaction)
        yield from session.execute("COMMIT")
        return snapshot, keyspace_error

    def _record_read(self, op_fields: OperationFields, result: tuple[TableSnapshot, str] | None) -> None:
        if result is not None:
            snapshot, keyspace_error = result
            self._row_count = len(snapshot.log) + len(snapshot.archive)
            balances = [(number, balance, sent) for number, _, balance, sent in snapshot.accounts]
            self._checker.record(LedgerRead(*op_fields, balances, snapshot.log, snapshot.archive))
            self._require(op_fields[0], not keyspace_error, keyspace_error)

    def _check_totals(self, session: Session) -> Coro[None]:
        """Check the totals that a single statement returns."""
        begin = self.clock()
        ((accounts, balances, unrecorded),) = yield from query_rows(session, SELECT_TOTALS)
        self._require(begin, accounts == ACCOUNTS, f"found {accounts} accounts, expected {ACCOUNTS}")
        self._require(begin, balances == ACCOUNTS * INITIAL_BALANCE, f"the balances sum to {balances}")
        self._require(begin, unrecorded == 0, f"{unrecorded} transfers were sent but not recorded")


def _with_backfill_batch_size[T](coroutine: Coro[T], rows: int) -> Coro[T]:
    """Run a CREATE INDEX coroutine with a backfill batch size of `rows`, which applies only while it is running."""
    resume: Callable[[], Any] = partial(coroutine.send, None)
    while True:
        default_rows, index.BACKFILL_BATCH_ROWS = index.BACKFILL_BATCH_ROWS, rows
        try:
            instruction = resume()
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            index.BACKFILL_BATCH_ROWS = default_rows
        try:
            resume = partial(coroutine.send, (yield instruction))
        except ArgosyError as error:
            resume = partial(coroutine.throw, error)
