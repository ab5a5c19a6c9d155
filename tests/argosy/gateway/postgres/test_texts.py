"""The normalized form of statements, and the redaction of passwords."""

import pytest

from argosy.gateway.postgres.activity.texts import TEXT_BYTES_MAX, TOKENS_MAX, fingerprint, shown_text
from tests.work import lines_of


@pytest.mark.parametrize(
    ("text", "normalized", "alike"),
    [
        (
            "SELECT a FROM t WHERE b = 1 AND c='x'",
            "SELECT a FROM t WHERE b = $1 AND c=$2",
            "select A from T where b=-2.5e3 and c = $1",
        ),
        ("SELECT /* secret */ a -- secret\n\t FROM t", "SELECT a FROM t", "SELECT a FROM t"),
        ("SELECT $2, 7, $1, a - 1", "SELECT $2, $3, $1, a - $4", "SELECT NULL, true, '', a -1"),
        (r"SELECT E'a\'b', $x$ ' $x$, 'it''s', .5", "SELECT $1, $2, $3, $4", "SELECT 1, 2, 0x1F, -.7"),
        (
            "SELECT 1 WHERE a IS NOT NULL ORDER BY 1, 2 LIMIT 5",
            "SELECT $1 WHERE a IS NOT NULL ORDER BY 1, 2 LIMIT $2",
            None,
        ),
        (
            "DELETE FROM t WHERE a IN (1, 2, -3) AND b = 4",
            "DELETE FROM t WHERE a IN ($1 /*, ... */) AND b = $2",
            "DELETE FROM t WHERE a IN ($1) AND b = 4",
        ),
        ("SELECT a IN (1, 2 + b), ARRAY['x', 'y']", "SELECT a IN ($1, $2 + b), ARRAY[$3 /*, ... */]", None),
        (
            "INSERT INTO t VALUES (1, 'a'), (2, NULL), ($1, 'b'::uuid) RETURNING a",
            "INSERT INTO t VALUES ($1, $2) /*, ... */ RETURNING a",
            "INSERT INTO t VALUES (9, '') RETURNING a",
        ),
        ('ROLLBACK TO SAVEPOINT "s1_x2"', "ROLLBACK TO SAVEPOINT $1", "rollback to savepoint other"),
        ("DO $$ BEGIN PERFORM 'secret'; END $$", "DO $1", None),
    ],
)
def test_literals_and_comments_are_removed(text, normalized, alike):
    assert fingerprint(text).text == normalized
    assert alike is None or fingerprint(alike).query_id == fingerprint(text).query_id


def test_different_statements_have_different_ids():
    texts = ["SELECT a", "SELECT b", 'SELECT "A"', "SELECT a b", "SELECT ab", "SELECT a IS NULL", "SELECT a IS TRUE"]
    texts += [
        "SELECT a, b ORDER BY 1",
        "SELECT a, b ORDER BY 2",
        "ROLLBACK",
        "ROLLBACK TO a",
        "SELECT a - 1",
        "SELECT a, -1",
    ]
    texts += [f"SELECT {'a, ' * TEXT_BYTES_MAX} {last}" for last in "bc"]
    assert len({fingerprint(each).query_id for each in texts}) == len(texts)


@pytest.mark.parametrize(("start", "item"), [("INSERT INTO t VALUES (0, '')", ", (1, 'a')"), ("SELECT 0", ", a")])
def test_work_and_size_do_not_grow_with_the_statement(start, item):
    short, long = (start + item * count for count in (TOKENS_MAX, 10 * TOKENS_MAX))
    assert lines_of(lambda: fingerprint(long)) == lines_of(lambda: fingerprint(short))
    assert len(fingerprint(long).text) <= TEXT_BYTES_MAX


@pytest.mark.parametrize(
    "text",
    [
        "CREATE ROLE a LOGIN PASSWORD 'hunter2'",
        "alter user a with encrypted password $$hunter2$$ valid until 'infinity'",
        "SELECT 1; ALTER /* c */ ROLE a PASSWORD hunter2",
        "CREATE USER a PASSWORD'hunter2",
        "DO $$ BEGIN EXECUTE 'ALTER ROLE a PASSWORD ''hunter2'''; END $$",
        "CREATE USER MAPPING FOR a SERVER s OPTIONS (password 'hunter2')",
        f"ALTER ROLE a PASSWORD 'hunter2{'x' * TEXT_BYTES_MAX}'",
    ],
)
def test_passwords_are_never_shown(text):
    assert "hunter2" not in shown_text(text) + fingerprint(text).text
    assert shown_text(text).lower().endswith("password <redacted>")


def test_other_text_is_only_cut():
    table = 'CREATE TABLE "user" (password text, role text)'
    assert shown_text(table) == table
    assert shown_text("a" + "é" * TEXT_BYTES_MAX) == "a" + "é" * (TEXT_BYTES_MAX // 2 - 1)
    assert shown_text("\udc80") == "?"
