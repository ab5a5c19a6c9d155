"""Token lists that locate the end of an expression or a clause. The parse tree has only its start."""

from collections.abc import Iterable
from typing import NamedTuple

lazy from argosy.sql.parser.pg_query.scanner import scan


class Token(NamedTuple):
    """The part `text[start:end]` in lower case, with its quotes. A bracket has the `depth` of what surrounds it."""

    start: int
    end: int
    word: str
    depth: int


Tokens = list[Token]


def tokens_of(text: str, position: int = 0) -> Tokens:
    """Return the tokens from a position on."""
    tokens, depth = Tokens(), 0
    for _, start, end in scan(text, position):
        word = text[start:end].lower()
        depth -= word in (")", "]")
        tokens.append(Token(start, end, word, depth))
        depth += word in ("(", "[")
    return tokens


def starting_at(tokens: Tokens, location: int) -> Tokens:
    """Return the tokens from a location on."""
    return [each for each in tokens if each.start >= location]


def after(tokens: Tokens, *words: str) -> Tokens:
    """Return the tokens after the first occurrence of a phrase at the depth of the first token."""
    for index, each in enumerate(tokens):
        if each.depth == tokens[0].depth and tuple(token.word for token in tokens[index : index + len(words)]) == words:
            return tokens[index + len(words) :]
    raise AssertionError(f"the statement has no {' '.join(words)}")


def items(tokens: Tokens) -> list[Tokens]:
    """Split a list at its commas. It ends with the statement, or with the bracket around its first token."""
    found: list[Tokens] = [[]]
    for each in tokens:
        if each.depth < tokens[0].depth:
            break
        if each.depth == tokens[0].depth and each.word == ",":
            found.append([])
        else:
            found[-1].append(each)
    return found


def enclosed(tokens: Tokens) -> Tokens:
    """Return the tokens inside the next pair of parentheses."""
    inside = after(tokens, "(")
    return inside[: next(index for index, each in enumerate(inside) if each.depth <= tokens[0].depth)]


def until(tokens: Tokens, locations: Iterable[int]) -> Tokens:
    """Return the tokens before the first of the locations that follows their start."""
    end = min((each for each in locations if each > tokens[0].start), default=tokens[-1].end)
    return [each for each in tokens if each.start < end]
