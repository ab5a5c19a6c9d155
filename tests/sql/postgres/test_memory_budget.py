"""All sessions of a process share one budget: operators spill, other statements wait, and all memory returns."""

import gc
import resource
import threading

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.runtime import sql_workspace
from argosy.sql.base import memory
from argosy.sql.base.errors import SqlError
from argosy.sql.base.memory import RESERVATION_BYTES_MIN, MemoryPool
from argosy.sql.parser.pg_query import library
from argosy.sql.parser.pg_query.script import parse_script
from tests.sql.support.postgres_client import simple_query

BUDGET = 6 << 20
WIDE = "(SELECT n, repeat(md5(n::text), 30) AS s FROM generate_series(1, 1500) n OFFSET 0) w"  # 1.6 MB


@pytest.fixture
def pool(pg, monkeypatch):
    """The pool of a gateway with a small budget. The collector is off, so a reference cycle would keep memory."""
    monkeypatch.setattr(pg.engine.workspace, "pool", MemoryPool(BUDGET))
    monkeypatch.setattr(pg.engine.workspace, "clock", lambda: 0.0)
    gc.disable()
    yield pg.engine.workspace.pool
    gc.enable()


@pytest.mark.parametrize(
    "query",
    [
        f"SELECT n FROM (SELECT * FROM {WIDE} ORDER BY s OFFSET 0) o",
        f"SELECT min(n) FROM {WIDE} GROUP BY s",
        f"SELECT n FROM generate_series(1, 1500) g LEFT JOIN {WIDE} ON n = g AND s || g <> ''",
        f"SELECT n FROM (SELECT * FROM {WIDE} EXCEPT SELECT -n, s FROM {WIDE}) d",
        f"SELECT n FROM (SELECT n, min(s) OVER () AS m FROM {WIDE}) d WHERE m > ''",
    ],
    ids=["sort", "group", "join", "except", "window"],
)
def test_open_cursors_stay_within_the_budget_and_return_it(pg, pool, query):
    clients = [pg.connect() for _ in range(8)]
    firsts = [each(f"BEGIN; DECLARE c NO SCROLL CURSOR FOR {query}; FETCH 1 FROM c") for each in clients]
    assert 0 < pool.used < BUDGET + len(clients) * 2 * RESERVATION_BYTES_MIN
    assert pg.engine.workspace.disk_used > 0
    for client, first in zip(clients[::7], firsts[::7], strict=True):
        assert sorted(first + client("FETCH ALL FROM c")) == [(n,) for n in range(1, 1501)]
    for each in clients:
        each("ROLLBACK")
    assert pool.used == pg.engine.workspace.disk_used == 0


def test_memory_of_a_failed_statement_returns(pg, pool):
    assert pg.error(f"SELECT s, 1 / (1500 - n) FROM {WIDE} ORDER BY s").state == "22012"
    gc.collect()  # The error, which this test has kept, refers to the statement.
    assert pool.used == 0


def test_large_transaction_waits_until_another_has_ended(pg, pool):
    pg("CREATE TABLE t (k integer PRIMARY KEY, s text)")
    holder, waiter, events = pg.connect(), pg.connect(), []
    insert = "INSERT INTO t SELECT {} * n, repeat('x', 100000) FROM generate_series(1, 70) n"
    holder("BEGIN; " + insert.format(1))
    assert pool.used > BUDGET

    def write():
        yield from simple_query(waiter.session, insert.format(-1))
        events.append("written")

    def finish():
        yield from simple_query(pg.session, "INSERT INTO t VALUES (0, 'a small write does not wait')")
        yield Sleep(5 * memory.POLL_SECONDS)
        events.append("committing")
        yield from simple_query(holder.session, "COMMIT")

    pg.wait(iter(Gather((write(), finish()))))
    assert (events, pg.value("SELECT count(*) FROM t"), pool.used) == (["committing", "written"], 141, 0)


def test_many_spilling_operators_do_not_starve_a_write(pg, pool, monkeypatch):
    monkeypatch.setattr(memory, "WAIT_SECONDS_MAX", 0.0)
    pg("CREATE TABLE t (k integer PRIMARY KEY, s text)")
    operators = pg.engine.workspace.reserve()
    operators.add_bytes(2 * BUDGET)
    pg("INSERT INTO t SELECT n, repeat('x', 100000) FROM generate_series(1, 10) n")
    assert (pg.value("SELECT count(*) FROM t"), pool.held) == (10, 0)


def test_memory_budget_lowers_the_pool_and_what_cannot_spill(pg, monkeypatch):
    monkeypatch.setattr(sql_workspace, "scale_caches", lambda scale: None)
    workspace = sql_workspace.system_workspace(memory_scale=1 / 1024)
    assert workspace.pool.limit == workspace.held_limit == 1 << 20
    monkeypatch.setattr(pg.engine.workspace, "held_limit", workspace.held_limit)
    pg("CREATE TABLE t (k integer PRIMARY KEY, s text)")
    pg(f"INSERT INTO t SELECT * FROM {WIDE}")
    assert pg.error("DELETE FROM t RETURNING s").state == "53200"


def test_wait_for_memory_ends_with_an_error(pg, pool, monkeypatch):
    monkeypatch.setattr(memory, "WAIT_SECONDS_MAX", 2 * memory.POLL_SECONDS)
    pg("CREATE TABLE t (k integer PRIMARY KEY, s text)")
    holder = pg.connect()
    holder("BEGIN; INSERT INTO t SELECT n, repeat('x', 100000) FROM generate_series(1, 70) n")
    error = pg.error(f"SELECT cardinality(array_agg(s)) FROM {WIDE}")
    assert (error.state, "ARGOSY_SQL_TOTAL_MEMORY_MB" in error.hint) == ("53200", True)
    holder("ROLLBACK")
    assert pg.value(f"SELECT cardinality(array_agg(s)) FROM {WIDE}") == 1500


def test_default_budget_follows_the_limits_of_the_process(monkeypatch, tmp_path):
    monkeypatch.setattr("argosy.runtime.memory.limits.CGROUPS", tmp_path)
    monkeypatch.setattr(resource, "getrlimit", lambda kind: (800 << 20 if kind == resource.RLIMIT_DATA else -1, -1))
    assert sql_workspace.system_workspace().pool.limit == 200 << 20
    (tmp_path / "memory.max").write_text(f"{400 << 20}\n")
    assert sql_workspace.system_workspace().pool.limit == 100 << 20
    monkeypatch.setenv("ARGOSY_SQL_TOTAL_MEMORY_MB", "7")
    first, second = sql_workspace.system_workspace(), sql_workspace.system_workspace()
    assert first.pool is second.pool and first.pool.limit == 7 << 20


@pytest.mark.long
def test_stack_for_parsing_grows_with_the_operators_and_not_with_the_data(monkeypatch):
    monkeypatch.setattr(library._LONG_THREADS, "_idle", [])
    sizes, stack_size = [], threading.stack_size
    monkeypatch.setattr(threading, "stack_size", lambda size: sizes.append(size) or stack_size(size))
    parse_script("INSERT INTO t VALUES " + ", ".join(["(1, 'text')"] * 20_000))
    with pytest.raises(SqlError, match="nested too deeply"):  # The commas hide this chain from the limits.
        parse_script(" UNION ".join(["SELECT 1, 2"] * 20_000))
    assert sizes[0] <= 8 << 20 and sizes[2] > 40 << 20
