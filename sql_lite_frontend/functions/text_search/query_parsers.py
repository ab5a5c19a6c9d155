"""The four functions that make a query from text. Each finds an expression, whose operands are then normalized."""

import re
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache, partial
from typing import NamedTuple

from argosy.sql.base.datatypes.text_search import queries
from argosy.sql.base.datatypes.text_search.queries import AND, NOT, OR, Connective, InfixItem, Node, Operand
from argosy.sql.base.pausing import allow_pause
from argosy.sql.functions.text_search.characters import LETTER, shape_of
from argosy.sql.functions.text_search.dictionaries import analyze
from argosy.sql.functions.text_search.tokens import check_document

_IGNORED = r"\s!&|()<"
_WEB_OPERAND = re.compile(
    rf'[{_IGNORED}]*+(?:(?P<minus>-)|"(?P<phrase>[^"]*+)"?|(?P<word>.[^{_IGNORED}":]*+))', re.ASCII
)
_WEB_OR = re.compile(rf"[{_IGNORED}]*+[Oo][Rr](?=[^\w{LETTER}-]\s*+\S)", re.ASCII)


class _Part(NamedTuple):
    """A subquery without its stop words. Those at the ends of a phrase widen the distance to its neighbors."""

    nodes: list[Node]
    gap_before: int = 0
    gap_after: int = 0


def _normalize(configuration: int, is_phrase: bool, operand: Operand) -> _Part:
    nodes: list[Node] = []
    previous = 0
    for word in analyze(configuration, operand.lexeme):
        if word.lexeme:
            nodes.append(operand._replace(lexeme=word.lexeme))
            if previous:
                nodes.append(queries.followed_by(word.position - previous) if is_phrase else AND)
            previous = word.position
            queries.check_nodes(len(nodes))
    return _Part(nodes)


def _negate(part: _Part) -> _Part:
    return part._replace(nodes=[*part.nodes, NOT]) if part.nodes else part


def _join(node: Connective, left: _Part, right: _Part) -> _Part:
    nodes = left.nodes + right.nodes
    queries.check_nodes(len(nodes))
    if node.distance is None:
        if left.nodes and right.nodes:
            return _Part([*nodes, node])
        return max(left, right, key=lambda each: (len(each.nodes), each.gap_before))
    gap = left.gap_after + node.distance + right.gap_before
    if left.nodes and right.nodes:
        nodes.append(queries.followed_by(gap))
    return _Part(nodes, left.gap_before if left.nodes else gap, right.gap_after if right.nodes else gap)


def _web_items(text: str) -> Iterator[InfixItem]:
    """Yield a valid expression for any text. It ends with an empty operand, which vanishes like a stop word."""
    shape = shape_of(text)
    offset = 0
    while match := _WEB_OPERAND.match(shape, offset):
        allow_pause()
        offset = match.end()
        if match["minus"]:
            yield NOT
            continue
        start, end = match.span("word" if match["word"] else "phrase")
        yield Operand(text[start:end])
        if alternative := _WEB_OR.match(shape, offset):
            offset = alternative.end()
        yield OR if alternative else AND
    yield Operand("")


def _one_operand(text: str) -> list[InfixItem]:
    return [Operand(text)]


@lru_cache(queries.CACHED_QUERIES)  # A call with a parameter is evaluated for each row.
def _parse(items: Callable[[str], Iterable[InfixItem]], configuration: int, text: str, is_phrase: bool = True) -> str:
    check_document(text)
    query = queries.to_postfix(items(text))
    parts = (_normalize(configuration, is_phrase, each) for each in queries.operands(query))
    return queries.format_query(queries.fold(query, parts, _negate, _join).nodes) if query else ""


PARSERS: dict[str, Callable[[int, str], str]] = {
    "to_tsquery": partial(_parse, queries.infix_items),
    "plainto_tsquery": partial(_parse, _one_operand, is_phrase=False),
    "phraseto_tsquery": partial(_parse, _one_operand),
    "websearch_to_tsquery": partial(_parse, _web_items),
}
