"""The helpers that test_statements.py shares with other tests."""

from argosy.sql.base.errors import SqlError


def answer_lines(pg, text: str, *parameters) -> list[str]:
    """Return a statement's answer in the form of statements.txt."""
    try:
        answer = pg.answer(text, *parameters)
    except SqlError as error:
        return [f"error {error.state}"]
    rows = [] if answer.columns is None else [answer.columns, *answer.texts]
    return ["[" + " | ".join("NULL" if each is None else each for each in row) + "]" for row in rows]
