"""Generated statements about money, whose answers must have PostgreSQL's text without any tolerance."""

import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import islice
from random import Random

import click

from tests.postgres_differential.__main__ import connect_postgres, describe
from tests.postgres_differential.comparison import Pair
from tests.postgres_differential.grammar import derive
from tests.postgres_differential.nodes import Node, Setup
from tests.postgres_differential.values import Statement
from tests.shortcuts.selection import Selection

SIZES = {"price": (12, 2), "rate": (9, 6), "ledger": (38, 18), "wide": (65, 30), "wei": (78, 0)}
GRAMMAR = {
    "atom": [*SIZES, "price", "share", "<1.19|0.075|100.0|365.25|0.000001|1e18|19.99>", "id::numeric"],
    "divisor": ["<3|7|12|100|360|1.07|id>", "nullif(<atom>, 0)", "(1 + abs(rate))"],
    "term": ["<atom>", "(<atom> <+|-|*> <atom>)", "<atom> / <divisor>", "<atom> / <divisor> * <id|6|rate>"],
    "amount": [
        "<term> <+|-|*> <term>",
        "(<term>) </|/|%> <divisor>",
        "<round|trunc>(<term>, <-2|0|2|2|4|18|40>)",
        "<abs|floor|ceil|trim_scale|->(<term>)",
        "(<term>)::numeric(<65, 30|120, 2|200, 18>)",
        "div(<term>, <divisor>)",
        "sqrt(abs(<term>))",
        "CASE WHEN <term> > <term> THEN <term> ELSE <term> END",
        "(SELECT <term>) * <term>",
    ],
    "statement": [
        "SELECT id, <amount>, (<amount>)::text, to_jsonb(<term>) FROM bill",
        "SELECT <sum|avg>(<amount>), <sum|variance|stddev>(<term>) / 12 FROM bill",
        "SELECT id % 2, <sum|avg>(<amount>) FROM bill WHERE <term> > 0 GROUP BY 1",
        "SELECT <sum|avg>(<amount>) OVER (ORDER BY id ROWS <1|UNBOUNDED> PRECEDING) FROM bill",
        "SELECT id FROM bill WHERE <atom1> / <divisor1> * <divisor1> = <atom1> OR <amount> > <term>",
        "SELECT a.id, b.id FROM bill a JOIN bill b ON a.wide / 7 * a.rate = b.wide / 7 * b.rate WHERE b.id = <1|2|3>",
        "INSERT INTO booked (<ledger|wide|wide|wei|share>) SELECT <amount> FROM bill RETURNING *",
        "UPDATE bill SET result = <amount> WHERE id = <1|2|3> RETURNING result, result / 3",
    ],
}


def random_amount(rng: Random, digits: int, scale: int) -> str:
    limit = 10 ** rng.randint(max(scale, 1), min(digits, scale + 24))
    return f"{rng.randrange(-limit // 4, limit)}e-{scale}"


def statements(rng: Random) -> Iterator[str]:
    columns = ", ".join(f"{name} numeric{size}" for name, size in SIZES.items())
    share = "share numeric GENERATED ALWAYS AS (ledger / 12 * rate) STORED"
    yield f"CREATE TABLE bill (id int PRIMARY KEY, {columns}, {share}, result numeric(150, 30))"
    yield f"CREATE TABLE booked ({columns}, share numeric); CREATE INDEX ON bill ((wide / 7 * rate))"
    while True:
        rows = [", ".join([str(key), *(random_amount(rng, *size) for size in SIZES.values())]) for key in range(1, 7)]
        yield f"DELETE FROM bill; INSERT INTO bill VALUES ({'), ('.join(rows)}) RETURNING *"
        yield from (derive(rng, GRAMMAR, "<statement>") for _ in range(50))


@click.command()
@click.option("--seed", default=1, help="Generate the statements from this seed.")
@click.option("--count", default=5_000, help="Run this many statements.")
def main(seed, count):
    """Run statements about money on Argosy and on PostgreSQL, and compare the texts of the answers."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    differences = errors = 0
    with ExitStack() as cleanup:
        node = Node(cleanup, Setup(False, None, Selection.of_seed("money", (), False)))
        pair = Pair(node.connection, *connect_postgres(cleanup))
        for statement in map(Statement, islice(statements(Random(seed)), count)):
            ours, theirs = pair.answers(statement)
            errors += bool(theirs.state)
            if ours != theirs:
                differences += 1
                click.echo(describe(statement, ours, theirs))
    click.echo(f"{differences} of {count} statements differ. PostgreSQL refused {errors}.")
    sys.exit(bool(differences))


if __name__ == "__main__":
    main()
