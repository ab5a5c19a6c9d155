"""The normalized form of a statement, and the part of its text that may be shown."""

import re
from collections.abc import Iterator
from hashlib import blake2b
from itertools import islice
from typing import Final, NamedTuple

from argosy.sql.parser.pg_query.scanner import scan

TEXT_BYTES_MAX: Final = 1_024
TOKENS_MAX: Final = 4_096  # Statements that agree in this many tokens count as one.
REDACTED: Final = " <redacted>"
OMITTED_ITEMS: Final = " /*, ... */"

_ITEM: Final = (
    r"\s*+(?:'(?>[^']++|'')*+'|[-+$]?[0-9][0-9.]*+(?:e[-+]?[0-9]++)?|(?:null|true|false|default)\b)"
    r"(?:::[\w ]++(?:\[\])?)?\s*+"
)
# The scanner makes several tokens of a number with a sign, a leading point or another base.
_NUMBER: Final = re.compile(r"-?(?:0[box]\w++|\.?[0-9][0-9_.]*+(?:e[-+]?[0-9]++)?)", re.IGNORECASE)
_MORE_ITEMS: Final = re.compile(rf"\s*+(?>,{_ITEM})++(?=[)\]])", re.IGNORECASE)
_MORE_ROWS: Final = re.compile(rf"(?>\s*+,\s*+\({_ITEM}(?>,{_ITEM})*+\))++", re.IGNORECASE)
_LIST_STARTS: Final = (("in", "("), ("array", "["))
_CONSTANT_KINDS: Final = ("string", "number", "parameter")
_BEFORE_OPERAND: Final = frozenset((
    *"=<>+-*/%|([,", "select", "and", "or", "between", "then", "else", "when", "limit", "offset",
))  # fmt: skip
_AFTER_SORT_KEYS: Final = frozenset(("(", ")", "limit", "offset", "fetch", "having", "select", "for", "window"))
# Drivers and frameworks generate a new name for each savepoint and prepared statement.
_NAMING_COMMANDS: Final = frozenset(("savepoint", "release", "rollback", "deallocate"))
_NAMING_WORDS: Final = _NAMING_COMMANDS | {
    "to",
    "work",
    "transaction",
    "and",
    "no",
    "chain",
    "prepare",
    "prepared",
    "all",
}
# In this order, these words lead up to a password. They are sought in the raw text, because the statement may be
# invalid, or inside a string.
_BEFORE_PASSWORD: Final = tuple(
    re.compile(each, re.IGNORECASE)
    for each in (
        r"\b(?:create|alter)\b(?!\s+(?:table|index|unique|view)\b)",
        r"\b(?:role|user|group|server|subscription)\b",
        r"\bpassword",
    )
)


class Fingerprint(NamedTuple):
    """A statement without its literals and comments. `query_id` is the same on all nodes, and is never 0."""

    query_id: int
    text: str


def password_position(text: str) -> int | None:
    """Return the position from which a text may have the password of a user, or None."""
    position = 0
    for pattern in _BEFORE_PASSWORD:
        if (match := pattern.search(text, position)) is None:
            return None
        position = match.end()
    return position


def shown_text(text: str) -> str:
    """Return the start of a text, up to any password."""
    text = text[:TEXT_BYTES_MAX]
    if (position := password_position(text)) is not None:
        text = text[:position] + REDACTED
    return text.encode(errors="replace")[:TEXT_BYTES_MAX].decode(errors="ignore")


def fingerprint(text: str) -> Fingerprint:
    """Return the fingerprint of one valid statement. The length of an IN list, an array or VALUES is no part of it."""
    tokens = list(islice(_significant_tokens(text), TOKENS_MAX))
    identity = "\0".join([word for kind, _, _, word in tokens if kind != "omitted"])
    digest = blake2b(identity.encode(errors="replace"), digest_size=8).digest()
    return Fingerprint(int.from_bytes(digest, signed=True) or 1, shown_text(_joined(text, tokens)))


def without_literals(text: str) -> str:
    """Return a valid statement without its literals and comments, but with the options that follow a password."""
    return _joined(text, list(islice(_significant_tokens(text), TOKENS_MAX)))


def _joined(text: str, tokens: list[tuple[str, int, int, str]]) -> str:
    number = max((int(text[start + 1 : end][:9]) for kind, start, end, _ in tokens if kind == "parameter"), default=0)
    parts, previous_end = list[str](), None
    for kind, start, end, _ in tokens:
        number += kind == "constant"
        space = " " if previous_end not in (None, start) else ""
        parts.append(
            OMITTED_ITEMS if kind == "omitted" else space + (f"${number}" if kind == "constant" else text[start:end])
        )
        previous_end = end
    return "".join(parts)


def _significant_tokens(text: str) -> Iterator[tuple[str, int, int, str]]:
    """Yield the kind, start, end and identity of each token. The new kinds are `constant` and `omitted`."""
    tokens, first, earlier, previous = scan(text), "", "", ""
    has_values = in_sort_keys = False
    while (token := next(tokens, None)) is not None:
        kind, start, end = token
        word = "?" if kind in _CONSTANT_KINDS else text[start:end] if kind == "name" else text[start:end].lower()
        if word == ";":  # The text of a template's use may still have it.
            continue
        first = first or word
        may_be_number = kind == "number" or word == "." or (word == "-" and previous in _BEFORE_OPERAND)
        if may_be_number and (number := _NUMBER.match(text, start)) and number.end() > end:
            kind, end, word, tokens = "number", number.end(), "?", scan(text, number.end())
        if kind == "number" and in_sort_keys and previous in ("by", ","):
            word = text[start:end]  # This is the position of a column.
        elif _is_constant(kind, word, first, previous):
            kind, word = "constant", "?"
        yield kind, start, end, word
        more = _MORE_ITEMS if word == "?" and (earlier, previous) in _LIST_STARTS else None
        more = _MORE_ROWS if word == ")" and has_values else more
        if more is not None and (match := more.match(text, end)):
            yield "omitted", end, match.end(), ""
            tokens = scan(text, match.end())
        has_values = has_values or word == "values"
        in_sort_keys = word == "by" or (in_sort_keys and word not in _AFTER_SORT_KEYS)
        earlier, previous = previous, word


def _is_constant(kind: str, word: str, first: str, previous: str) -> bool:
    if first in _NAMING_COMMANDS and kind in ("word", "name"):
        return word not in _NAMING_WORDS
    return kind in ("string", "number") or (word in ("null", "true", "false") and previous not in ("is", "not"))
