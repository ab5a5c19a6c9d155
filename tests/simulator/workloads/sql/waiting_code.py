"""The `sql-code` workload: functions and triggers wait for locks, while the schema of their table changes.

An invoice gets its number from a counter, whose lock the INSERT awaits before it has touched its own table. A trigger
turns a DELETE into a refund, and so must see the latest version of its row.
"""

from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.spill.workspace import Workspace
from argosy.sql.integrity.check import check_databases
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import table_prefix
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted
from tests.simulator.workloads.sql.connections import (
    TRANSIENT_STATES,
    GatewayWorkload,
    SimulatedSession,
    query,
)
from tests.simulator.workloads.sql.watchers import TableWatchers

COUNTERS = 3
WATCHING_CLIENTS = 2
HOLD_SECONDS = (0.0, 0.02, 0.3)  # A whole schema change fits into the longest.
SCHEMA = f"""
CREATE TABLE IF NOT EXISTS counters (id int PRIMARY KEY, last int);
CREATE TABLE IF NOT EXISTS invoices (id int PRIMARY KEY, counter int, number int, is_void bool, amount int, note text);
CREATE TABLE IF NOT EXISTS refunds (invoice int);
INSERT INTO counters SELECT generate_series(1, {COUNTERS}), 0 ON CONFLICT DO NOTHING;
CREATE OR REPLACE FUNCTION issued(int) RETURNS int STABLE LANGUAGE sql AS 'SELECT last FROM counters WHERE id = $1';
CREATE OR REPLACE FUNCTION next_number(int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE given int; BEGIN
    PERFORM FROM counters WHERE id = $1 FOR UPDATE;
    given := issued($1) + 1;
    UPDATE counters SET last = given WHERE id = $1;
    RETURN given;
END $$;
CREATE OR REPLACE FUNCTION fill_in() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF NEW.number IS NULL THEN NEW.number := next_number(NEW.counter); END IF;
    RETURN NEW;
END $$;
CREATE OR REPLACE FUNCTION refund() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO refunds VALUES (OLD.id);
    UPDATE invoices SET is_void = true WHERE id = OLD.id;
    RETURN NULL;
END $$;
CREATE OR REPLACE TRIGGER filled_in BEFORE INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION fill_in();
CREATE OR REPLACE TRIGGER refunded BEFORE DELETE ON invoices FOR EACH ROW EXECUTE FUNCTION refund()
"""
MERGE = "MERGE INTO invoices USING (SELECT {} AS wanted) s ON id = wanted WHEN {}"
SCHEMA_CHANGES = (
    "ALTER TABLE invoices ALTER amount TYPE numeric",
    "ALTER TABLE invoices ALTER amount TYPE int",
    "ALTER TABLE invoices DROP note, ADD note text",
    "ALTER TABLE invoices DROP CONSTRAINT IF EXISTS other, ADD CONSTRAINT other CHECK (id <> {newest})",
    "CREATE INDEX IF NOT EXISTS by_amount ON invoices (amount)",
    "DROP INDEX IF EXISTS by_amount",
    "REINDEX TABLE invoices",
)
BEGINNINGS = (
    "BEGIN",
    "BEGIN ISOLATION LEVEL REPEATABLE READ",
    "BEGIN ISOLATION LEVEL SERIALIZABLE",
    "BEGIN; CREATE TEMP TABLE scratch (n int) ON COMMIT DROP",
)
# The CHECK either refuses an invoice or is refused for it. An unfinished index can refuse a schema change.
EXPECTED_STATES = (*TRANSIENT_STATES, "23514", "55000")
BUILD_STATES = (*EXPECTED_STATES, "42704")  # Another client can drop or rebuild the index while it is being built.
RULES = {
    "a number was given twice": "SELECT counter, number FROM invoices GROUP BY 1, 2 HAVING count(*) > 1",
    "a counter differs from its invoices": (
        "SELECT * FROM counters c WHERE last <> (SELECT count(*) FROM invoices WHERE counter = c.id)"
    ),
    "an invoice has the wrong number of refunds": (
        "SELECT id FROM invoices LEFT JOIN refunds ON invoice = id GROUP BY id HAVING count(invoice) <> is_void::int"
    ),
}


