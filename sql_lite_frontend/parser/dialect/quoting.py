"""Tokenizing of what sqlglot cannot recognize: some kinds of quoting, and a sign after an exponent."""

import re
from collections.abc import Callable

from sqlglot.tokenizer_core import Token, TokenType

from argosy.sql.base.lexical import find_quoted

SYSTEM_SCHEMA = "pg_catalog"
_NOT_LINE_BREAK = re.compile(r"[^\r\n]")
_SYSTEM_SCHEMA = re.compile(SYSTEM_SCHEMA, re.IGNORECASE)

_EXPONENT_SIGN = re.compile(r"(?P<exponent>[eE][0-9]+)(?P<sign>[+-])(?=[0-9])")
_SIGNS = {"+": TokenType.PLUS, "-": TokenType.DASH}


def tokenize(text: str, plain_tokenize: Callable[[str], list[Token]]) -> list[Token]:
    """Return the tokens of `text`, in which every quoted name is an IDENTIFIER and every string is a STRING.

    Each unusual quotation is masked by a plain one of the same length, so all positions stay valid for `text`.
    """
    quotations = {each.start: each for each in find_quoted(text)}
    parts, end = list[str](), 0
    for each in quotations.values():
        # The space keeps the closing quote from forming a doubled one with a quote that follows.
        quote, inside = '"' if each.is_name else "'", _NOT_LINE_BREAK.sub("_", text[each.start + 1 : each.end - 1])
        closing = quote + " " if text.startswith(("'", '"', "[", "`"), each.end) and inside else inside[-1:] + quote
        parts += (text[end : each.start], quote, inside[:-1], closing)
        end = each.end
    tokens = _tokenize_exponents("".join(parts) + text[end:], plain_tokenize)
    for token in tokens if quotations else ():
        if (quoted := quotations.get(token.start)) is not None:
            token.text, token.end = quoted.value, quoted.end - 1
    return _without_system_schema(tokens) if _SYSTEM_SCHEMA.search(text) else tokens


def _without_system_schema(tokens: list[Token]) -> list[Token]:
    """Drop `pg_catalog.` before a function, a type or a collation, but not before one of PostgreSQL's system tables."""
    dropped: set[int] = set()
    for index, token in enumerate(tokens[:-2]):
        is_schema = token.token_type is not TokenType.STRING and token.text.lower() == SYSTEM_SCHEMA
        if is_schema and tokens[index + 1].token_type is TokenType.DOT:
            is_call = any(each.token_type is TokenType.L_PAREN for each in tokens[index + 3 : index + 4])
            if is_call or not tokens[index + 2].text.lower().startswith("pg_"):
                dropped |= {index, index + 1}
    return [token for index, token in enumerate(tokens) if index not in dropped]


def _tokenize_exponents(text: str, plain_tokenize: Callable[[str], list[Token]]) -> list[Token]:
    """Return the tokens of `text`, with one for a sign after an exponent. sqlglot would read `1e3-1` as one number.

    A comma masks each such sign, so all positions stay valid.
    """
    tokens = plain_tokenize(text)
    numbers = (each.text for each in tokens if each.token_type is TokenType.NUMBER)
    if not _EXPONENT_SIGN.search(text) or not any(map(_EXPONENT_SIGN.search, numbers)):
        return tokens
    # This pass finds the signs that are outside strings, names and comments.
    starts = {each.start for each in plain_tokenize(_EXPONENT_SIGN.sub(r"\g<exponent>,", text))}

    def mask(match: re.Match[str]) -> str:
        return match["exponent"] + "," if match.start("sign") in starts else match.group()

    tokens = plain_tokenize(_EXPONENT_SIGN.sub(mask, text))
    for token in tokens:
        if token.token_type is TokenType.COMMA and text[token.start] in _SIGNS:
            token.text = text[token.start]
            token.token_type = _SIGNS[token.text]
    return tokens
