"""The literals of a statement, which are read from its text in a fraction of the time that a parser takes.

The patterns know too little of the grammar to tell a literal from, say, the words of a comment. The caller has the
parser confirm everything but the values.
"""

import re
from decimal import Decimal
from typing import Final

from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPRESSION_NODES_MAX, TOKENS_MAX
from argosy.sql.base.rows import Rows, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.base.values import check_integer, normalize_numeric
from argosy.sql.functions.exact import from_literal

HEAD_CHARS_MAX = 20_000
# A value has at most two expression nodes, and five tokens with its share of the punctuation.
_CELLS_MAX: Final = min(EXPRESSION_NODES_MAX // 2, (TOKENS_MAX - HEAD_CHARS_MAX) // 5)

_SAFE_DIGITS: Final = 19  # Any shorter number fits into 64 bits.

_SPACE = r"[ \t\r\n]"
_TEXT = r"'(?>[^']++|'')*+'"
_DIGITS = r"[0-9]{1,40}+(?:\.[0-9]{1,40}+)?+(?:[eE][+-]?[0-9]{1,3}+)?+"
_NUMBER = rf"(?<![\w.$)])-?{_DIGITS}(?![\w.])"
# The text up to the next literal, and that literal. An unterminated quote takes the rest of the text.
_PART = re.compile(
    rf"""((?>[^'"0-9-]++|"[^"]*+"|(?!{_NUMBER})(?:[0-9]++|-))*+)(?:({_TEXT}|{_NUMBER})|(['"].*)|\Z)""", re.DOTALL
)
_HEAD = re.compile(
    rf"(?>{_SPACE}|--[^\r\n]*+|/\*[^*]*+\*/)*+(?:INSERT|REPLACE){_SPACE}"
    rf"""(?>\w++|{_SPACE}++|[.,()]|"[^"]*+"|`[^`]*+`|\[[^\]]*+\])*?\bVALUES{_SPACE}*+\(""",
    re.IGNORECASE,
)
# A value and what follows it: a comma, the start of the next row, or the end. Anything else takes the rest of the text.
_CELL = re.compile(
    rf"{_SPACE}*+(-?{_DIGITS}|[Nn]?{_TEXT}|[xX]'(?>[0-9a-fA-F]{{2}})*+'|(?ai:NULL|TRUE|FALSE))"
    rf"{_SPACE}*+(,|\){_SPACE}*+,{_SPACE}*+\(|\)\Z)|.+",
    re.DOTALL,
)
_WORDS: Final = {"NULL": None, "TRUE": True, "FALSE": False}
_COMMON_TYPES = {type(None): Type.NULL, bool: Type.BOOLEAN, int: Type.INTEGER}
# The type of a literal, by the class of its value.
LITERAL_TYPES: Final[dict[Dialect, dict[type, Type]]] = {
    Dialect.ARGOSY: _COMMON_TYPES | {Decimal: Type.EXACT_REAL, str: Type.TEXT, bytes: Type.BLOB},
    Dialect.POSTGRES: _COMMON_TYPES | {Decimal: Type.NUMERIC, str: Type.UNKNOWN},
}


def literal_type(value: Value, dialect: Dialect) -> TypeInfo:
    """Return the type that the parser gives to the literal of a value."""
    is_int4 = type(value) is int and dialect is Dialect.POSTGRES and -(1 << 31) <= value < 1 << 31
    return TypeInfo(LITERAL_TYPES[dialect][type(value)], False, INT4 if is_int4 else None)


def read_literal(literal: str, dialect: Dialect) -> Value:
    """Return the value of a literal. Raises SqlError unless its class has the literal's type in `LITERAL_TYPES`."""
    if len(literal) < _SAFE_DIGITS and literal.isdigit():
        return int(literal)
    first = literal[0]
    if first == "'":
        return literal[1:-1].replace("''", "'")
    if first > "9":
        if literal[-1] != "'":
            return _WORDS[literal.upper()]
        if dialect is Dialect.POSTGRES:
            raise SqlError("0A000", "a literal with a prefix needs the parser")
        return bytes.fromhex(literal[2:-1]) if first in "xX" else read_literal(literal[1:], dialect)
    if literal[first == "-" :].isdigit():
        return check_integer(int(literal))
    if dialect is Dialect.POSTGRES:
        return normalize_numeric(Decimal(literal))
    if "e" not in literal and "E" not in literal:  # It has too few digits to need rounding.
        return Decimal(literal)
    return from_literal(literal[1:]).copy_negate() if first == "-" else from_literal(literal)


def split_literals(text: str) -> tuple[tuple[str, ...], tuple[str, ...]] | None:
    """Return the parts of a text around its numbers and strings, and those. Returns None if a quote has no end."""
    parts, literals, unterminated = zip(*_PART.findall(text), strict=True)
    count = literals.index("")
    return None if unterminated[count] else (parts[: count + 1], literals[:count])


def insert_head(text: str) -> str:
    """Return the text before the first value of an INSERT with VALUES, and otherwise an empty one."""
    head = _HEAD.match(text, 0, HEAD_CHARS_MAX)
    return head[0] if head else ""


def split_rows(text: str, dialect: Dialect) -> tuple[str, Rows] | None:
    """Return the text before the first value and the rows, if an INSERT ends with rows of literals of one width.

    Raises SqlError as `read_literal` does.
    """
    head = insert_head(text)
    cells = _CELL.findall(text, len(head)) if head else []
    if not 0 < len(cells) <= _CELLS_MAX or cells[-1][1] != ")":
        return None
    values = tuple([read_literal(each, dialect) for each, _ in cells])
    ends = [count for count, (_, separator) in enumerate(cells, 1) if separator != ","]
    width = ends[0]
    if ends != list(range(width, len(values) + 1, width)):
        return None
    return head, [values[end - width : end] for end in ends]
