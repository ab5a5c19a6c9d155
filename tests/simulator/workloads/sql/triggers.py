"""The `sql-triggers` workload: functions move amounts between accounts, and triggers keep a ledger of the changes."""

from collections import Counter
from collections.abc import Callable
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.sql.storage.key_encoding import table_prefix
from argosy.testing.checkers.history import Outcome, Violation
from argosy.txn.client.database import KvDatabase
from tests.simulator.workloads.sql.connections import GatewayWorkload, query

ACCOUNTS, BALANCE = 12, 10  # With fewer accounts, deadlocks take up most of a run.
# With `id + 0`, an UPDATE reads its row before anything locks it. `receipts` has no trigger, so `locked` does so first.
SCHEMA = f"""
CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance int, changes int, transfer int);
CREATE TABLE IF NOT EXISTS ledger (transfer int, account int, amount int, PRIMARY KEY (transfer, account));
CREATE TABLE IF NOT EXISTS refused (transfer int PRIMARY KEY);
CREATE TABLE IF NOT EXISTS receipts (id int PRIMARY KEY, total int);
INSERT INTO receipts SELECT generate_series(1, {ACCOUNTS}), 0 ON CONFLICT DO NOTHING;
INSERT INTO accounts SELECT generate_series(1, {ACCOUNTS}), {BALANCE}, 0, 0 ON CONFLICT DO NOTHING;
CREATE OR REPLACE FUNCTION keep_ledger() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_WHEN = 'AFTER' THEN INSERT INTO ledger VALUES (NEW.transfer, NEW.id, NEW.balance - OLD.balance);
    ELSIF NEW.balance < 0 THEN RAISE check_violation;
    END IF;
    NEW.changes := OLD.changes + 1;
    RETURN NEW;
END $$;
CREATE OR REPLACE TRIGGER counted BEFORE UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION keep_ledger();
CREATE OR REPLACE TRIGGER logged AFTER UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION keep_ledger();
CREATE OR REPLACE FUNCTION locked(account int, amount int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
    PERFORM FROM receipts WHERE id = account FOR UPDATE;
    RETURN amount;
END $$;
CREATE OR REPLACE FUNCTION move(number int, payer int, payee int, amount int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
    UPDATE receipts SET total = total + locked(id, amount) WHERE id + 0 = payee;
    UPDATE accounts SET balance = balance + amount, transfer = number WHERE id + 0 = payee;
    UPDATE accounts SET balance = balance - amount, transfer = number WHERE id = payer;
EXCEPTION WHEN check_violation THEN
    INSERT INTO refused VALUES (number);
END $$
"""
STATE = """
SELECT 'account', id, balance, changes FROM accounts
UNION ALL SELECT 'ledger', account, amount, transfer FROM ledger
UNION ALL SELECT 'refused', 0, 0, transfer FROM refused
UNION ALL SELECT 'receipts', id, total, 0 FROM receipts
"""


class TriggerWorkload(GatewayWorkload):
    """Transfers under both isolation levels. One that would overdraw an account is undone by an exception block."""

    name = "sql-triggers"
    schema = SCHEMA
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [table_prefix(FIRST_TABLE_ID + each) for each in range(3)]
        self._transfers: dict[int, Outcome] = {}
        self._rows = Rows()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Make a transfer in a query of its own, in a DO block or in a transaction block."""
        session = self._gateways.connect(database, {}, has_defaults=self.rng.random() < 0.7)
        number, (payer, payee) = self.next_unique_id(), self.rng.sample(range(1, ACCOUNTS + 1), 2)
        call = f"move({number}, {payer}, {payee}, {self.rng.randint(1, BALANCE)})"
        text = self.rng.choice((f"SELECT {call}", f"DO 'BEGIN PERFORM {call}; END'", f"BEGIN; SELECT {call}; COMMIT"))
        self._transfers[number] = (yield from self.run_operation(client, query(session, text)))[0][2]
        yield from session.close()

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read the tables."""
        _, self._rows = yield from self.retry_until_ok(lambda: query(self._gateways.connect(database, {}), STATE))

    def check(self) -> None:
        """Check that the ledger explains each balance, and that each transfer has happened once or not at all."""
        ledger = [row[1:] for row in self._rows if row[0] == "ledger"]
        for _, account, balance, changes in (row for row in self._rows if row[0] == "account"):
            amounts = [amount for each, amount, _ in ledger if each == account]
            if (balance, changes) != (BALANCE + sum(amounts), len(amounts)) or balance < 0:
                raise Violation(f"account {account} has {balance} after {changes} changes; its ledger has {amounts}")
            if ("receipts", account, sum(each for each in amounts if each > 0), 0) not in self._rows:
                raise Violation(f"the receipts of account {account} differ from its ledger, which has {amounts}")
        traces = Counter([each[2] for each in ledger] + [row[3] for row in self._rows if row[0] == "refused"] * 2)
        for number, outcome in self._transfers.items():
            if traces[number] not in {Outcome.OK: (2,), Outcome.FAILED: (0,)}.get(outcome, (0, 2)):
                raise Violation(f"transfer {number} ended as {outcome.name}, but has {traces[number]} traces")
        if total := sum(each[1] for each in ledger):
            raise Violation(f"the amounts in the ledger add up to {total}")
        self.outcomes["ledger rows"] = len(ledger)
