"""Tokenizing of a sign after an exponent. sqlglot would read all of `1e3-1` as one number."""

import re
from collections.abc import Callable

from sqlglot.tokenizer_core import Token, TokenType

_BEFORE_DIGIT = re.compile(r"(?P<exponent>[eE][0-9]+)(?P<sign>[+-])(?=[0-9])")
_SIGNS = {"+": TokenType.PLUS, "-": TokenType.DASH}


def tokenize(text: str, plain_tokenize: Callable[[str], list[Token]]) -> list[Token]:
    """Return the tokens of `text`. A comma masks each such sign, so all positions stay valid."""
    tokens = plain_tokenize(text)
    numbers = (each.text for each in tokens if each.token_type is TokenType.NUMBER)
    if not _BEFORE_DIGIT.search(text) or not any(map(_BEFORE_DIGIT.search, numbers)):
        return tokens
    # This pass finds the signs that are outside strings, names and comments.
    starts = {each.start for each in plain_tokenize(_BEFORE_DIGIT.sub(r"\g<exponent>,", text))}

    def mask(match: re.Match[str]) -> str:
        return match["exponent"] + "," if match.start("sign") in starts else match.group()

    tokens = plain_tokenize(_BEFORE_DIGIT.sub(mask, text))
    for token in tokens:
        if token.token_type is TokenType.COMMA and text[token.start] in _SIGNS:
            token.text = text[token.start]
            token.token_type = _SIGNS[token.text]
    return tokens
