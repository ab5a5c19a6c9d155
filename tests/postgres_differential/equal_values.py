"""Statements with values that are equal but distinguishable, and with literals for types that have modifiers.

No statement shows which of several equal values stands for a group, so the answers must agree to the byte.
"""

from typing import NamedTuple

from tests.postgres_differential.grammar import derive
from tests.postgres_differential.values import Sender, quote


class Family(NamedTuple):
    """Values of a type, most of them equal, and an immutable expression of a row that shows how they differ."""

    kind: str
    values: str
    revealed: str


_FAMILIES = (
    Family("numeric", "1.0|1.00|1|2.50", "(id * {})::text"),
    Family("float8", "0|-0|0|-0|1", "atan2({}, -id)"),
    Family("interval", "1 month|30 days|720 hours|1 day", "(day + {})"),
    Family("jsonb", "[1.0]|[1.00]|[1]|[2]", "({} ->> id * 0)"),
)
# The types with modifiers, and the slots for their values.
_MODIFIED = {
    "interval <day|hour|year|minute|day to hour|minute to second|second(1)>": "${interval?:30|2|1.55|1:30|1 2:03:04}",
    "<interval|time>(<0|1>)": "${time?:01:02:03.45|00:00:00.5|10:00}",
    "<timestamp|timestamptz>(<0|2>)": "${timestamp?}",
    "numeric(<6|7, 1|9, 3>)": "${numeric?}",
    "<char|varchar>(<2|4>)": "${text?:a|ab|ab   |abc}",
}
_DROP = ("DROP TABLE IF EXISTS same, modified", "DROP TYPE IF EXISTS boxed")
_SETUP = (
    "CREATE TYPE boxed AS (x <kind>)",
    "CREATE TABLE same (id int PRIMARY KEY, day date DEFAULT '2024-01-31', v <kind>, vs <kind>[], r boxed)",
    *(f"INSERT INTO same (id, v, vs, r) VALUES ({key}, <value>, ARRAY[<value>], ROW(<value>))" for key in range(1, 9)),
    "CREATE INDEX ON same (<v|v, id|vs|day>)",
    "CREATE INDEX ON same ((<fixed>))",
    "CREATE INDEX ON same (day) WHERE v = <literal>",
)
_GRAMMAR = {
    "column": ["v", "v", "vs", "r"],
    "constant": ["<value>", "ARRAY[<value>]", "ROW(<value>)", "ROW(<value>)::boxed", "ARRAY[ROW(<value>)]"],
    "telling": ["v::text = <value>::text", "vs::text = ARRAY[<value>]::text", "r::text = ROW(<value>)::text"],
    "query": [
        "SELECT <constant>::text, <constant>::text, <shown>, <shown> FROM same",
        "SELECT max(<shown>), max(<shown>), count(DISTINCT <shown>) FROM same",
        "SELECT max(id || <constant>::text), max(id || <constant>::text) FROM same",
        "SELECT array_agg(ARRAY[<value>])::text, array_agg(ARRAY[<value>])::text FROM same",
        "SELECT json_agg(<value>)::jsonb, json_agg(<value>)::jsonb FROM same",
        "SELECT id, lag(<shown>) OVER w, lag(<shown>) OVER w FROM same WINDOW w AS (ORDER BY id)",
        "SELECT <fixed>, <fixed>, count(*) FROM same GROUP BY 1, 2",
        "SELECT id FROM same WHERE <shown> = (SELECT <shown> FROM same WHERE id = <1|2>)",
        "SELECT id FROM same WHERE <own> = <shown> <AND|OR> <own> = <shown>",
        "SELECT id, <shown> FROM same ORDER BY <shown>, id LIMIT 3",
        "SELECT id, v, <own> FROM same WHERE v <=|!=> <value>",
        "SELECT v FROM same WHERE v IN (<value>, <value>) AND <telling>",
        "SELECT id, <column1>::text FROM same ORDER BY same.<column1>, id LIMIT 4",
        "SELECT id, (SELECT o.<column>::text) FROM same o",
        "SELECT id, (SELECT o.k::text) FROM (SELECT id, <ROW(v)|ARRAY[r]|to_jsonb(v::text)> AS k FROM same) o",
        "SELECT id, (SELECT count(*) FROM same i WHERE i.<column1>::text = o.<column1>::text) FROM same o",
        "SELECT o.id, l.* FROM same o, LATERAL (SELECT o.v, i.v FROM same i WHERE i.v = o.v ORDER BY id LIMIT 2) l",
        "SELECT a.v, b.v FROM same a <|LEFT> JOIN same b ON a.<column1> = b.<column1> WHERE a.<telling>",
        "SELECT a.v, b.v FROM same a JOIN same b ON a.v = b.v WHERE a.v = <value>",
        "SELECT id FROM same o WHERE <|NOT> EXISTS"
        " (SELECT FROM same i WHERE i.<column1> = o.<column1> AND i.<column1>::text > o.<column1>::text)",
        "SELECT id, count(*) OVER (PARTITION BY <column>) FROM same WHERE <telling>",
        "SELECT count(*) FROM same GROUP BY <column>",
        "UPDATE same SET v = <value>, vs = ARRAY[v] WHERE id = ${int4:1|2|3} RETURNING v, vs",
    ],
    "modifying": [
        "INSERT INTO modified VALUES (${int4:1|2|3}, <input>)< RETURNING m|>",
        "INSERT INTO modified VALUES " + ", ".join(["(4, <input>)"] * 9),
        "INSERT INTO modified (m) VALUES (<input>::<modified>)",
        "UPDATE modified SET m = <input> WHERE id = ${int4:1|2|3}",
        "SELECT id FROM modified WHERE m = <input>::<modified>",
        "SELECT CAST(<input> AS <modified>)",
    ],
}


def use_equal_values(sender: Sender, steps: int) -> None:
    """Send the statements for one family of values and for some modifiers."""
    rng = sender.rng
    family = rng.choice(_FAMILIES)
    grammar = _GRAMMAR | {
        "kind": [family.kind],
        "value": [f"${{{family.kind}:{family.values}}}"],
        "literal": [f"{quote(each)}::{family.kind}" for each in family.values.split("|")],
        "shown": [family.revealed.format("<value>")],
        "fixed": [family.revealed.format("<literal>")],
        "own": [family.revealed.format(each) for each in ("v", "vs[1]", "(r).x")],
    }
    for form in (*_DROP, *_SETUP):
        sender.send(derive(rng, grammar, form))
    for _ in range(steps):
        sender.vary(derive(rng, grammar, "<query>"))
    for form in rng.sample(list(_MODIFIED), 2):
        grammar |= {"modified": [derive(rng, grammar, form)], "input": [_MODIFIED[form]]}
        sender.send(derive(rng, grammar, "CREATE TABLE modified (id int, m <modified>)"))
        for _ in range(steps // 4):
            sender.vary(derive(rng, grammar, "<modifying>"))
        sender.send("SELECT * FROM modified")
        sender.send("DROP TABLE modified")
    for text in _DROP:
        sender.send(text)
