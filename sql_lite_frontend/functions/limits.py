"""The limit on the size of a function's result."""

from argosy.sql.base.errors import SqlError

TEXT_CHARS_MAX = 16 << 20  # longest text that a function may build, counted in characters


def check_length(count: int) -> None:
    """Raise 22003 if a text of `count` characters would be too long."""
    if count > TEXT_CHARS_MAX:
        message = f"function result exceeds the limit of {TEXT_CHARS_MAX} characters"
        raise SqlError("22003", message).for_postgres(state="54000")


def check_text_length(text: str) -> str:
    """Return `text`, or raise 22003 if it is too long."""
    check_length(len(text))
    return text
