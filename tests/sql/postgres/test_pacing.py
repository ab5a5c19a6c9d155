"""Long statements give the event loop a turn, however expensive their rows are."""

import ast
import subprocess
import sys
from contextvars import copy_context
from itertools import chain

import pytest

from argosy.sql.base import pausing
from argosy.sql.base.limits import PAGE_ROWS_MAX
from argosy.sql.base.memory import MemoryPool
from argosy.sql.executor import scan
from argosy.sql.executor.pushed import operators as pushed_operators
from argosy.sql.executor.spill.workspace import FIRST_SLICE_ROWS
from argosy.sql.expression import compiler
from argosy.sql.postgres.engine import KEPT_LITERAL_CHARS
from argosy.txn.client.spill import writes
from tests.shortcuts.patching import set_global
from tests.sql.support.postgres_client import simple_query


def pauses(pg, text):
    """Run a statement whose turn is always over, and return its rows and the number of pauses in its loops."""
    places = []
    context = copy_context()
    context.run(pausing.pause.set, lambda _: places.append(sys._getframe(2).f_code))
    pausing.OVERDUE.append(0)
    try:
        (answer,) = context.run(pg.wait, simple_query(pg.session, text))
    finally:
        pausing.OVERDUE.clear()
    return answer.rows, sum(each.co_filename == "<plan>" for each in places)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT g + 1 FROM generate_series(1, 99) g", [(each,) for each in range(2, 101)]),
        ("SELECT sum(g), count(DISTINCT g % 7) FROM generate_series(1, 99) g", [(4950, 7)]),
    ],
)
def test_slow_rows_of_one_batch_are_separated_by_pauses(pg, query, expected):
    rows, total = pauses(pg, query)
    assert rows == expected and total >= 99


@pytest.fixture
def clocked(pg, monkeypatch):
    """Make the workspace that of a gateway."""
    monkeypatch.setattr(pg.engine.workspace, "clock", lambda: 0.0)


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT k FROM t WHERE md5(k::text) = ''",
        "SELECT k FROM t",
        "SELECT k FROM t WHERE md5(k::text) = '' AND k IN " + str(tuple(range(99))),
        "INSERT INTO t VALUES " + ", ".join(f"(-{each})" for each in range(1, 100)),
    ],
    ids=["scan", "plain scan", "keys", "literals"],
)
def test_conditions_of_scans_and_literals_of_inserts_pause(pg, statement):
    pg("CREATE TABLE t (k integer PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 99)")
    assert pauses(pg, statement)[1] >= 98


@pytest.mark.long
@pytest.mark.parametrize("last", ["7", "NULL"])
def test_wide_operations_are_compiled_in_small_parts_with_the_same_results(pg, monkeypatch, last):
    sizes = []

    def measured_compile(tree, *arguments):
        sizes.append(len(list(ast.walk(tree))))
        return compile(tree, *arguments)

    monkeypatch.setattr(compiler, "compile", measured_compile, raising=False)
    rows = "FROM (VALUES (1), (70), (250), (999), (NULL)) v (n)"
    branches = " ".join(f"WHEN n <= {each} THEN nullif({each} / ({each + 1} - n), 70)" for each in range(300))
    assert pg(f"SELECT CASE {branches} ELSE -1 END {rows}") == [(1,), (None,), (250,), (-1,), (-1,)]
    either = " OR ".join(f"n - {each} = 0" for each in [*range(300), last])
    neither = " AND ".join(f"n - {each} <> 0" for each in [*range(300), last])
    absent = (None, None) if last == "NULL" else (False, True)
    assert pg(f"SELECT {either}, {neither} {rows}") == [(True, False)] * 3 + [absent, (None, None)]
    assert (
        pg(f"SELECT n {rows} WHERE {either}") == pg(f"SELECT n {rows} WHERE NOT ({neither})") == [(1,), (70,), (250,)]
    )
    assert pg(f"SELECT n {rows} WHERE NOT ({either})") == ([] if last == "NULL" else [(999,)])
    assert max(sizes) < 4_000


