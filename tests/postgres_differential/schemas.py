"""Random uses of the same few names in several schemas, under changing search paths."""

from collections.abc import Callable
from random import Random

from tests.postgres_differential.values import Statement

_SCHEMAS = ("s1", "s2", "s3")
_PATTERNS = (
    *["CREATE TABLE {table} (id serial, n int DEFAULT {n})", "INSERT INTO {table} (n) VALUES ({n})"] * 3,
    *["SELECT n FROM {table}", "SET search_path = {schema}, {other}"] * 3,
    "CREATE TEMP TABLE {bare} (n int) ON COMMIT {on_commit} ROWS",
    "CREATE OR REPLACE VIEW {view} AS SELECT n FROM {table}",
    "SELECT n FROM {view}",
    "UPDATE {table} SET n = n + {n}",
    "DROP TABLE {table} CASCADE",
    "ALTER TABLE {table} SET SCHEMA {schema}",
    "ALTER SCHEMA {schema} RENAME TO {other}",
    "CREATE SCHEMA IF NOT EXISTS {schema}",
    "SELECT current_schema()::text, to_regclass('{table}')::text",
    "DISCARD TEMP",
)


def use_schemas(rng: Random, execute: Callable[[Statement], bool], steps: int = 50) -> None:
    """Send the statements, between the creation and the removal of their schemas."""
    reset = ("ROLLBACK", "RESET search_path", "DISCARD TEMP", f"DROP SCHEMA IF EXISTS {', '.join(_SCHEMAS)} CASCADE")
    for text in (*reset, "CREATE SCHEMA s1", "CREATE SCHEMA s2", "SET search_path = s1"):
        execute(Statement(text))
    for pattern in rng.choices(_PATTERNS, k=steps):
        (schema, other), bare = rng.sample(_SCHEMAS, 2), rng.choice("xy")
        prefix = rng.choice(["", "", f"{rng.choice(_SCHEMAS[:2])}."])
        names = {"schema": schema, "other": other, "bare": bare, "table": prefix + bare}
        values = {"view": f"v{bare}", "n": rng.randrange(9), "on_commit": rng.choice(["DELETE", "PRESERVE"])}
        execute(
            Statement(pattern.format(**names, **values), several_faults=True, ill_typed=True)
        )  # Names may be missing.
    for text in reset:
        execute(Statement(text))
