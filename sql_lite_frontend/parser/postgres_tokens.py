"""A scanner for valid PostgreSQL text, which finds where the parts of a statement end.

PostgreSQL's parser reports only where they start, and the catalog needs the text of expressions and queries.
"""

import re
from typing import NamedTuple

from argosy.sql.base.lexical import DOLLAR_QUOTE, comment_end

_TOKEN = re.compile(
    rf"(?P<skipped>--[^\r\n]*)|(?P<comment>/\*)|(?P<dollars>{DOLLAR_QUOTE})"
    r"""|[eE]'(?:[^'\\]|''|\\.)*+'|'(?:[^']|'')*+'|"(?:[^"]|"")*+"|[\w$\x80-\U0010ffff]+|\S""",
    re.DOTALL,
)


class Token(NamedTuple):
    """The part `text[start:end]` in lower case, with its quotes. A bracket has the `depth` of what surrounds it."""

    start: int
    end: int
    word: str
    depth: int


def scan(text: str) -> list[Token]:
    """Split text into words, quoted parts and single other characters, without its comments."""
    tokens, position, depth = list[Token](), 0, 0
    while match := _TOKEN.search(text, position):
        (start, position), word = match.span(), match[0]
        if match.lastgroup == "comment":
            position = comment_end(text, start)
        elif match.lastgroup != "skipped":
            if match.lastgroup == "dollars":
                position = text.index(word, position) + len(word)
            depth -= word in (")", "]")
            tokens.append(Token(start, position, word.lower(), depth))
            depth += word in ("(", "[")
    return tokens
