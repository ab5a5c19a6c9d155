"""TSQUERY, a condition on the lexemes of a document.

A parsed query is a sequence in postfix order. No code recurses over it, so one limit serves for size and depth.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from io import BytesIO
from struct import pack, unpack
from typing import Literal, NamedTuple
from zlib import crc32

from argosy.sql.base.datatypes.definition import CatalogEntry, DataType, Receiver, Sender, SortKey
from argosy.sql.base.datatypes.text_search import lexemes
from argosy.sql.base.datatypes.text_search.lexemes import QUOTED, SPACES, WEIGHTS
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.base.text_formats.encodings import Encoding, encode_text
from argosy.sql.base.types import Type

NODES_MAX = 4_096
DISTANCE_MAX = 16_384
CACHED_QUERIES = 16


class Operand(NamedTuple):
    """A lexeme to find. `weights` has a bit for each weight that it may have, or is 0 to allow all."""

    lexeme: str
    weights: int = 0
    is_prefix: bool = False


class Connective(NamedTuple):
    """An operator. `code` is its number in the binary format, and only a phrase has a `distance`."""

    symbol: str
    code: int
    precedence: int
    distance: int | None = None


NOT = Connective("!", code=1, precedence=4)
AND = Connective("&", code=2, precedence=2)
OR = Connective("|", code=3, precedence=1)
Node = Operand | Connective
Query = Sequence[Node]
InfixItem = Node | Literal["(", ")"]

_OPERAND_TAG, _CONNECTIVE_TAG = 1, 2
_PHRASE_CODE = 4
_BY_CODE = {each.code: each for each in (NOT, AND, OR)}
_BY_SYMBOL: dict[str, InfixItem] = {"!": NOT, "&": AND, "|": OR, "(": "(", ")": ")"}
_ITEM = re.compile(
    rf"[{SPACES}]++|(?P<symbol>[!&|()])|<(?P<distance>-|[0-9]{{1,18}})>"
    rf"|(?P<word>{QUOTED}|(?!')(?>[^{SPACES}!&|()<:\\]++|\\.)++)(?::(?P<labels>[A-Da-d*]*+))?|(?P<invalid>.)",
    re.DOTALL,
)
_SYNTAX_HINT = "join words with &, | or <->, or use websearch_to_tsquery for text that a user has typed"


def followed_by(distance: int) -> Connective:
    """Return the phrase operator. Raises 22023."""
    if not 0 <= distance <= DISTANCE_MAX:
        raise SqlError("22023", f"the distance in a phrase must be between 0 and {DISTANCE_MAX}")
    return Connective("<->" if distance == 1 else f"<{distance}>", _PHRASE_CODE, precedence=3, distance=distance)


def check_nodes(count: int) -> None:
    """Raise 54000 if a query has too many nodes or levels."""
    if count > NODES_MAX:
        message = f"the tsquery has more than {NODES_MAX} words and operators, or levels of nesting"
        raise SqlError("54000", message, hint="search for fewer words")


def operands(query: Query) -> list[Operand]:
    """Return the operands from left to right."""
    return [each for each in query if isinstance(each, Operand)]


def fold[T](query: Query, values: Iterable[T], negate: Callable[[T], T], join: Callable[[Connective, T, T], T]) -> T:
    """Evaluate a query that is not empty, given a value for each of its operands."""
    remaining = iter(values)
    stack: list[T] = []
    for node in paced(query):
        if isinstance(node, Operand):
            stack.append(next(remaining))
        elif node is NOT:
            stack[-1] = negate(stack[-1])
        else:
            right = stack.pop()
            stack[-1] = join(node, stack[-1], right)
    (result,) = stack
    return result


def infix_items(text: str) -> Iterator[InfixItem]:
    """Yield the parts of a query's text, which form a valid expression. Raises 42601."""
    item: InfixItem | None = None
    needs_operand = True
    depth = 0
    for match in _ITEM.finditer(text):
        if match["invalid"]:
            raise lexemes.syntax_error("tsquery", text, _SYNTAX_HINT)
        if match.lastgroup is None:
            continue
        item = _item(match)
        depth += (item == "(") - (item == ")")
        if depth < 0 or needs_operand != (isinstance(item, Operand) or item in (NOT, "(")):
            raise lexemes.syntax_error("tsquery", text, _SYNTAX_HINT)
        needs_operand = not isinstance(item, Operand) and item != ")"
        yield item
    if depth or (item is not None and needs_operand):
        raise lexemes.syntax_error("tsquery", text, _SYNTAX_HINT)


def _item(match: re.Match[str]) -> InfixItem:
    if match["symbol"]:
        return _BY_SYMBOL[match["symbol"]]
    if distance := match["distance"]:
        return followed_by(1 if distance == "-" else int(distance))
    labels = (match["labels"] or "").upper()
    weights = sum(1 << weight for weight, letter in enumerate(WEIGHTS) if letter in labels)
    return Operand(lexemes.unquote(match["word"]), weights, is_prefix="*" in labels)


