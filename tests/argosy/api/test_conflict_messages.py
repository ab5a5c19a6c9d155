"""Tests of how conflicts and retries explain themselves."""

import asyncio
import linecache
import logging
import os
import re
from contextlib import closing

import pytest

import argosy
from argosy import dbapi
from argosy.txn.client.retries import explaining
from argosy.txn.client.retries.loop import RetryLoop


def line_of(message):
    assert "read at" in message
    file, number = re.search(r"read at (.*?):(\d+)", message).groups()
    return linecache.getline(file, int(number)).strip()


def restock(tx):
    tx.mapping("stock")["eu", 7] = 1
    tx.get("sold")  # Otherwise the seller could commit as if it had run first.


@pytest.fixture
def retries(caplog):
    caplog.set_level(logging.DEBUG, "argosy")
    return lambda: [each for each in caplog.messages if each.startswith("retrying")]


def test_second_conflict_names_the_line_and_the_rival(opener, retries):
    def sell(tx):
        tx.get("other")
        if len(retries()) < 2:
            tx.mapping("stock").get(("eu", 7))
            db.run(restock)
        elif len(retries()) == 2:
            list(tx.mapping("stock"))
            with db.transaction() as rival:
                restock(rival)
        tx["sold"] = tx.get("last", "1")

    with opener() as db:
        db.run(sell)
    first, second, third = retries()
    assert "sell" in first and "key mapping:stock[('eu', 7)] was changed" in first and "read at" not in first
    assert line_of(second) == 'tx.mapping("stock").get(("eu", 7))' and "by restock in this process" in second
    assert line_of(third) == 'list(tx.mapping("stock"))' and ".sell in this process" in third


def test_transaction_without_a_conflict_is_not_traced(opener, monkeypatch):
    monkeypatch.setattr(explaining.ReadTrace, "__init__", None)
    with opener() as db:
        db.run(restock)
        assert db.mapping("stock")["eu", 7] == 1


def test_last_error_names_the_client_of_the_rival(served_node):
    async def main():
        async def update(tx):
            tx.put("contended", await tx.get("contended", "0"))
            await other.put("contended", "1")

        async with argosy.connect(served_node[0]) as db, argosy.connect(served_node[0]) as other:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(
                    "argosy.api.asynchronous.RetryLoop", lambda core, function, _: RetryLoop(core, function, 2)
                )
                await db.run(update)

    with pytest.raises(argosy.Aborted, match=r"written by the client at 127\.0\.0\.1:\d+") as raised:
        asyncio.run(main())
    assert "await tx.get" in line_of(str(raised.value))


def test_rival_in_a_shared_directory_is_named_by_its_process(tmp_path, retries):
    def update(tx):
        tx["a"] = tx.get("a", "0")
        if len(retries()) < 2:
            db["a"] = "1"

    with argosy.open(tmp_path, shared=True) as db:
        db.run(update)
    assert f"written by process {os.getpid()})" in retries()[1]


@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
def test_sql_conflicts_name_rows_queues_and_lines(dialect):
    with closing(dbapi.connect(":memory:", dialect=dialect)) as ours, closing(dbapi.connect(ours.database)) as rival:

        def conflict(read, write):
            with pytest.raises(dbapi.Aborted) as raised, ours:
                ours.execute("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
                read()
                with rival:
                    write()
                ours.execute("INSERT INTO t VALUES (2, 0)")
            return str(raised.value)

        def read_row():
            ours.execute("SELECT * FROM t WHERE k = 1")

        ours.executescript("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER); INSERT INTO t VALUES (1, 0)")
        first, second = (conflict(read_row, lambda: rival.execute("UPDATE t SET v = v + 1")) for _ in range(2))
        assert "row (k) = (1) of table t" in first and "read at" not in first
        assert "SELECT * FROM t" in line_of(second) and "conflict in this process" in second
        jobs = ours.database.queue("jobs")
        jobs.put("job")
        assert "queue 'jobs'" in conflict(lambda: jobs.pop(ours), lambda: jobs.pop(rival))
