"""A table whose balances move between rows, while repeated scans read it from the block cache."""

from functools import partial

from tests.system.cluster import LEVELS, commit

ROWS = 1_000


def create(sql):
    sql.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance int)")
    sql.execute(f"INSERT INTO accounts SELECT n, 0 FROM generate_series(0, {ROWS - 1}) n")


def transfer(sql, rng):
    source, target = rng.sample(range(ROWS), 2)
    change = f"CASE id WHEN {source} THEN -1 ELSE 1 END"
    text = f"UPDATE accounts SET balance = balance + {change} WHERE id IN ({source}, {target})"
    commit(sql, rng.choice(LEVELS), partial(sql.execute, text))


def scan(sql, rng):
    def compare():
        rows = sql.execute("SELECT * FROM accounts").fetchall()
        totals = sql.execute("SELECT count(*), sum(balance), sum(id * balance) FROM accounts").fetchone()
        assert totals == (ROWS, 0, sum(key * balance for key, balance in rows)), f"the accounts add up to {totals}"
        lowest = sql.execute("SELECT * FROM accounts ORDER BY balance, id LIMIT 5").fetchall()
        assert lowest == sorted(rows, key=lambda row: row[::-1])[:5], f"the lowest accounts are not {lowest}"

    commit(sql, rng.choice(LEVELS[1:]), compare)
