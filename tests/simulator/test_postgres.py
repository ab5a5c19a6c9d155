"""Transactions of PostgreSQL sessions under faults: what a client is told must be what happened.

The workload is not in `WORKLOADS`, where a new name would change the seeds that the other workloads get.
"""

from collections import Counter

import pytest

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.sources import simulated_sources
from argosy.sql.session.transactions.attempts import ON_COMMIT, Transaction
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_tuple, index_prefix
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown
from tests.simulator.runner.simulation import Simulation
from tests.sql.support.postgres_client import simple_query

SEEDS = range(3)
SCHEMA = """
    CREATE TABLE IF NOT EXISTS counters (k integer PRIMARY KEY, n integer);
    CREATE TABLE IF NOT EXISTS log (id integer, counted boolean);
    INSERT INTO counters VALUES (0, 0), (1, 0) ON CONFLICT DO NOTHING
"""
UNCOUNTED = "SELECT (SELECT count(*) FROM log WHERE counted) - sum(n) FROM counters"


class PostgresWorkload(Workload):
    """Each transaction logs its id in a table without a key, so one that is applied twice shows."""

    name = "postgres"
    keyspace = SQL_SPACE

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        prefixes = [index_prefix(FIRST_TABLE_ID + table, PRIMARY_INDEX_ID) for table in (0, 1)]
        self.keys = [prefix + encode_tuple((each,)) for prefix in prefixes for each in (0, 1)]
        self._sessions, self._committed, self._failed = {}, set(), set()

    def prepare(self, database):
        yield from self.retry_until_ok(lambda: self._send(database, [SCHEMA]))

    def step(self, client, database):
        number = self.next_unique_id()
        update = f"UPDATE counters SET n = n + 1 WHERE k = {self.rng.randrange(2)}"
        insert, setting = f"INSERT INTO log VALUES ({number}, true)", f"SET a.last = {number}"
        queries = self.rng.choice(
            (
                [f"WITH u AS ({update} RETURNING k) INSERT INTO log SELECT {number}, true FROM u"],
                ["COPY log FROM STDIN"],
                [f"{update}; {setting}; {insert}"],
                ["BEGIN; SAVEPOINT s", f"{update}; ROLLBACK TO s; {update}; {insert}; COMMIT"],
                ["BEGIN", update, setting, insert, "COMMIT"],
            )
        )
        yield from self.run_operation(client, self._write(database, number, queries))

    def _write(self, database, number, queries):
        try:
            yield from self._send(database, queries, [b"%d\tf\n" % number])
            self._committed.add(number)
        except (Aborted, OutcomeUnknown) as error:
            if isinstance(error, Aborted):
                self._failed.add(number)
            self._check_setting(self._sessions[database], number, queries)
            raise
        self._check_setting(self._sessions[database], number, queries)

    def _check_setting(self, session, number, queries):
        is_set = session.state.settings.session.get("a.last") == str(number)
        if "SET a.last" in "".join(queries) and is_set != (number in self._committed):
            raise Violation(f"the setting of transaction {number} does not match its outcome")

    def _send(self, database, queries, data=()):
        if database not in self._sessions:
            engine = PostgresEngine(database.router)
            engine.sources, engine.database = simulated_sources(database.router), database.with_keyspace(SQL_SPACE)
            self._sessions[database] = PostgresSession(engine, "argosy", "argosy", 1, {})
        session = self._sessions[database]
        try:
            for text in queries:
                answers = yield from simple_query(session, text, data)
        except SqlError as error:
            yield from simple_query(session, "ROLLBACK")
            if error.state not in ("40001", "40003", "53100"):
                raise Violation(f"unexpected error: {error}") from error
            raise (OutcomeUnknown if error.state == "40003" else Aborted)(str(error)) from error
        return answers

    def finish(self, database):
        query = f"SELECT id FROM log; {UNCOUNTED}"
        _, (log, uncounted) = yield from self.retry_until_ok(lambda: self._send(database, [query]))
        self._logged, self._uncounted = Counter(each for (each,) in log.rows), uncounted.rows[0][0]

    def check(self):
        if not self.clocks_are_bounded:
            return
        wrong = [each for each, count in self._logged.items() if count > 1 or each in self._failed]
        if wrong or self._committed - self._logged.keys() or self._uncounted:
            missing = self._committed - self._logged.keys()
            raise Violation(f"wrongly applied: {wrong}; lost: {missing}; not counted: {self._uncounted}")


@pytest.mark.long
def test_reported_outcomes_are_true_under_faults():
    totals = Counter()
    for seed in SEEDS:
        totals.update(Simulation(seed, PostgresWorkload, 15.0).run().totals())
    assert totals["committed"] > 100 and totals["aborted"] and totals["faults"]


def keep_settings_of_a_failed_commit(monkeypatch):
    commit = Transaction.commit

    def commit_settings_first(transaction):
        transaction._client.session.commit_settings()
        transaction._client.session.end_transaction(ON_COMMIT)
        return commit(transaction)

    monkeypatch.setattr(Transaction, "commit", commit_settings_first)


def retry_without_the_earlier_statements(monkeypatch):
    def restart_and_commit(transaction):
        try:
            yield from commit(transaction)
        except Aborted:
            transaction.end(ON_COMMIT)

    commit = Transaction.commit
    monkeypatch.setattr(Transaction, "commit", restart_and_commit)


@pytest.mark.parametrize("plant", [keep_settings_of_a_failed_commit, retry_without_the_earlier_statements])
def test_planted_bug_is_detected(monkeypatch, plant):
    plant(monkeypatch)
    with pytest.raises(Violation):
        for seed in SEEDS:
            Simulation(seed, PostgresWorkload, 5.0).run()