class WaitingCodeWorkload(GatewayWorkload):
    """Invoices and refunds at all isolation levels, under schema changes and table watches."""

    name = "sql-code"
    schema = SCHEMA
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [table_prefix(FIRST_TABLE_ID + each) for each in range(3)]
        self._watchers = TableWatchers(self, ("invoices",))
        self._inserts: dict[int, Outcome] = {}
        self._newest_started = 0
        self._newest_committed = 0

    def attach_model(self, model: MvccModel) -> None:
        """Pass the model on to the watchers."""
        self._watchers.model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Insert an invoice, refund the newest one, hold up a counter, or change the schema."""
        if client <= WATCHING_CLIENTS:
            yield from self._watchers.start(client, database)
        session = self._gateways.connect(database, {}, has_defaults=self.rng.random() < 0.7)
        counter = self.rng.randint(1, COUNTERS)
        roll = self.rng.random()
        if roll < 0.5:
            yield from self._insert(client, session, counter)
        elif roll < 0.7:
            text = f"DELETE FROM invoices WHERE id = {self._newest_committed} AND NOT is_void"
            if counter == 1:
                text = MERGE.format(self._newest_committed, "MATCHED AND NOT is_void THEN DELETE")
            yield from self.run_operation(client, self._transact(session, text))
        elif roll < 0.9:
            text = f"SELECT last FROM counters WHERE id = {counter} FOR UPDATE"
            yield from self.run_operation(client, self._transact(session, text))
        else:
            text = self.rng.choice(SCHEMA_CHANGES).format(newest=self._newest_started)
            expected = BUILD_STATES if text.startswith("CREATE INDEX") else EXPECTED_STATES
            yield from self.run_operation(client, query(session, text, expected))
        yield from session.close()

    def _insert(self, client: int, session: SimulatedSession, counter: int) -> Coro[None]:
        invoice = self.next_unique_id()
        self._newest_started = invoice
        number = self.rng.choice(("NULL", f"next_number({counter})"))
        values = f"VALUES ({invoice}, {counter}, {number}, false, {invoice % 7}, 'new')"
        merge = MERGE.format(invoice, f"NOT MATCHED THEN INSERT {values}")
        text = f"INSERT INTO invoices {values}" if invoice % 3 else merge
        (_, _, outcome, _), _ = yield from self.run_operation(client, self._transact(session, text))
        self._inserts[invoice] = outcome
        if outcome is Outcome.OK:
            self._newest_committed = invoice

    def _transact(self, session: SimulatedSession, text: str) -> Coro[None]:
        """Run a statement alone, or in a transaction that keeps its locks for a while."""
        if self.rng.random() < 0.4:
            yield from query(session, text, EXPECTED_STATES)
            return
        (beginning,) = self.rng.choices(BEGINNINGS, weights=(5, 2, 2, 1))
        yield from query(session, f"{beginning}; {text}", EXPECTED_STATES)
        yield Sleep(self.rng.choice(HOLD_SECONDS))
        yield from query(session, "COMMIT", EXPECTED_STATES)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Check the tables, and wait for their copies."""
        yield from self.retry_until_ok(lambda: self._check_tables(database))
        yield from self._watchers.finish(lambda: self._find_lag(database))

    def _check_tables(self, database: KvDatabase) -> Coro[None]:
        session = self._gateways.connect(database, {})
        stored = {invoice for (invoice,) in (yield from query(session, "SELECT id FROM invoices"))}
        problems = [
            f"invoice {invoice} is {'stored' if invoice in stored else 'lost'}, but its INSERT ended as {outcome.name}"
            for invoice, outcome in self._inserts.items()
            if outcome is (Outcome.FAILED if invoice in stored else Outcome.OK)
        ]
        for rule, text in RULES.items():
            if rows := (yield from query(session, text)):
                problems.append(f"{rule}: {rows}")
        report = yield from check_databases(database, Workspace())
        problems += [each.problem for each in report.damaged] + [each.problem for each in report.unchecked]
        if problems:
            raise Violation("; ".join(problems))
        self.outcomes["invoices"] = len(stored)

    def _find_lag(self, database: KvDatabase) -> Coro[str]:
        try:
            return (yield from self._watchers.find_lag(self._gateways.engine_of(database).session()))
        except SqlError as error:
            if error.state not in TRANSIENT_STATES:
                raise
            raise Aborted(str(error)) from error

    def check(self) -> None:
        """Check that each copy has equalled the table after every commit."""
        self._watchers.check()
