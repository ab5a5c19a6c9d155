"""Random triggers and functions, and writes that run them."""

from collections.abc import Callable
from random import Random

from tests.postgres_differential.values import Statement

_LOG = "INSERT INTO trail (line) VALUES (concat_ws(' ', TG_NAME, TG_OP, OLD, NEW, (SELECT sum(n) FROM gauges)));"
_BODIES = (
    _LOG,
    _LOG,
    "IF TG_OP <> 'DELETE' AND TG_LEVEL = 'ROW' THEN NEW.n := coalesce(NEW.n, 0) + 1; END IF;",
    "IF NEW.n % 3 = 0 OR OLD.id = 2 THEN RETURN NULL; END IF;",
    "IF NEW.n = 7 THEN RAISE data_exception; END IF;",
    f"BEGIN {_LOG} PERFORM 1 / (NEW.n % 2); EXCEPTION WHEN division_by_zero THEN NULL; END;",
)
_EVENTS = ("INSERT", "UPDATE", "UPDATE OF n", "DELETE", "INSERT OR UPDATE OR DELETE")
_PATTERNS = (
    *["INSERT INTO gauges VALUES ({id}, {n}), ({id} + 6, NULL) ON CONFLICT DO NOTHING RETURNING *"] * 2,
    "INSERT INTO gauges VALUES ({id}, {n}) ON CONFLICT (id) DO UPDATE SET n = excluded.n RETURNING *",
    "UPDATE gauges SET n = {n} WHERE id = {id} RETURNING *",
    "UPDATE gauges SET note = 'x' WHERE id = {id}",
    "DELETE FROM gauges WHERE id = {id} RETURNING n",
    "SELECT id, raised(id, step => {n}), n FROM (SELECT * FROM gauges ORDER BY id) AS sorted",
    "SELECT * FROM raised({id})",
)


def use_routines(rng: Random, execute: Callable[[Statement], bool], steps: int = 25) -> None:
    """Send the statements, between the creation and the removal of their triggers."""
    reset = ("ROLLBACK", "DROP TABLE IF EXISTS gauges, trail", "DROP FUNCTION IF EXISTS raised, on_a, on_b, on_c")
    setup = [
        "CREATE TABLE gauges (id int PRIMARY KEY, n int, note text)",
        "CREATE TABLE trail (at serial PRIMARY KEY, line text)",
        "CREATE FUNCTION raised(k int, step int DEFAULT 1) RETURNS int LANGUAGE sql"
        " AS 'UPDATE gauges SET n = n + step WHERE id = k RETURNING n'",
    ]
    for name in "abc":
        level = rng.choice(["ROW", "ROW", "ROW WHEN (random() < 2)", "STATEMENT"])
        body = f"BEGIN {rng.choice(_BODIES)} RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END; END"
        setup += (
            f"CREATE FUNCTION on_{name}() RETURNS trigger LANGUAGE plpgsql AS $$ {body} $$",
            f"CREATE TRIGGER {name} {rng.choice(['BEFORE', 'AFTER'])} {rng.choice(_EVENTS)} ON gauges"
            f" FOR EACH {level} EXECUTE FUNCTION on_{name}()",
        )
    for text in (*reset, *setup):
        execute(Statement(text))
    for pattern in rng.choices(_PATTERNS, k=steps):
        execute(Statement(pattern.format(id=rng.randrange(6), n=rng.randrange(9)), several_faults=True))
    for text in ("SELECT * FROM gauges", "SELECT row_number() OVER (ORDER BY at), line FROM trail", *reset):
        execute(Statement(text))
