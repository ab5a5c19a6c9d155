"""Statements run at the documented limits of nesting, and are refused just above them."""

from contextlib import closing

import pytest

from argosy import dbapi
from argosy.sql.parser.pg_query.library import SHORT_TEXT_CHARS

PARENTHESES_MAX = {"argosy": 110, "postgres": 200}
PADDING = f"/* {'x' * SHORT_TEXT_CHARS} */"  # PostgreSQL's dialect does not count the parentheses of a short text.


@pytest.fixture(scope="module", params=["argosy", "postgres"])
def dialect(request):
    return request.param


@pytest.fixture(scope="module")
def connection(dialect):
    with closing(dbapi.connect(":memory:", dialect=dialect, autocommit=True)) as opened:
        opened.execute("CREATE TABLE t (a INT)")
        opened.execute("INSERT INTO t VALUES (1)")
        yield opened


@pytest.mark.parametrize(("before", "after", "step"), [("(", " + 1)", 1), ("(a + ", ")", 1), ("(", " - a)", -1)])
def test_nested_sums(connection, dialect, before, after, step):
    levels = limit = PARENTHESES_MAX[dialect]
    if dialect == "postgres" and before != "(":  # These form no chain, so the limit on expressions comes first.
        levels, limit = 119, 120
    expression = before * levels + "a" + after * levels
    assert connection.execute(f"SELECT {expression} FROM t {PADDING}").fetchall() == [(1 + step * levels,)]
    with pytest.raises(dbapi.OperationalError, match=f"nested more than {limit} levels deep"):
        connection.execute(f"SELECT {before}{expression}{after} FROM t {PADDING}")


@pytest.mark.parametrize("condition", ["a - -1 = 2", "a IS NOT NULL", "'x' ~ 'x'", "NOT a = 2"])
def test_operators_do_not_count_as_parentheses(connection, dialect, condition):
    levels = PARENTHESES_MAX[dialect]
    expression = "(" * levels + condition + ")" * levels
    assert connection.execute(f"SELECT a FROM t WHERE {expression} {PADDING}").fetchall() == [(1,)]
    with pytest.raises(dbapi.OperationalError, match=f"nested more than {levels} levels deep"):
        connection.execute(f"SELECT a FROM t WHERE ({expression}) {PADDING}")


def test_a_view_keeps_nested_sums(connection):
    connection.execute(f"CREATE VIEW v AS SELECT {'(a + ' * 110}a{')' * 110} AS total FROM t")
    assert connection.execute("SELECT total FROM v").fetchall() == [(111,)]
