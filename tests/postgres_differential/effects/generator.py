"""Statements with calls in every position. Each call has a label, which says what is required of it.

In a form, `@` stands for a new label and `$` for a column. Braces give the calls and columns inside them a meaning:

- `free{…}`: PostgreSQL's plan decides how often these calls run.
- `never{…}`: a guard keeps these calls from running.
- `no_row{…}`: there are no columns.

All other calls are `exact`: they must run as often as in PostgreSQL, and with the same values.
"""

import re
from itertools import count
from random import Random

from tests.postgres_differential.grammar import derive

EXACT, FREE, NEVER, HALF = "exact", "free", "never", "half"
STATEMENT_CHARS_MAX = 400
_SCHEMA = f"""
CREATE TABLE t (id int PRIMARY KEY, a int, b int NOT NULL);
CREATE TABLE u (k int PRIMARY KEY, v int);
CREATE TABLE log (label text, n int);
CREATE FUNCTION note(label text, n int) RETURNS int LANGUAGE plpgsql AS
$$BEGIN INSERT INTO log VALUES (label, n); RETURN n; END$$;
CREATE FUNCTION fail(label text, n int) RETURNS int LANGUAGE plpgsql AS $$BEGIN
    INSERT INTO log VALUES (CASE n WHEN 2 THEN '{HALF} of ' ELSE '' END || label, n);
    IF n = 2 THEN RAISE '%', label USING ERRCODE = '<22003|23514>'; END IF;
    RETURN n;
END$$;
CREATE FUNCTION stable_fail(label text, n int) RETURNS int STABLE LANGUAGE plpgsql AS
$$BEGIN RETURN fail(label, n); END$$;
CREATE FUNCTION notes(label text, n int) RETURNS SETOF int LANGUAGE sql AS 'VALUES (note(label, n)), (0)';
CREATE VIEW noted AS SELECT id, note('{EXACT} in view', a) AS a, b FROM t"""
_INDEXES = ("CREATE INDEX ON t (a)", "CREATE INDEX ON t (b, a)", "CREATE INDEX ON u (v)")

