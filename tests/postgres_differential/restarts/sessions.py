"""Random statements that change the state of their session, also under savepoints and exception blocks."""

from random import Random

SETUP = (
    "CREATE SEQUENCE s",
    "CREATE TABLE t (k serial PRIMARY KEY, v text, parent int REFERENCES t DEFERRABLE INITIALLY DEFERRED)",
    "SET a.b = ''",
    "LISTEN c0",
    "SELECT nextval('s')",
    "CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS"
    " $$BEGIN RAISE NOTICE 'f %', n; INSERT INTO t (v) VALUES (lastval()); RETURN n; END$$",
)
CALLS = (
    "nextval('s')",
    "currval('s')",
    "lastval()",
    "setval('s', 10 + {n})",
    "f({n})",
    "set_config('a.b', current_setting('a.b') || {n}, {n} = 0)",
    "set_config('a.new{n}', coalesce(current_setting('a.new{n}', true), 'unset') || '+', false)",
    "pg_advisory_lock({n})",
    "pg_try_advisory_lock({n})",
    "pg_advisory_unlock({n})",
    "pg_advisory_xact_lock(10 + {n})",
    "pg_notify('c{n}', lastval()::text)",
    "(SELECT count(*) FROM t)",
)
STEPS = (
    "INSERT INTO t (v) VALUES ({call}::text)",
    "INSERT INTO t (parent) VALUES (1 + 50 * ({n} / 2))",
    "UPDATE t SET v = v || {call}::text WHERE k = 1",
    "DROP TABLE IF EXISTS absent",
    "CREATE TEMP TABLE IF NOT EXISTS x{n} (k int) ON COMMIT DROP",
    "CREATE TEMP TABLE IF NOT EXISTS y{n} (k int) ON COMMIT DELETE ROWS",
    "LISTEN c{n}",
    "UNLISTEN c{n}",
    "SET CONSTRAINTS ALL IMMEDIATE",
)
CONTROLS = (
    "BEGIN",
    "BEGIN; SAVEPOINT a",
    "BEGIN; SAVEPOINT a",
    "ROLLBACK TO a",
    "ROLLBACK TO a",
    "RELEASE a",
    "COMMIT",
    "COMMIT",
    "ROLLBACK",
    "DECLARE c{n} CURSOR WITH HOLD FOR SELECT * FROM t ORDER BY k",
    "FETCH 2 c{n}",
    "CLOSE ALL",
)


def generate(seed: int, count: int = 40) -> list[str]:
    rng = Random(seed)

    def pick(patterns):
        return rng.choice(patterns).format(n=rng.randrange(3), call=rng.choice(CALLS).format(n=rng.randrange(3)))

    def block(depth):
        steps = [rng.choice([pick(STEPS), f"PERFORM {pick(CALLS)}", f"RAISE NOTICE '%', {pick(CALLS)}"]) for _ in "ab"]
        if depth < 2 and rng.random() < 0.6:
            steps.insert(1, block(depth + 1))
        steps += ["RAISE 'failed'"] * (rng.random() < (0.6 if depth else 0.1))
        handler = "EXCEPTION WHEN raise_exception THEN RAISE NOTICE 'caught'; " * bool(depth)
        return f"BEGIN {'; '.join(steps)}; {handler}END"

    def statement():
        query = f"SELECT {pick(CALLS)}, {pick(CALLS)} FROM generate_series(1, 2)"
        return rng.choice([query, pick(STEPS), pick(CONTROLS), f"DO $${block(0)}$$"])

    isolation = rng.choice(["read committed", "repeatable read", "serializable"])
    statements = [statement() for _ in range(count)]
    return [*SETUP, f"SET default_transaction_isolation = '{isolation}'", *statements, "COMMIT", "TABLE t"]