def test_plan_of_a_short_text_counts_with_its_view_and_its_constants(pg):
    sums = ", ".join(f"sum(n * {each}) AS s{each}" for each in range(200))
    pg(f"CREATE VIEW report AS SELECT {sums} FROM generate_series(1, 2) n")
    pg("SELECT 1 FROM report")
    memory = pg.engine.schemas.latest.plans._memory
    for text in ("SELECT * FROM report", "SELECT repeat('x', 300000)"):
        before = memory.size
        pg(text)
        assert 300_000 < memory.size - before < 1_000_000


def test_batches_of_wide_rows_are_short(pg, clocked):
    (statement,) = pg.session.parse("SELECT g, repeat('x', 500000 + g) FROM generate_series(1, 60) g")
    portal, batches = pg.session.open(statement), []
    while not portal.done:
        batches.append([row[0] for row in pg.wait(pg.session.execute(portal, 0, True))])
    assert list(chain(*batches)) == list(range(1, 61)) and max(map(len, batches)) == FIRST_SLICE_ROWS


def test_memory_of_aggregates_and_writes_is_limited_before_their_input_ends(pg, clocked, monkeypatch):
    monkeypatch.setattr(pg.engine.workspace, "memory_limit", 1 << 20)
    rows = "(SELECT g, repeat('x', 900000 + 1 / (200 - g)) AS x FROM generate_series(1, 200) g OFFSET 0) r"
    pg("CREATE TABLE t (k integer PRIMARY KEY, x text)")
    assert pg.error(f"SELECT array_agg(x) FROM {rows}").state == "53200"
    monkeypatch.setattr(writes, "LARGE_TRANSACTION_BYTES_MAX", 64 << 20)
    assert pg.error(f"INSERT INTO t SELECT * FROM {rows}").state == "54000"


@pytest.mark.parametrize(("value", "is_kept"), [("1", False), ("$1", True)])
def test_tree_of_a_long_text_is_kept_only_if_it_has_parameters(pg, value, is_kept):
    text = f"SELECT {value}, '{'x' * KEPT_LITERAL_CHARS}'"
    assert (pg.engine.parse_script(text) is pg.engine.parse_script(text)) is is_kept


def test_the_other_dialect_does_not_load_postgresql_s_parser_or_rules():
    unwanted = "'pgparse', 'regex', 'argosy.sql.parser.pg_query.scanner', 'argosy.sql.planner.pg_rules'"
    program = (
        f"import sys, argosy.dbapi, argosy.sql.planner.argosy_rules; assert not sys.modules.keys() & {{{unwanted}}}"
    )
    subprocess.run([sys.executable, "-c", program], check=True)


@pytest.mark.parametrize("order", ["", "DESC", "NULLS FIRST", "DESC NULLS LAST"])
def test_ordered_aggregate_in_runs_sorts_like_order_by(pg, monkeypatch, order):
    monkeypatch.setattr("argosy.sql.functions.accumulators.SORT_RUN_ROWS", 7)
    rows, keys = "generate_series(1, 50) g", f"nullif(g % 4, 0) {order}, g % 3 DESC"
    expected = [each for (each,) in pg(f"SELECT g FROM {rows} ORDER BY {keys}, g")]
    assert list(pg.value(f"SELECT array_agg(g ORDER BY {keys}) FROM {rows}").items) == expected


@pytest.mark.parametrize("condition", ["v = -1", "reverse(v::text) = 'x'"], ids=["at the ranges", "in the client"])
@pytest.mark.parametrize("batch_size", [1], indirect=True)
def test_limit_of_a_page_stays_encodable_however_many_pages_have_no_match(pg, batch_size, monkeypatch, condition):
    set_global(monkeypatch, "sql.base.limits:PAGE_ROWS_MAX", PAGE_ROWS_MAX)  # The limit must grow to its real end.
    pg("CREATE TABLE t AS SELECT n AS v FROM generate_series(1, 50) n")
    monkeypatch.setattr(pg.engine.workspace, "pool", MemoryPool(1 << 40))
    limits, sizes = [], scan.page_sizes
    for module in (scan, pushed_operators):
        monkeypatch.setattr(module, "page_sizes", lambda *args: (limits.append(n) or n for n in sizes(*args)))
    assert pg(f"SELECT * FROM t WHERE {condition} LIMIT 21") == []
    assert len(limits) >= 50 and max(limits) == PAGE_ROWS_MAX
