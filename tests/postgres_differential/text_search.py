"""Random text searches in prose, and in texts made of the pieces of addresses and numbers."""

from collections.abc import Callable
from pathlib import Path
from random import Random

from tests.postgres_differential.values import Parameter, Statement, quote

PROSE = (Path(__file__).parents[1] / "sql/postgres/text_search/prose.txt").read_text().strip().split("\n\n")
_PIECES = (*"a1e.-/.-/@_:~+ é\u0301<>&;", "com", "23", ".org", "://", "..", "<a ", "<!--", "-->")
_SETUP = (
    "CREATE TABLE papers (id int PRIMARY KEY, language regconfig, title text, body text, words tsvector GENERATED"
    " ALWAYS AS (setweight(to_tsvector('simple', title), 'A') || to_tsvector(language, body)) STORED)",
    "CREATE INDEX ON papers USING gin (words)",
    "CREATE INDEX ON papers USING gin (to_tsvector('english', body))",
    "SET default_text_search_config = english",
)
_UPSERT = (
    "INSERT INTO papers VALUES ({id}, {language}, {odd}, {body})"
    " ON CONFLICT (id) DO UPDATE SET body = excluded.body RETURNING words"
)
_PATTERNS = (
    _UPSERT,
    "DELETE FROM papers WHERE id = {id} AND words @@ {query} RETURNING id",
    "SELECT id, ts_rank(words, q, {bits}), ts_rank_cd(words, q, {bits}) FROM papers, {query} q WHERE words @@ q",
    "SELECT id FROM papers WHERE to_tsvector('english', body) @@ {query}",
    "SELECT id, strip(words) @@ {query}, rank() OVER (ORDER BY words) FROM papers",
    # PostgreSQL 16 has changed the choice of excerpts, so only the recorded answers cover that.
    "SELECT ts_headline({body}, {query}, 'HighlightAll=on')",
    "SELECT {query}::text, to_tsvector({odd}), plainto_tsquery({odd}), phraseto_tsquery({language}, {body})",
    "SELECT websearch_to_tsquery({typed})::text",
)


def _query(rng: Random, words: list[str]) -> str:
    if len(words) == 1:  # PostgreSQL's rank is arbitrary if a word is used both whole and as a prefix.
        labels = ":*" if words[0].lower() < "h" else rng.choice(["", "", ":A", ":D"])
        return rng.choice(["", "", "", "!"]) + words[0] + labels
    cut = rng.randrange(1, len(words))
    return f"({_query(rng, words[:cut])} {rng.choice(['&', '|', '|', '<->', '<2>'])} {_query(rng, words[cut:])})"


def use_text_search(rng: Random, execute: Callable[[Statement], bool], steps: int = 20) -> None:
    """Send the statements, between the creation and the removal of their table."""
    reset = ("ROLLBACK", "RESET search_path", "DROP TABLE IF EXISTS papers")
    for text in (*reset, *_SETUP):
        execute(Statement(text))
    paragraphs = rng.sample(PROSE, 3)
    for pattern in (*[_UPSERT] * 5, *rng.choices(_PATTERNS, k=steps)):
        body = rng.choice(paragraphs)
        words = list(filter(str.isalpha, body.split()))
        words = words[rng.randrange(len(words)) :][: rng.randint(1, 4)]
        text = pattern.format(
            id=rng.randrange(8),
            language=quote(rng.choice(["english", "english", "simple"])),
            body=quote(body),
            odd=quote("".join(rng.choices(_PIECES, k=15))),
            query=f"to_tsquery({quote(_query(rng, words))})",
            typed=quote(" ".join(rng.choice(["", "-", '"', "or "]) + each for each in words)),
            bits=rng.randrange(64),
        )
        execute(Statement(text, binary=rng.random() < 0.5))
    sent = Parameter("é:1A,7 b", 3614, binary=True), Parameter(_query(rng, words), 3615, binary=True)
    execute(Statement("SELECT $1, $2", sent))
    for text in reset:
        execute(Statement(text))
