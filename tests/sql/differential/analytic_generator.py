"""A generator of joins, windows, row values and recursive queries over the tables t, u and v of `TABLE`.

SQLite 3.40 gets some combinations of RIGHT and FULL JOIN wrong, so at most one of those appears, as the first join.
"""

from dataclasses import dataclass
from random import Random

TABLE = "(k INTEGER PRIMARY KEY, a INTEGER, b INTEGER NOT NULL, x REAL, s TEXT)"
NAMES = ("t", "u", "v")
OPERATORS = ("=", "<>", "<", "<=", ">", ">=")
DIRECTIONS = ("", " DESC", " NULLS LAST", " DESC NULLS FIRST")
PEER_FUNCTIONS = ("rank()", "dense_rank()", "percent_rank()", "cume_dist()")
AGGREGATES = ("count(*)", "count(a)", "sum(a)", "sum(x)", "avg(b)", "avg(x)", "min(a)", "max(x)", "min(s)", "max(b)")
# These depend on the order among peers, so they need an ORDER BY without ties.
ORDERED_FUNCTIONS = (
    *("row_number()", "ntile(4)", "ntile(50)", "lag(a)", "lead(s, 2)", "lag(b, b, -1)", "lead(x, 0)"),
    *("first_value(a)", "last_value(s)", "nth_value(b, 3)", "group_concat(s, '-')"),
)


