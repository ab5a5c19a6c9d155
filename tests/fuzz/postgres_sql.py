"""The fuzz target for the parser of PostgreSQL's dialect."""

from contextlib import suppress
from functools import cache
from pathlib import Path
from random import Random

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.scanner import check_tokens, scan
from argosy.sql.parser.pg_query.script import parse_script
from argosy.sql.parser.templates import Templates
from argosy.sql.postgres.engine import parse_one
from tests.fuzz.inputs import mutate

STATEMENTS = Path(__file__).parents[1] / "sql/postgres/parser/statements.txt"
SESSION_STATEMENTS = (
    "BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY; SET LOCAL a = 1, 'b'; SET TIME ZONE INTERVAL '1' HOUR; COMMIT",
    "DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT $1; FETCH BACKWARD 2 c; CLOSE ALL",
    "PREPARE p (int) AS DELETE FROM a WHERE id = $1; EXECUTE p (1); EXPLAIN (ANALYZE on, FORMAT text) SELECT 1",
    "COPY a (id, x) FROM STDIN (FORMAT csv, HEADER, FORCE_NULL (x), DELIMITER ';'); COPY (SELECT 1) TO STDOUT BINARY",
)


@cache
def _token_lists() -> list[list[str]]:
    lines = [each for each in STATEMENTS.read_text(encoding="utf-8").splitlines() if each[:1].isalpha()]
    return [[text[each.start : each.end] for each in scan(text)] for text in (*lines, *SESSION_STATEMENTS)]


def postgres_sql(rng: Random, _: Path) -> None:
    """Replace runs of tokens by those of another statement. Most results are invalid, so one case tries many."""
    templates = Templates(Dialect.POSTGRES, parse_one)
    for _attempt in range(10):
        tokens, donor = list(rng.choice(_token_lists())), rng.choice(_token_lists())
        at, start = rng.randrange(len(tokens)), rng.randrange(len(donor))
        tokens[at : at + rng.choice((0, 1, 1, 1, 3))] = donor[start : start + rng.choice((0, 1, 1, 1, 3, 5))]
        text = " ".join(tokens)
        if rng.random() < 0.1:
            text = mutate(rng, text.encode()).decode(errors="replace")
        with suppress(SqlError):
            check_tokens(text)
            templates.lift(text)
            assert all(text.startswith(each.text, each.offset) for each in parse_script(text))
