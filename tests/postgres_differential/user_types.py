"""Random uses of composite types and domains."""

from collections.abc import Callable
from random import Random

from tests.postgres_differential.values import KINDS, Statement, quote

_FIELD_KINDS = ("int4", "int8", "numeric", "text", "date", "timestamptz", "jsonb", "jsonb", "uuid", "bool")
_PATTERNS = (
    *["INSERT INTO kits VALUES ({id}, {row}, ARRAY[{row}, {other}], {n}) RETURNING *"] * 5,
    "INSERT INTO kits (id, main) VALUES ({id}, {row}::text::part) RETURNING *",
    "UPDATE kits SET main = {row}, size = size - {n} WHERE id = {id} RETURNING *",
    "SELECT id, (main).*, (spare[2]).{field} FROM kits",
    "SELECT id FROM kits WHERE main {operator} {row}",
    "SELECT id, rank() OVER (ORDER BY main), rank() OVER (ORDER BY spare DESC) FROM kits",
    "SELECT {row} {operator} {other}, greatest({row}, {other}) >= {other}, {row} IS NULL, {row} IS NOT NULL",
    "SELECT to_jsonb(main), kits FROM kits",
    "SELECT {n}::small, pg_typeof({n}::small + 1)::text",
    "SELECT ARRAY[{n}, NULL]::small[]::text",
)
_REFUSED = (
    "CREATE TABLE {type} (id int)",
    "CREATE VIEW {type} AS SELECT 1",
    "ALTER TABLE kits RENAME TO {type}",
    "DROP TYPE {type}",
)


def use_types(rng: Random, execute: Callable[[Statement], bool], steps: int = 30) -> None:
    """Send the statements, between the creation and the removal of their types."""
    kinds = dict(zip("ab", rng.choices(_FIELD_KINDS, k=2), strict=True))

    def row():
        values = ["NULL" if rng.random() < 0.15 else quote(rng.choice(KINDS[each].common)) for each in kinds.values()]
        return f"ROW({', '.join(values)}, {quote(rng.choice(['low', 'high']))})::part"

    reset = ("ROLLBACK", "DROP TABLE IF EXISTS kits", "DROP TYPE IF EXISTS part, grade", "DROP DOMAIN IF EXISTS small")
    for text in (
        *reset,
        "CREATE TYPE grade AS ENUM ('low', 'high')",
        f"CREATE DOMAIN small AS int DEFAULT 1 {rng.choice(['', 'NOT NULL'])} CHECK (VALUE BETWEEN 0 AND 7)",
        f"CREATE TYPE part AS (a {kinds['a']}, b {kinds['b']}, c grade)",
        "CREATE TABLE kits (id int PRIMARY KEY, main part, spare part[], size small)",
    ):
        execute(Statement(text))
    for pattern in rng.choices(_PATTERNS + _REFUSED, k=steps):
        names = {"field": rng.choice("abc"), "type": rng.choice(["part", "small"])}
        values = {"id": rng.randrange(12), "n": rng.randrange(9), "row": row(), "other": row()}
        text = pattern.format(**names, **values, operator=rng.choice(["<", "<=", ">", "=", "<>"]))
        execute(Statement(text, several_faults=True, ill_typed=pattern in _REFUSED))
    for text in reset:
        execute(Statement(text))
