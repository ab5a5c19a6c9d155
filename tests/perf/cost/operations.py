"""The measured operations. Each takes the number of its run, from 1 to ROWS, and uses the rows with that number."""

from collections.abc import Callable

from argosy.bench.workloads.tpcc.rules import Size
from argosy.bench.workloads.tpcc.schema import DEFINITIONS, Population
from argosy.bench.workloads.tpcc.transactions import STATEMENTS, Line, new_order
from argosy.node.base.coroutine import Coro
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import Lifetime, commit_expiring
from argosy.txn.leases.keeping import add_keeping
from tests.perf.cost.sql_client import SqlClient

ROWS = 10
TTL_SECONDS = 86_400.0
KEY_WARM_UP_ROWS = 40  # Generated keys are reserved in growing blocks. After these rows, a reservation is rare.
TPCC_SIZE = Size(warehouses=1, scale=0.004)  # A district has at least ROWS customers.
ORDER_LINES = tuple(Line(item, supplier=1, quantity=5) for item in range(1, ROWS + 1))
SETUP = (
    "CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84))",
    "CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84))",
    "CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int, filler char(88))",
    "CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22))",
    "CREATE TABLE users (id serial PRIMARY KEY, name varchar(50) NOT NULL, email varchar(100) UNIQUE)",
    f"INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(1, {ROWS}) n",
    f"INSERT INTO pgbench_tellers SELECT n, 1, 0 FROM generate_series(1, {ROWS}) n",
    "INSERT INTO pgbench_branches VALUES (1, 0)",
    f"INSERT INTO users (name, email) SELECT 'name', n || '@example.org' FROM generate_series(1, {ROWS}) n",
    *DEFINITIONS,
)


class Operations:
    """The operations of one client, in `by_name`. They need the data of `load`."""

    def __init__(self, database: KvDatabase, sql: SqlClient) -> None:
        self._database = database
        self._sql = sql
        self.by_name: dict[str, Callable[[int], Coro[object]]] = {
            "put": self._put,
            "get": self._get,
            "transfer": self._transfer,
            "select-only": self._select_balance,
            "simple-update": lambda number: self._update_balance(number, updates_totals=False),
            "tpcb-like": lambda number: self._update_balance(number, updates_totals=True),
            "new-order": self._new_order,
            "orm-select": self._select_user,
            "orm-insert": self._insert_user,
            "put-ttl": lambda number: commit_expiring(database, b"cache/%d" % number, b"100", ttl=TTL_SECONDS),
            "add-ttl": lambda _: add_keeping(database, b"calls", 1, Lifetime(ttl=TTL_SECONDS)),
        }

    def load(self) -> Coro[None]:
        """Create the keys and the tables. Of TPC-C's rows, only those that New-Order reads are needed."""
        for number in range(ROWS + 1):
            yield from self._put(number)
        for text in SETUP:
            yield from self._sql.unprepared(text)
        for _ in range(KEY_WARM_UP_ROWS):
            yield from self._sql.prepared("INSERT INTO pgbench_history (tid) VALUES (1)")
            yield from self._sql.prepared("INSERT INTO users (name) VALUES ('name')")
        tables = {name: rows for part in Population(TPCC_SIZE, seed=1).parts() for name, rows in part.items()}
        for name in ("item", "warehouse", "district", "customer", "stock"):
            yield from self._sql.unprepared(f"INSERT INTO {name} VALUES {', '.join(map(repr, tables[name][:ROWS]))}")

    def _put(self, number: int) -> Coro[None]:
        yield from self._database.put(b"account/%d" % number, b"100")

    def _get(self, number: int) -> Coro[None]:
        yield from self._database.get(b"account/%d" % number)

    def _transfer(self, number: int) -> Coro[None]:
        def move(transaction: KvTransaction) -> Coro[None]:
            for key, amount in ((b"account/0", -1), (b"account/%d" % number, 1)):
                balance = yield from transaction.get(key)
                assert balance is not None, "the accounts have been loaded"
                transaction.put(key, b"%d" % (int(balance) + amount))

        yield from self._database.run(move)

    def _select_balance(self, number: int) -> Coro[None]:
        rows = yield from self._sql.prepared("SELECT abalance FROM pgbench_accounts WHERE aid = $1", number)
        assert len(rows) == 1, "the accounts have been loaded"

    def _update_balance(self, number: int, updates_totals: bool) -> Coro[None]:
        run = self._sql.prepared
        amount = 7
        yield from run("BEGIN")
        yield from run("UPDATE pgbench_accounts SET abalance = abalance + $1 WHERE aid = $2", amount, number)
        yield from self._select_balance(number)
        if updates_totals:
            yield from run("UPDATE pgbench_tellers SET tbalance = tbalance + $1 WHERE tid = $2", amount, number)
            yield from run("UPDATE pgbench_branches SET bbalance = bbalance + $1 WHERE bid = $2", amount, 1)
        insert = "INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES ($1, $2, $3, $4, CURRENT_TIMESTAMP)"
        yield from run(insert, number, 1, number, amount)
        yield from run("END")

    def _new_order(self, number: int) -> Coro[None]:
        transaction = new_order(warehouse=1, district=1, customer=number, lines=ORDER_LINES)
        yield from self._sql.prepared("BEGIN")
        call = next(transaction)
        try:
            while True:
                rows = yield from self._sql.prepared(STATEMENTS[call[0]], *call[1:])
                call = transaction.send(rows)
        except StopIteration as end:
            assert end.value, "all items of the order have been loaded"
        yield from self._sql.prepared("COMMIT")

    def _select_user(self, number: int) -> Coro[None]:
        text = "SELECT users.id, users.name, users.email FROM users WHERE users.id = $1::INTEGER"
        rows = yield from self._sql.unprepared(text, number)
        assert len(rows) == 1, "the users have been loaded"

    def _insert_user(self, number: int) -> Coro[None]:
        text = "INSERT INTO users (name, email) VALUES ($1::VARCHAR, $2::VARCHAR) RETURNING users.id"
        yield from self._sql.unprepared(text, "name", f"new{number}@example.org")
