"""Statements that have many plans, on narrow tables and on one that is large enough for its indexes to pay."""

import re

from tests.postgres_differential.grammar import derive
from tests.postgres_differential.values import Sender
from tests.sql.optimizer.shapes import Shapes

_DROP = ("DROP TABLE IF EXISTS owner, item, pair, p, q, r", "DROP FUNCTION IF EXISTS positive")
_SETUP = (
    "CREATE TABLE owner (id int PRIMARY KEY, n int, raw text)",
    "INSERT INTO owner VALUES (1, 0, 'x'), (2, 2, '3'), (3, NULL, NULL), (4, 2, '0'), (5, <1|7|-1>, '<1|>')",
    "CREATE TABLE pair (<a int PRIMARY KEY, b int|a int, b int PRIMARY KEY|a int, b int, PRIMARY KEY (b, a)>)",
    "INSERT INTO pair SELECT n, n * <2|3|7> % 41 FROM generate_series(0, <4|40>) n",
    "CREATE INDEX ON pair (<a|b|b, a|(a + b)>)",
    "CREATE TABLE item (id int PRIMARY KEY, owner int, a int, b int, day date, note text, tags int[])",
    """INSERT INTO item SELECT n, nullif(n % <4|7|40>, 0), nullif(n * 7 % <23|301>, <3|7>), nullif(n % 11, 5),
    date '2024-01-01' + nullif(n % 97, 2), 'n' || nullif(n % 50, 1), ARRAY[n % 31, n % 7]
    FROM generate_series(1, <60|150|300>) n""",
    "CREATE INDEX ON item (<owner|owner|owner, a|owner, day>)",
    "CREATE INDEX ON item (<a|a|a, b>)",
    "CREATE INDEX ON item (<day|day DESC|note>)",
    "CREATE INDEX ON item ((a + b))",
    "CREATE INDEX ON item (b) WHERE <a|day> IS NOT NULL",
    "CREATE INDEX ON item USING gin (tags)",
    """CREATE FUNCTION positive(n int) RETURNS int <STABLE|IMMUTABLE> LANGUAGE plpgsql
    AS $$ BEGIN IF n < 1 THEN RAISE 'not positive'; END IF; RETURN n; END $$""",
    "ANALYZE <owner|owner, item, pair>",
)
_NUMBER = "${int4:0|1|2|3|4|7|14}"
_GRAMMAR = {
    "n": [_NUMBER],
    "compare": ["=", "=", "=", "<", ">=", "!="],
    "direction": ["", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS LAST"],
    "limit": ["LIMIT <1|1|3|2 OFFSET 1>"],
    "number": ["i.<id|owner|a|b>", "i.<owner|a>", "i.<owner|a>", "i.a + i.b"],
    "key": ["<number>", "i.<a|day|note>"],
    "order": ["<key><direction1>, i.id<direction1>", "<key><direction>, <key><direction>, i.id"],
    "test": [
        "<number> <compare> <n>",
        "<number> IN (<n>, <n>)",
        "<key> IS <|NOT >NULL",
        "(<number> = <n> OR <number> = <n>)",
        "(i.owner = 2 AND i.b > <n> OR i.owner = 2 AND i.a < <n>)",
        "i.b = <n> AND i.a > 1 AND i.day IS NOT NULL",
        "i.tags @> ARRAY[<n>]",
    ],
    "where": ["", "WHERE <test>"],
    "link": ["i.owner = o.id", "i.owner = o.<id|n>", "<number> <compare> o.<id|n>", "<link> AND <test>"],
    "first": [
        "SELECT i.<a|day> FROM item i WHERE i.<owner|b> <compare> o.id ORDER BY 1<| DESC>",
        "SELECT <key1> FROM item i WHERE <link> ORDER BY <key1><direction>",
        "SELECT <key> FROM item i WHERE <link> ORDER BY <order>",
    ],
    "term": ["<a|b>", "<a|b>", "<a|b> <+|*|-> <a|b>", "coalesce(<a|b>, 0)"],
    "aggregate": ["<min|max|min|max|min|max|sum|count>(<term>)"],
    "aggregates": ["<aggregate>", "<aggregate>, <aggregate>", "<min|max>(<a|b>), <min|max>(<term>)"],
    "guarded": [
        "CASE WHEN o.n > 0 THEN (<risky>) END",
        "CASE WHEN coalesce(o.n, 0) < 1 THEN <n> ELSE (<risky>) END",
        "coalesce(CASE WHEN o.n < 1 THEN 0 END, (<risky>))",
        "CASE WHEN o.n > 0 THEN o.id <IN|NOT IN|= ALL> (<risky>) END",
        "CASE WHEN o.raw ~ '^[0-9]' THEN EXISTS (SELECT FROM item i WHERE <number> <compare> o.raw::int) END",
        "CASE WHEN o.id > 9 THEN (SELECT <i.id|1 / i.b|positive(i.b)> FROM item i) END",
    ],
    "divisor": ["6 / o.n", "positive(o.n)"],
    "risky": [
        "SELECT <aggregate> FROM item i WHERE <number> <compare> <divisor>",
        "SELECT max(<number> + <divisor>) FROM item i <where>",
        "SELECT count(*) FROM item i WHERE <number> / o.n = <n>",
        "SELECT count(*) FROM item i JOIN pair ON pair.a = i.b / o.n WHERE <link>",
        "SELECT count(*) FROM (SELECT FROM item i <where> <LIMIT|OFFSET> o.n - 1) s",
    ],
    # Each of these has one row, or an order that leaves only identical rows tied.
    "query": [
        *["SELECT <aggregates> FROM pair", "SELECT <aggregates> FROM pair WHERE <term> <compare> <n>"] * 2,
        "SELECT <aggregates> FROM item i <where>",
        "SELECT (SELECT <aggregate> FROM pair WHERE <term> <compare> o.n) FROM owner o ORDER BY id",
        "SELECT (SELECT <aggregate> FROM item i WHERE <link>) FROM owner o ORDER BY id",
        *["SELECT (<first> LIMIT 1) FROM owner o ORDER BY id"] * 2,
        "SELECT ARRAY(<first> <limit>) FROM owner o ORDER BY id",
        "SELECT o.id, f.* FROM owner o <|LEFT> JOIN LATERAL (<first> <limit>) f ON true ORDER BY 1, 2",
        "SELECT sum((SELECT count(i.b) FROM item i WHERE i.<owner|a> = o.a)) FROM pair o",
        "SELECT (SELECT count(*) FROM item i <|LEFT> JOIN pair ON pair.a % 9 = i.b WHERE <link>)"
        " FROM owner o ORDER BY id",
        "SELECT <guarded> FROM owner o ORDER BY id",
        "SELECT id FROM owner o WHERE (<guarded>) IS <|NOT >NULL ORDER BY id",
        "SELECT id FROM owner WHERE (raw ~ '^[0-9]' OR random() < 0) AND raw::int <compare> <n> ORDER BY id",
        "SELECT i.id, <key> FROM item i WHERE <test> ORDER BY 1",
        "SELECT i.id, <key> FROM item i <where> ORDER BY <order> <limit>",
        "SELECT <key>, <aggregates> FROM item i <where> GROUP BY 1 ORDER BY 1<direction> <limit>",
        "SELECT DISTINCT <key> FROM item i <where> ORDER BY 1<direction> <limit>",
        "SELECT DISTINCT ON (1) <key>, i.id FROM item i <where> ORDER BY 1<direction1>, 2<direction1> <limit>",
        "SELECT <key1>, rank() OVER (PARTITION BY <key1> ORDER BY <key>)"
        " FROM item i <where> ORDER BY 1<direction>, 2 <limit>",
        "SELECT <key1>, count(*) OVER (ORDER BY <key1><direction1>), rank() OVER (<ORDER|PARTITION> BY <key1>)"
        " FROM item i <where> ORDER BY 1<direction1> <limit>",
        "SELECT <number> FROM item i <where> UNION ALL SELECT <term> FROM pair ORDER BY 1<direction> <limit>",
        "SELECT o.id, i.id FROM owner o <|LEFT> JOIN item i ON <link> <where> ORDER BY <order>, 1 <limit>",
        "SELECT o.id, i.id FROM item i JOIN owner o ON <link> WHERE o.id <compare> <n> ORDER BY 1, 2",
        "SELECT i.id FROM item i LEFT JOIN owner o ON o.id = <number> <where> ORDER BY <order> <limit>",
        "SELECT g.* FROM owner o JOIN (SELECT <number> AS k, <aggregate> FROM item i GROUP BY 1) g ON g.k = o.id"
        " ORDER BY 1<direction> <limit>",
        "SELECT id FROM owner o WHERE <|NOT> EXISTS (SELECT FROM item i WHERE <link>) ORDER BY id",
        "SELECT i.id FROM item i WHERE <number> IN (SELECT <id|n> FROM owner WHERE id <compare> <n>) ORDER BY 1",
        "SELECT relname::text FROM pg_class WHERE relname IN (${text?:owner|item|pair}, <'p'|'q'|NULL>) ORDER BY 1",
        "SELECT count(x.indrelid) FROM pg_class c <|LEFT> JOIN pg_index x ON x.indrelid = c.oid"
        " WHERE relname = ${text?:owner|item|pair}",
        "SELECT i.id FROM item i WHERE i.tags && ARRAY[<n>, <n>] <AND|OR> <test> ORDER BY 1",
        "SELECT (SELECT count(pair.b) FROM item i LEFT JOIN pair ON pair.a * 2 = i.b WHERE <link> AND i.b != <n>)"
        " FROM owner o ORDER BY id",
        "SELECT attname::text FROM pg_class c JOIN pg_attribute ON attrelid = c.oid"
        " WHERE relname IN (${text?:owner|item|pair}, 'none') AND attnum > <n> ORDER BY 1",
    ],
    "write": [
        "UPDATE owner o SET raw = (<first> LIMIT 1) RETURNING *",
        "DELETE FROM owner o WHERE n <compare> (SELECT <number> FROM item i WHERE <link> ORDER BY <order> LIMIT 1)",
        "WITH gone AS (DELETE FROM item i USING owner o WHERE <link> RETURNING i.*) SELECT <aggregates> FROM gone",
    ],
}


def use_plan_choices(sender: Sender, steps: int) -> None:
    """Send the statements, between the creation and the removal of their tables."""
    rng = sender.rng
    shapes = Shapes(rng)
    for form in (*_DROP, *_SETUP, *shapes.setup()):
        sender.send(derive(rng, _GRAMMAR, form))
    for kind in rng.choices(("query", "joins", "write"), (15, 4, 1), k=steps):
        if kind == "write":
            sender.send("BEGIN")
            sender.vary(derive(rng, _GRAMMAR, "<write>"))
            sender.send("ROLLBACK")
        else:
            sender.vary(derive(rng, _GRAMMAR, "<query>") if kind == "query" else _joins(shapes), ordered=True)
    for text in _DROP:
        sender.send(text)


def _joins(shapes: Shapes) -> str:
    query = shapes.query(shapes.pick(0, 1), ordered=True)
    query = query.replace("FULL JOIN", "LEFT JOIN")  # PostgreSQL refuses one without an equality.
    return re.sub(r"(?<=[=>] )\d", _NUMBER, query)