def to_postfix(items: Iterable[InfixItem]) -> Query:
    """Reorder a valid expression. Raises 54000."""
    query: list[Node] = []
    levels: list[list[Connective]] = [[]]  # for each open parenthesis, the operators that lack their right operand
    count = 0
    for item in paced(items):
        pending = levels[-1]
        if isinstance(item, Operand):
            query.append(item)
        elif isinstance(item, Connective):
            while item is not NOT and pending and pending[-1].precedence >= item.precedence:
                query.append(pending.pop())
            pending.append(item)
        elif item == "(":
            levels.append([])
        else:
            query += reversed(levels.pop())
        count += not isinstance(item, str)
        check_nodes(max(count, len(levels) - 1))
    return (*query, *reversed(levels.pop()))


@lru_cache(CACHED_QUERIES)
def parse_query(text: str) -> Query:
    """Return the nodes of a canonical text."""
    return to_postfix(infix_items(text))


class _Printed(NamedTuple):
    text: str
    precedence: int = NOT.precedence

    def within(self, precedence: int) -> str:
        return f"( {self.text} )" if self.precedence < precedence else self.text


def _print_operand(operand: Operand) -> _Printed:
    letters = sorted(letter for weight, letter in enumerate(WEIGHTS) if operand.weights >> weight & 1)
    labels = "*" * operand.is_prefix + "".join(letters)
    return _Printed(lexemes.quote(operand.lexeme) + (labels and f":{labels}"))


def _print_pair(node: Connective, left: _Printed, right: _Printed) -> _Printed:
    right_text = right.within(node.precedence + (node.distance is not None))
    return _Printed(f"{left.within(node.precedence)} {node.symbol} {right_text}", node.precedence)


def format_query(query: Query) -> str:
    """Return the canonical text. Raises 54000."""
    if not query:
        return ""
    check_nodes(len(query))
    lexemes.check_size("tsquery", _data_bytes(query))
    printed = map(_print_operand, operands(query))
    return fold(query, printed, lambda inner: _Printed("!" + inner.within(NOT.precedence)), _print_pair).text


def _data_bytes(query: Query) -> int:
    return sum(len(each.lexeme.encode()) + 1 for each in operands(query))


def _send(encoding: Encoding, text: str) -> bytes:
    query = parse_query(text)
    parts = [pack("!I", len(query))]
    for node in reversed(query):
        if isinstance(node, Operand):
            parts += [bytes((_OPERAND_TAG, node.weights, node.is_prefix)), encode_text(node.lexeme, encoding), b"\0"]
        else:
            parts += [bytes((_CONNECTIVE_TAG, node.code)), b"" if node.distance is None else pack("!H", node.distance)]
    return b"".join(parts)


def _receive_node(stream: BytesIO, encoding: Encoding) -> Node:
    tag, detail = stream.read(2)
    if tag == _OPERAND_TAG and detail < 1 << len(WEIGHTS):
        (is_prefix,) = unpack("?", stream.read(1))
        return Operand(lexemes.receive_lexeme(stream, encoding), detail, is_prefix)
    if tag != _CONNECTIVE_TAG or detail not in (*_BY_CODE, _PHRASE_CODE):
        raise ValueError
    return _BY_CODE.get(detail) or followed_by(*unpack("!H", stream.read(2)))


def _receive(encoding: Encoding, data: bytes) -> str:
    stream = BytesIO(data)
    (count,) = unpack("!I", stream.read(4))
    check_nodes(count)
    nodes = [_receive_node(stream, encoding) for _ in range(count)]
    if stream.read(1):
        raise ValueError
    try:
        return format_query(nodes[::-1])
    except IndexError:  # An operator lacks an operand.
        raise ValueError from None


def _order(text: str) -> bytes:
    """Return a key that sorts by size, and then from the root down, by descending operators and lexeme checksums."""
    query = parse_query(text)
    parts = [pack("!II", len(query), _data_bytes(query))]
    if query:
        keys = (pack("!BI", _PHRASE_CODE, _checksum(each.lexeme) ^ 0x7FFFFFFF) for each in operands(query))
        parts.append(fold(query, keys, partial(_connective_order, NOT), _connective_order))
    return b"".join(parts) + text.encode()


def _connective_order(node: Connective, left: bytes, right: bytes = b"") -> bytes:
    return pack("B", _PHRASE_CODE - node.code) + right + left + pack("!H", DISTANCE_MAX - (node.distance or 0))


def _checksum(lexeme: str) -> int:
    """Return PostgreSQL's variant of CRC-32, which has the usual table but shifts to the left."""
    state = ones = 0xFFFFFFFF
    for byte in paced(lexeme.encode()):
        table_entry = crc32(pack("B", state >> 24 ^ byte), ones) ^ ones
        state = table_entry ^ (state << 8 & ones)
    return state ^ ones


class TsQuery(DataType):
    """TSQUERY."""

    storage = Type("TSQUERY")
    catalog = CatalogEntry(3615, "tsquery", 3645, -1, "Uip")
    names = "TSQUERY"
    filler = ""
    accepts = "literal"
    encode = staticmethod(str.encode)
    decode = staticmethod(bytes.decode)
    parse = read = staticmethod(lambda text: format_query(to_postfix(infix_items(text))))

    def sort_key(self) -> SortKey:
        return SortKey("tsquery_order", Type.BLOB, _order)

    def sender(self, encoding: Encoding) -> Sender:
        return partial(_send, encoding)

    def receiver(self, encoding: Encoding) -> Receiver:
        return partial(_receive, encoding)
