"""Tests of temporary files: equal results, limits, errors and cleanup, and of pauses in long computations."""

import errno
import os
import stat
from datetime import date, datetime, time
from decimal import Decimal
from io import BytesIO
from uuid import UUID

import pytest

from argosy.node.base.coroutine import Sleep
from argosy.runtime.sql_workspace import system_workspace
from argosy.sql.base.interval import Interval
from argosy.sql.executor.spill import codec
from argosy.sql.executor.spill.workspace import Workspace
from argosy.txn.protocol.errors import BadInput
from tests.sql.support.sync_session import expect_error

SORT = "SELECT k, s FROM t ORDER BY s DESC, a"
SPILLING = (
    SORT,
    "SELECT DISTINCT k / 2, s FROM t",
    "SELECT k / 2, count(*), max(s) FROM t GROUP BY 1",
    "SELECT a % 2, count(DISTINCT k), sum(DISTINCT k / 2) FROM t GROUP BY 1",
    "SELECT k FROM t EXCEPT SELECT k * 2 FROM t",
    "SELECT k / 2 FROM t INTERSECT ALL SELECT k / 3 FROM t",
    "SELECT k, sum(k) OVER (ORDER BY k ROWS 900 PRECEDING), lag(s, 700) OVER (ORDER BY k) FROM t",
    "SELECT t.k, u.s FROM t JOIN t u ON t.k + 0 = u.k * 2",
    "SELECT t.k, u.k FROM t FULL JOIN t u ON t.k = u.k * 2 AND t.a < 5",
    "SELECT count(*), sum(u.k) FROM generate_series(1, 3) n LEFT JOIN t u ON u.k * 0 = n % 2",
    "SELECT k FROM t WHERE k * 3 IN (SELECT k + 0 FROM t)",
    "SELECT k, (SELECT max(u.s) FROM t u WHERE u.k / 2 = t.k) FROM t",
    "WITH RECURSIVE r(n) AS (SELECT k FROM t UNION SELECT n / 2 + 3000 FROM r) SELECT n FROM r",
)


@pytest.fixture(scope="module")
def filled(module_session):
    module_session("CREATE TABLE t (k INTEGER PRIMARY KEY, a INTEGER, s TEXT)")
    module_session("INSERT INTO t SELECT n, nullif(n % 10, 0), 'ü' || n * 37 % 501 FROM generate_series(1, 2500) n")
    return module_session


def use(run, monkeypatch, workspace):
    workspace.memory_limit = 30_000
    monkeypatch.setattr(run.engine, "workspace", workspace)
    return workspace


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("text", SPILLING)
@pytest.mark.parametrize("batch_size", [200], indirect=True)
def test_spilling_gives_the_same_rows_and_frees_its_files(filled, monkeypatch, batch_size, text):
    expected, files = filled(text), []
    workspace = use(filled, monkeypatch, system_workspace())
    open_file = workspace.open_file
    workspace.open_file = lambda: files.append(open_file()) or files[-1]
    actual = filled(text)
    assert actual == expected if text is SORT else sorted(actual, key=repr) == sorted(expected, key=repr)
    assert files, "the query must spill"
    assert workspace.disk_used == 0
    assert all(each.closed for each in files)


def test_file_is_private_and_has_no_name():
    with system_workspace().open_file() as file:
        status = os.fstat(file.fileno())
    assert (stat.S_IMODE(status.st_mode), status.st_nlink) == (0o600, 0)


def test_size_limit_fails_only_the_statement(filled, monkeypatch):
    workspace = use(filled, monkeypatch, Workspace(disk_limit=5_000))
    error = expect_error(filled, SORT)
    assert (error.state, "ARGOSY_SQL_TEMP_MB" in error.hint, workspace.disk_used) == ("53400", True, 0)
    assert filled("SELECT count(*) FROM t") == [(2500,)]


def test_full_disk_is_reported(filled, monkeypatch):
    class FullDisk(BytesIO):
        def write(self, data):
            raise OSError(errno.ENOSPC, "No space left on device")

    use(filled, monkeypatch, Workspace(FullDisk))
    error = expect_error(filled, SORT)
    assert (error.state, error.message) == ("53100", "cannot write a temporary file: No space left on device")


def test_limits_come_from_the_environment(monkeypatch):
    monkeypatch.setenv("ARGOSY_SQL_MEMORY_MB", "3")
    monkeypatch.setenv("ARGOSY_SQL_TEMP_MB", "0")
    assert (system_workspace().memory_limit, system_workspace().disk_limit) == (3 << 20, 0)
    monkeypatch.setenv("ARGOSY_SQL_TEMP_MB", "1G")
    with pytest.raises(BadInput, match="ARGOSY_SQL_TEMP_MB must be a whole number"):
        system_workspace()


@pytest.mark.parametrize("unusual", [float("nan"), float("-inf"), 2**64, -(2**63) - 1, "\ud800"], ids=ascii)
def test_every_value_survives_a_block(unusual):
    values = (True, -(2**63), -0.0, 1e-320, '\0"ü\U0001f600', b"\0\xff", Decimal("1.50"), date.max, datetime.min)
    row = (*values, time(1, 2, 3, 4), UUID(int=7), Interval(1, -2, 3), unusual)
    for rows in ([row, (None,) * len(row)], [row, row[::-1]], [(), ()]):
        block_codec = codec.BlockCodec()
        assert repr(block_codec.decode(block_codec.encode(rows))) == repr(rows)
        assert not block_codec._retained


@pytest.mark.parametrize(
    "text",
    [
        "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT count(*) FROM r",
        "SELECT count(*) FROM generate_series(1, 9000000000000000000)",
        "SELECT count(*) FROM generate_series(1, 3000) a, generate_series(1, 3000) b WHERE a + b < 0",
        "SELECT count(*) FROM (SELECT stddev(n) OVER (ROWS 900 PRECEDING) FROM generate_series(1, 9000) n)",
    ],
)
def test_long_computation_pauses_and_can_be_cancelled(filled, text):
    def until_pauses(statement):
        reply, pauses = None, 0
        while pauses < 5:
            instruction = statement.send(reply)
            pauses += isinstance(instruction, Sleep)
            reply = yield instruction
        statement.close()

    filled._run(until_pauses(filled.session.execute(text)))
    assert filled("SELECT 1") == [(1,)]
