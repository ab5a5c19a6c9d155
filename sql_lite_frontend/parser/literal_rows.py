"""A fast reader for the rows of an INSERT that has only plain literals, as those of a dump have.

It produces the same AST as the general parser, in a fraction of the time. It declines every other statement, and every
statement that has an error.
"""

import re
from collections.abc import Callable
from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPRESSION_NODES_MAX, TOKENS_MAX, check_text
from argosy.sql.base.types import Type
from argosy.sql.functions.exact import from_literal
from argosy.sql.parser import ast
from argosy.sql.parser.statement import Statement

HEAD_CHARS_MAX = 20_000
_SPACE = r"[ \t\r\n]"
# The text up to the first row. The general parser checks it.
_HEAD = re.compile(
    rf"""(?>{_SPACE}|--[^\r\n]*+)*+(?:INSERT|REPLACE){_SPACE}(?:"[^"]*"|\[[^\]]*\]|[\w.,()]|{_SPACE})*?"""
    rf"\bVALUES{_SPACE}*\(",
    re.IGNORECASE,
)
# A value and what follows it: a comma, the start of the next row, or the end of the statement.
_CELL = re.compile(
    rf"{_SPACE}*+(?:(?P<text>[Nn]?'(?>[^']++|'')*+')|(?P<integer>-?[0-9]{{1,18}})"
    r"|(?P<decimal>-?[0-9]{1,40}(?:\.[0-9]{1,40}(?:[eE][+-]?[0-9]{1,3})?|[eE][+-]?[0-9]{1,3}))"
    r"|(?P<blob>[xX]'(?>[0-9a-fA-F]{2})*+')|(?P<word>(?ai:NULL|TRUE|FALSE)))"
    rf"{_SPACE}*+(?:,|\){_SPACE}*+(?:,{_SPACE}*+\(|;?{_SPACE}*+\Z))"
)
_WORDS = {
    "NULL": ast.Constant(None, Type.NULL),
    "TRUE": ast.Constant(True, Type.BOOLEAN),
    "FALSE": ast.Constant(False, Type.BOOLEAN),
}
# A value has at most two expression nodes, and five tokens with its share of the punctuation.
_CELLS_MAX = min(EXPRESSION_NODES_MAX // 2, (TOKENS_MAX - HEAD_CHARS_MAX) // 5)


def parse_literal_insert(text: str, parse: Callable[[str], Statement]) -> ast.Insert | None:
    """Return the AST if the text is an INSERT of plain literals. `parse` parses any statement, and should cache."""
    head = _HEAD.match(text, 0, HEAD_CHARS_MAX)
    if head is None:
        return None
    try:
        check_text(text)
        if (rows := _read_rows(text, head.end())) is None:
            return None
        template = parse(head[0] + "?)")
    except SqlError:
        return None
    if not isinstance(template, ast.Insert) or list(map(len, template.rows)) != [1]:
        return None
    return replace(template, rows=rows)


def _read_rows(text: str, position: int) -> tuple[tuple[ast.Constant, ...], ...] | None:
    rows, row = list[tuple[ast.Constant, ...]](), list[ast.Constant]()
    for _ in range(_CELLS_MAX):
        cell = _CELL.match(text, position)
        if cell is None or (kind := cell.lastgroup) is None:
            return None
        row.append(_constant(kind, cell[kind], cell.start(kind)))
        position = cell.end()
        last = text[position - 1]
        if last != ",":
            rows.append(tuple(row))
            row = []
            if last != "(":
                return tuple(rows)
    return None


def _constant(kind: str, text: str, location: int) -> ast.Constant:
    if kind == "text":
        return ast.Constant(text[text.index("'") + 1 : -1].replace("''", "'"), Type.TEXT, location)
    if kind == "word":
        return _WORDS[text.upper()]
    if kind == "blob":
        return ast.Constant(bytes.fromhex(text[2:-1]), Type.BLOB, location)
    is_negative = text[0] == "-"
    if kind == "integer":
        return ast.Constant(int(text), Type.INTEGER, location + is_negative)
    value = from_literal(text[is_negative:])
    return ast.Constant(value.copy_negate() if is_negative else value, Type.EXACT_REAL, location + is_negative)