@dataclass
class AnalyticGenerator:
    """A generator of queries whose rows, but not their order, are the same in Argosy and in SQLite."""

    rng: Random

    def pick(self, *choices: object) -> str:
        """Choose one of the arguments."""
        return str(self.rng.choice(choices))

    def rows(self) -> str:
        """Return the VALUES list of a table."""
        pick = self.pick
        texts = ("NULL", "'p'", "'q'", "'rr'")
        reals = ("NULL", 0.5, 1.25, -3.0, 8.0)
        return ", ".join(
            f"({key}, {pick('NULL', 0, 1, 2, 5)}, {pick(*range(6))}, {pick(*reals)}, {pick(*texts)})"
            for key in self.rng.sample(range(16), self.rng.randint(1, 12))
        )

    def window_query(self) -> str:
        """Return a query with window functions, sometimes over groups or with a filter around it."""
        calls = ", ".join(f"{self._window_call()} AS w{number}" for number in range(self.rng.randint(1, 3)))
        grouped = "(SELECT min(k) AS k, a, b, sum(x) AS x, max(s) AS s FROM t GROUP BY a, b)"
        text = f"SELECT k, a, {calls} FROM {self.pick('t', 't', grouped)} WINDOW named AS (PARTITION BY b)"
        return self.pick(text, text, f"SELECT k, w0 FROM ({text}) WHERE a > 0 AND k > 3")

    def _window_call(self) -> str:
        pick = self.pick
        partition = pick("", "", "named", "PARTITION BY a", "PARTITION BY s, b % 2")
        unit, key = pick("ROWS", "RANGE", "GROUPS", ""), pick("a", "b", "x") + pick(*DIRECTIONS)
        aggregate = pick(*AGGREGATES)
        if not aggregate.startswith(("min", "max")):  # SQLite 3.40 ignores FILTER for these in some frames.
            aggregate += pick("", " FILTER (WHERE b > 1)")
        if unit == "ROWS" or not self.rng.randrange(3):
            order = pick("k", "k DESC") if unit == "RANGE" else f"{key}, k"
            function = pick(aggregate, pick(*ORDERED_FUNCTIONS))
        else:
            order, function = key, pick(aggregate, aggregate, pick(*PEER_FUNCTIONS))
        if not unit and function == aggregate and not self.rng.randrange(3):
            return f"{function} OVER ({partition})"
        return f"{function} OVER ({partition} ORDER BY {order} {unit and self._frame(unit)})"

    def _frame(self, unit: str) -> str:
        bounds = ("UNBOUNDED PRECEDING", "{} PRECEDING", "CURRENT ROW", "{} FOLLOWING", "UNBOUNDED FOLLOWING")
        first = self.rng.randrange(4)
        start, end = (
            bounds[each].format(self.rng.randrange(4)) for each in (first, self.rng.randint(max(first, 1), 4))
        )
        exclude = self.pick("", "", "", "", " EXCLUDE CURRENT ROW", " EXCLUDE GROUP", " EXCLUDE TIES")
        return f"{unit} BETWEEN {start} AND {end}{exclude}"

    def join_query(self) -> str:
        """Return outer, natural or bracketed joins."""
        pick = self.pick
        kind, later = pick("FULL", "FULL", "RIGHT", "LEFT", "INNER"), pick("LEFT", "INNER")
        where = pick("", "", " WHERE t.b > 1", " WHERE u.k IS NULL", " WHERE u.a = 1 OR t.a = 1", " WHERE t.k = 3")
        pair = f"t {kind} JOIN u ON {self._condition('t', 'u')}"
        inner = f"u {pick(kind, later)} JOIN v ON {self._condition('u', 'v')}"
        return pick(
            f"SELECT t.k, u.k, t.s FROM {pair}{where}",
            f"SELECT t.k, u.k, v.k FROM ({pair}) {later} JOIN v ON {self._condition(pick('t', 'u'), 'v')}{where}",
            f"SELECT t.k, u.k, v.k FROM t {later} JOIN ({inner}) ON {self._condition('t', pick('u', 'v'))}{where}",
            f"SELECT *, a FROM t {kind} JOIN u USING ({pick('a', 'a, b', 'k, a')}){where}",
            f"SELECT * FROM (SELECT k, a FROM t) NATURAL {kind} JOIN (SELECT {pick('a, s', 'k, a', 'b')} FROM u)",
        )

    def _condition(self, left: str, right: str) -> str:
        pick = self.pick
        equality = f"{left}.{pick('k', 'a', 'b')} = {right}.{pick('k', 'a', 'b')}"
        other = pick(f"{left}.b < {right}.b", f"{left}.a > 0", f"{right}.s = 'p'", f"{right}.x > {left}.a")
        branches = f"(({equality} AND {other}) OR ({equality} AND {left}.b = 2 AND {right}.b > 1))"
        return pick(equality, equality, f"{equality} AND {other}", other, branches)

    def comma_join_query(self) -> str:
        """Return an inner join of several tables that are listed in an arbitrary order."""
        aliases = [f"j{number}" for number in range(self.rng.randint(3, 4))]
        conditions = [self._condition(each, self.pick(*aliases[:at])) for at, each in enumerate(aliases) if at]
        self.rng.shuffle(aliases)
        tables = ", ".join(f"{self.pick(*NAMES)} {each}" for each in aliases)
        return f"SELECT count(*), sum(j0.k * j1.b + j2.k) FROM {tables} WHERE {' AND '.join(conditions)}"

    def row_value_query(self) -> str:
        """Return a comparison of row values, as a result column or as a condition."""
        pick, columns = self.pick, self.rng.choice((("a", "b"), ("b", "k"), ("a", "b", "k"), ("b", "a")))
        row = f"({', '.join(columns)})"
        one, other = (f"({', '.join(pick('NULL', 0, 1, 1, 2, 2, 3, 5) for _ in columns)})" for _ in range(2))
        where = pick("", " WHERE u.s = t.s", " WHERE u.a = t.b", " WHERE u.k > 9")
        query = f"SELECT {', '.join(f'u.{each}' for each in columns)} FROM u{where}"
        condition = pick(
            f"{row} {pick(*OPERATORS)} {one}",
            f"{one} {pick(*OPERATORS)} {row}",
            f"{row} BETWEEN {one} AND {other}",
            f"{row} {pick('IN', 'NOT IN')} (VALUES {one}, {other})",
            f"{row} {pick('IN', 'NOT IN')} ({query})",
            f"{row} {pick(*OPERATORS)} ({query} ORDER BY u.k LIMIT 1)",
        )
        return pick(f"SELECT k, {condition} FROM t", f"SELECT k FROM t WHERE {condition}")

    def recursive_query(self) -> str:
        """Return a walk along the graph that a table's columns define."""
        pick = self.pick
        source = pick("r JOIN u ON {}", "u JOIN r ON {}", "u, r, v WHERE v.k = u.b AND {}")
        source = source.format(f"u.{pick('k', 'a', 'b')} = r.n")
        closure = f"r(n) AS (SELECT {{}} UNION SELECT u.{pick('a', 'b', 'k')} FROM {source})"
        walk = f"r(n, d) AS (SELECT k, 0 FROM t UNION ALL SELECT u.b, d + 1 FROM {source} AND d < 2)"
        return pick(
            f"WITH RECURSIVE {closure.format('a FROM t')} SELECT * FROM r",
            f"WITH RECURSIVE {walk} SELECT d, count(*), sum(n) FROM r GROUP BY d",
            f"SELECT k, (WITH RECURSIVE {closure.format('t.b')} SELECT sum(n) FROM r) FROM t",
            f"SELECT k, (WITH RECURSIVE {closure.format('t.b')} SELECT count(*) FROM v WHERE a IN (SELECT n FROM r))"
            " FROM t",
        )