GRAMMAR = {
    "int": [*["$"] * 3, *["<call>"] * 4, *["<operation>"] * 2, *["<subquery>"] * 2],
    "call": [*["note(@, <argument>)"] * 10, "fail(@, <argument>)", "free{stable_fail(@, <simple>)}"],
    "argument": ["<simple>", "<simple>", "<int>"],
    "simple": ["$", "$", "<1|2>"],
    "false": ["($ IS NOT DISTINCT FROM 9)", "(SELECT false)"],
    "operation": [
        "(<int> <+|*> <int>)",
        "<coalesce|greatest|nullif>(<int>, <int>)",
        "CASE WHEN <bool> THEN <int> ELSE <int> END",
        "CASE WHEN <bool> THEN <int> WHEN <bool> THEN <int> END",
        "CASE <int> WHEN <int> THEN <int> WHEN 2 THEN <int> END",
        "CASE WHEN <false> THEN never{<int>} ELSE <int> END",
        "CASE WHEN false THEN never{<int>} ELSE <int> END",
        "coalesce(<int>, 1, never{<int>})",
        "(ARRAY[<int>, <int>])[<int>]",
        "length(concat(<int>, <int>))",
        "(<int>)::text::int",
        "(<bool>)::int",
    ],
    "subquery": [
        "(SELECT <int>)",
        "(SELECT no_row{<int>})",
        "(SELECT <max|count>(<int> + k)::int FROM u)",
        "(SELECT <int> FROM u WHERE k = $)",
        "(SELECT note(@, v) FROM u WHERE k > $ ORDER BY k LIMIT 1)",
        "(SELECT count(*)::int FROM u WHERE free{v = <int>})",
        "(SELECT count(*)::int FROM u WHERE v = $ AND free{<note|fail|stable_fail>(@, k) > 0})",
        "(SELECT never{<int>} FROM u WHERE k > 9)",
        "cardinality(ARRAY(SELECT <int> FROM u))",
        "(WITH w AS (SELECT note(@, <simple>) AS n) SELECT x.n + y.n FROM w x, w y)",
    ],
    "bool": [
        *["<int> = <int>", "<int> > 1"] * 3,
        "<int> IS NULL",
        "<int> IS DISTINCT FROM <int>",
        "(<bool> AND <bool>)",
        "(<bool> OR <bool>)",
        "(NOT <bool>)",
        "(NOT <false> OR never{<int> > 0}) IS TRUE",
        "(<false> AND never{<bool>}) IS TRUE",
        "<int> <IN|NOT IN> (1, 2)",
        "free{<int> IN (<int>, <int>)}",
        "free{<int>} BETWEEN <int> AND <int>",
        "<int> = <ANY|ALL> (ARRAY[<int>, <int>])",
        "(<int>, <int>) = (<int>, <int>)",
        "free{<int> <IN|NOT IN|= ALL> (SELECT <int> FROM u)}",
        "EXISTS (SELECT <int> FROM u WHERE v = $)",
        "<EXISTS|NOT EXISTS> (SELECT FROM u WHERE v = $ AND free{<bool>})",
    ],
    "where": [
        *[""] * 3,
        *["WHERE <id|a|b> = <1|2|9>", "WHERE <id|a|b> > 1"],
        *["WHERE free{<bool>}", "WHERE <id|a|b> = <1|9> AND free{<bool>}", "WHERE $ = free{no_row{<int>}}"],
        "WHERE CASE WHEN id > 1 THEN <bool> END",
    ],
    "statement": [
        *["SELECT id, <int> FROM t <where>"] * 3,
        "SELECT <bool>, <int> FROM t <where>",
        "SELECT no_row{<int>}",
        "VALUES (no_row{<int>}), (no_row{<int>})",
        "SELECT DISTINCT <int> FROM t <where>",
        "SELECT DISTINCT ON (1) b, free{<int>} FROM t ORDER BY 1, id",
        "SELECT id FROM t <where> ORDER BY <int>, id LIMIT 2",
        "SELECT note(@, <int>) FROM t <where> ORDER BY <id|-id|b, id> LIMIT <0|1|2> <|OFFSET 1>",
        "SELECT (SELECT note(@, $)) FROM t <where> ORDER BY <id|-id> LIMIT 1",
        "SELECT id FROM t ORDER BY id <LIMIT|OFFSET> (no_row{<int>})",
        "SELECT * FROM (SELECT note(@, <int>) FROM t ORDER BY id) s LIMIT 1",
        "SELECT <sum|min|count|avg>(<|DISTINCT> <int>)::int FROM t <where>",
        "SELECT sum(<int>) FILTER (WHERE <bool>) FROM t",
        "SELECT array_agg(<int> ORDER BY <int>, id) FROM t",
        "SELECT <int>, count(*) FROM t <where> GROUP BY 1",
        "SELECT b, sum(<int>) FROM t GROUP BY <b|ROLLUP (b)>",
        "SELECT <int> FROM t GROUP BY id HAVING max(b) > 1 AND free{<bool>}",
        "SELECT id, sum(<int>) OVER (PARTITION BY <int>) FROM t",
        "SELECT <int>, rank() OVER (ORDER BY <int>) FROM t",
        "SELECT id, lag(free{<int>}, 1, free{<int>}) OVER (ORDER BY id) FROM t",
        "SELECT generate_series(1, <int>) FROM t <where>",
        "SELECT id, n FROM t, <note|notes>(@, id + <int>) n",
        "SELECT count(*) FROM (SELECT note(@, <int>), (SELECT note(@, <simple>)) AS n FROM t <where>) s",
        "SELECT count(*) FROM (SELECT free{<int>} FROM t) s",
        "SELECT n, n FROM (SELECT note(@, <int>) AS n FROM t) s WHERE n > 1",
        "SELECT n, k FROM (SELECT a, free{<subquery>} AS n FROM t) s <|LEFT|RIGHT> JOIN u ON v = a",
        "SELECT note(@, n) FROM (SELECT id, free{<subquery>} AS n FROM t) s ORDER BY -id LIMIT 2",
        "SELECT <int> FROM noted <|WHERE a = 1|WHERE b = 1>",
        "SELECT <int> FROM t <|LEFT|FULL> JOIN u ON v = a",
        "SELECT id, k FROM t <|LEFT> JOIN u ON v = a AND free{<bool>}",
        "SELECT id, n FROM t, LATERAL (SELECT free{<int>} AS n FROM u WHERE v = a) s free{<where>}",
        "SELECT <int> FROM t <UNION|UNION ALL|EXCEPT> SELECT <int> FROM t <where>",
        "WITH c AS (SELECT id, <int> AS n FROM t) SELECT x.n, y.n FROM c x JOIN c y USING (id)",
        "WITH c AS <|NOT MATERIALIZED> (SELECT note(@, <int>) FROM t) TABLE c UNION ALL TABLE c",
        "WITH c AS (SELECT id, note(@, <int>) FROM t) SELECT id FROM c WHERE id = 1",
        "WITH c AS (SELECT no_row{note(@, <int>)} AS n) SELECT (SELECT n + id FROM c) FROM t <where>",
        "WITH c AS (SELECT * FROM <noted|notes(@, 1)>) TABLE c UNION ALL TABLE c",
        "WITH c AS (SELECT never{<int>} FROM t) SELECT 1",
        "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT note(@, n) + 1 FROM r WHERE 3 > n) TABLE r",
        "WITH c AS (UPDATE t SET a = <int> <where> RETURNING *) SELECT <int> FROM c",
        "INSERT INTO u VALUES (7, no_row{<int>}), (8, no_row{<int>}) RETURNING note(@, v)",
        "INSERT INTO u SELECT id + 10, <int> FROM t <where>",
        "INSERT INTO u VALUES no_row{(<1|7>, <int>) ON CONFLICT (k) DO UPDATE SET v = <int> WHERE (<bool>) IS TRUE}",
        *["UPDATE t SET a = <int> <where>"] * 2,
        "UPDATE t SET (a, b) = (SELECT <int>, 1) <where>",
        "UPDATE t SET a = <int> FROM u WHERE k = b",
        "DELETE FROM t <where> RETURNING note(@, a), no_row{<int>}",
        "MERGE INTO u USING t ON k = id WHEN MATCHED AND (<bool>) IS TRUE THEN UPDATE SET v = <int>"
        " WHEN NOT MATCHED THEN INSERT VALUES (id, <int>)",
    ],
}


