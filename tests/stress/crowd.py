"""A mixed load from many connections, in which every answer is checked."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random

import psycopg

from tests.stress.cases import answer, statements
from tests.stress.server import Server

CONNECTIONS, ACCOUNTS = 100, 1_000
ACTIONS = 10  # for each connection
WIDE_SORT = "SELECT n, repeat(md5(n::text), 300) AS s FROM generate_series(1, 2000) n ORDER BY s"  # 20 MB
ENDLESS = "SELECT repeat('a', 60) || 'b' ~ '^(a|aa)+$'"


class Client:
    """One connection. `reads` maps the growth of statements to pairs of a text and its answer."""

    def __init__(self, server: Server, number: int, reads: dict[str, list[tuple[str, object]]]) -> None:
        self._server, self._number, self._reads, self._rng = server, number, reads, Random(number)
        self.connection = server.node.connect()
        self.counts, self.inserted = Counter(), 0

    def run(self) -> None:
        actions = {self.small_read: 40, self.transfer: 40, self.audit: 5, self.large_read: 3}
        actions |= {self.sort: 3, self.insert_literals: 1, self.time_out: 2, self.vanish: 2}
        self.sort()  # All connections begin with these at once.
        self.insert_literals()
        for _ in range(ACTIONS):
            (action,) = self._rng.choices(list(actions), list(actions.values()))
            try:
                action()
                self.counts[action.__name__] += 1
            except psycopg.errors.SerializationFailure:
                self.connection.rollback()
                self.counts["conflict"] += 1

    def _read(self, growth: str) -> None:
        text, expected = self._rng.choice(self._reads[growth])
        assert answer(self.connection, text) == expected, f"wrong answer to {text}"

    def small_read(self) -> None:
        self._read("fixed")

    def large_read(self) -> None:
        self._read(self._rng.choice(("stream", "holds")))

    def transfer(self) -> None:
        with self.connection.transaction():
            for change, account in zip((-1, 1), self._rng.sample(range(1, ACCOUNTS + 1), 2), strict=True):
                self.connection.execute("UPDATE accounts SET money = money + %s WHERE id = %s", (change, account))

    def audit(self) -> None:
        assert self.connection.execute("SELECT sum(money) FROM accounts").fetchone() == (0,), "money was lost"

    def _open_sort(self) -> None:
        self.connection.execute(f"BEGIN; DECLARE c NO SCROLL CURSOR FOR {WIDE_SORT}")
        assert self.connection.execute("FETCH 1 FROM c").fetchone()[0] == 1970, "a sort has a wrong first row"

    def sort(self) -> None:
        self._open_sort()
        assert self.connection.execute("MOVE ALL IN c").statusmessage == "MOVE 1999", "a sort has lost rows"
        self.connection.execute("COMMIT")

    def insert_literals(self) -> None:
        rows = ", ".join(f"({self._number}, {self.inserted + each}, '{each:040}')" for each in range(2_000))
        self.connection.execute(f"INSERT INTO log VALUES {rows}")
        self.inserted += 2_000

    def time_out(self) -> None:
        with suppress(psycopg.errors.QueryCanceled), self.connection.transaction():
            self.connection.execute("SET LOCAL statement_timeout = 200")
            self.connection.execute(ENDLESS)
            raise AssertionError("an endless statement has ended")

    def vanish(self) -> None:
        """Leave in the middle of a transaction that holds memory."""
        self._open_sort()
        self.connection.close()
        self.connection = self._server.node.connect()


def run_crowd(server: Server, theirs: psycopg.Connection, rows: int) -> Counter:
    """Run the load on the tables that the statements have left, and return the count of each action."""
    reads = {}
    for growth, _, text in statements(rows):
        if text.startswith("SELECT"):
            reads.setdefault(growth, []).append((text, answer(theirs, text)))
    with server.node.connect() as connection:
        connection.execute("CREATE TABLE accounts (id int PRIMARY KEY, money int)")
        connection.execute(f"INSERT INTO accounts SELECT n, 0 FROM generate_series(1, {ACCOUNTS}) n")
        connection.execute("CREATE TABLE log (client int, n int, line text, PRIMARY KEY (client, n))")
        clients = [Client(server, number, reads) for number in range(CONNECTIONS)]
        try:
            with ThreadPoolExecutor(CONNECTIONS) as pool:
                list(pool.map(Client.run, clients))
            clients[0].audit()
        finally:
            for client in clients:
                client.connection.close()
        (count,) = connection.execute("SELECT count(*) FROM log").fetchone()
        assert count == sum(client.inserted for client in clients), "inserted rows were lost"
    return sum((client.counts for client in clients), Counter())