def generate_setup(rng: Random) -> str:
    """Return the script that creates the functions, and small tables with some of the indexes."""
    t_rows = ", ".join(f"({each}, <1|2|3|NULL>, <1|2|3>)" for each in range(1, 4))
    u_rows = ", ".join(f"({each}, <1|2|NULL>)" for each in range(1, 3))
    indexes = [each for each in _INDEXES if rng.random() < 0.5]
    script = [_SCHEMA, *indexes, f"INSERT INTO t VALUES {t_rows}", f"INSERT INTO u VALUES {u_rows}"]
    return derive(rng, {}, ";\n".join(script))


def generate_statement(rng: Random) -> str:
    """Return a statement that has at least one call."""
    while True:
        form = derive(rng, GRAMMAR, "<statement>")
        if "@" in form and len(form) <= STATEMENT_CHARS_MAX:
            return _with_labels(rng, form)


def _with_labels(rng: Random, form: str) -> str:
    braces = []
    numbers = count(1)

    def replace(token: re.Match) -> str:
        if token[0] == "@":
            kind = NEVER if NEVER in braces else FREE if FREE in braces else EXACT
            return f"'{kind} {next(numbers)}'"
        if token[0] == "$":  # PostgreSQL would fold a constant, and with it the calls beside a NULL or a FALSE.
            return rng.choice(("(SELECT 1)", "(SELECT 2)") if "no_row" in braces else ("id", "a", "b"))
        if token[0] == "}":
            braces.pop()
        else:
            braces.append(token[1])
        return ""

    return re.sub(r"(\w+)\{|[}@$]", replace, form)
