"""The functions and operators of full-text search.

Four functions make a query from text. Each finds an expression, whose operands are then normalized.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache, partial
from typing import NamedTuple

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.text_search import configurations, queries
from argosy.sql.base.datatypes.text_search.lexemes import WEIGHTS
from argosy.sql.base.datatypes.text_search.queries import (
    AND,
    NOT,
    OR,
    Connective,
    InfixItem,
    Node,
    Operand,
    followed_by,
    format_query,
    operands,
    parse_query,
)
from argosy.sql.base.datatypes.text_search.vectors import POSITION_MAX, POSITIONS_MAX, Positions, Vector, format_vector
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Value
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.registry import Function, in_postgres
from argosy.sql.functions.text_search.characters import LETTER, shape_of
from argosy.sql.functions.text_search.dictionaries import analyze
from argosy.sql.functions.text_search.headlines import headline
from argosy.sql.functions.text_search.matching import Search
from argosy.sql.functions.text_search.ranking import DEFAULT_WEIGHTS, rank, rank_by_covers
from argosy.sql.functions.text_search.tokens import check_document

_IGNORED = r"\s!&|()<"
_WEB_OPERAND = re.compile(
    rf'[{_IGNORED}]*+(?:(?P<minus>-)|"(?P<phrase>[^"]*+)"?|(?P<word>.[^{_IGNORED}":]*+))', re.ASCII
)
_WEB_OR = re.compile(rf"[{_IGNORED}]*+[Oo][Rr](?=[^\w{LETTER}-]\s*+\S)", re.ASCII)


def _to_vector(configuration: int, text: str) -> str:
    vector: dict[str, Positions] = {}
    for word in analyze(configuration, text):
        if word.lexeme:
            positions = vector.setdefault(word.lexeme, {})
            if len(positions) < POSITIONS_MAX - 1:  # PostgreSQL keeps one less here than the type can hold.
                positions[word.position] = 0
    return format_vector(vector)


def _concatenate(left: str, right: str) -> str:
    vector = dict(Vector(left))
    shift = max((max(each) for each in vector.values() if each), default=0)
    for lexeme, added in Vector(right).items():
        positions = vector.setdefault(lexeme, {})
        for position, weight in added.items():
            positions.setdefault(min(position + shift, POSITION_MAX), weight)
    return format_vector(vector)


def _set_weight(text: str, letter: str, only: Array | None = None) -> str:
    if not letter or (weight := WEIGHTS.find(letter.upper())) < 0:
        raise SqlError("22023", "a weight must be A, B, C or D")
    vector = dict(Vector(text))
    for lexeme in vector.keys() if only is None else vector.keys() & only.items:
        vector[lexeme] = dict.fromkeys(vector[lexeme], weight)
    return format_vector(vector)


def _join(node: Connective, left: str, right: str) -> str:
    return format_query((*parse_query(left), *parse_query(right), node)) if left and right else left or right


def _phrase(left: str, right: str, distance: int = 1) -> str:
    return _join(followed_by(distance), left, right)


def _contains(outer: str, inner: str) -> bool:
    present = {each.lexeme for each in operands(parse_query(outer))}
    return all(each.lexeme in present for each in operands(parse_query(inner)))


def _matches(vector: str, query: str) -> bool:
    return Search(query).matches(Vector(vector))


def _text_matches(configuration: int, text: str, query: str) -> bool:
    return _matches(_to_vector(configuration, text), query)


def _text_has_words(configuration: int, text: str, words: str) -> bool:
    return _text_matches(configuration, text, _QUERY_PARSERS["plainto_tsquery"](configuration, words))


def _default_configuration(environment: Environment) -> int:
    """Return the session's configuration. A session of the other dialect has only the default."""
    if environment.session is None:
        message = "a default that this statement evaluates must name its text search configuration"
        raise SqlError("0A000", message, hint="write to_tsvector('english', ...)")
    name = environment.session("current_setting", configurations.CONFIGURATION_SETTING, True)
    return configurations.CONFIGURATIONS[
        configurations.configuration_name(name or configurations.DEFAULT_CONFIGURATION)
    ]


def _with_default(name: str, arguments: str, result: str, compute: Callable[..., Value]) -> Function:
    def call(environment: Environment, *values: Value) -> Value:
        return compute(_default_configuration(environment), *values)

    return in_postgres(name, arguments, result, call, context="session")


def _configurable(name: str, arguments: str, result: str, compute: Callable[..., Value]) -> Iterator[Function]:
    yield in_postgres(name, f"regconfig {arguments}", result, compute)
    yield _with_default(name, arguments, result, compute)


class _Part(NamedTuple):
    """A subquery without its stop words. Those at the ends of a phrase widen the distance to its neighbors."""

    nodes: list[Node]
    gap_before: int = 0
    gap_after: int = 0


def _normalize_operand(configuration: int, is_phrase: bool, operand: Operand) -> _Part:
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


def _negate_part(part: _Part) -> _Part:
    return part._replace(nodes=[*part.nodes, NOT]) if part.nodes else part


def _join_parts(node: Connective, left: _Part, right: _Part) -> _Part:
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
def _parse_query(
    items: Callable[[str], Iterable[InfixItem]], configuration: int, text: str, is_phrase: bool = True
) -> str:
    check_document(text)
    query = queries.to_postfix(items(text))
    parts = (_normalize_operand(configuration, is_phrase, each) for each in queries.operands(query))
    return queries.format_query(queries.fold(query, parts, _negate_part, _join_parts).nodes) if query else ""


_QUERY_PARSERS: dict[str, Callable[[int, str], str]] = {
    "to_tsquery": partial(_parse_query, queries.infix_items),
    "plainto_tsquery": partial(_parse_query, _one_operand, is_phrase=False),
    "phraseto_tsquery": partial(_parse_query, _one_operand),
    "websearch_to_tsquery": partial(_parse_query, _web_items),
}


FUNCTIONS = (
    *_configurable("to_tsvector", "text", "tsvector", _to_vector),
    *(each for name, parser in _QUERY_PARSERS.items() for each in _configurable(name, "text", "tsquery", parser)),
    *_configurable("ts_headline", "text tsquery text?", "text", headline),
    in_postgres("get_current_ts_config", "", "regconfig", _default_configuration, context="session"),
    in_postgres("@@", "tsvector tsquery", "bool", _matches),
    in_postgres("@@", "tsquery tsvector", "bool", lambda query, vector: _matches(vector, query)),
    _with_default("@@", "text tsquery", "bool", _text_matches),
    _with_default("@@", "text text", "bool", _text_has_words),
    in_postgres("ts_rank", "float4[] tsvector tsquery int4?", "float4", rank),
    in_postgres("ts_rank", "tsvector tsquery int4?", "float4", partial(rank, DEFAULT_WEIGHTS)),
    in_postgres("ts_rank_cd", "float4[] tsvector tsquery int4?", "float4", rank_by_covers),
    in_postgres("ts_rank_cd", "tsvector tsquery int4?", "float4", partial(rank_by_covers, DEFAULT_WEIGHTS)),
    in_postgres("||", "tsvector tsvector", "tsvector", _concatenate),
    in_postgres("length", "tsvector", "int4", lambda text: len(Vector(text))),
    in_postgres("setweight", "tsvector char text[]?", "tsvector", _set_weight),
    in_postgres("strip", "tsvector", "tsvector", lambda text: format_vector({each: {} for each in Vector(text)})),
    in_postgres("tsvector_to_array", "tsvector", "text[]", lambda text: Array(tuple(Vector(text)))),
    in_postgres("&&", "tsquery tsquery", "tsquery", partial(_join, AND)),
    in_postgres("||", "tsquery tsquery", "tsquery", partial(_join, OR)),
    in_postgres("!!", "tsquery", "tsquery", lambda text: text and format_query((*parse_query(text), NOT))),
    in_postgres("<->", "tsquery tsquery", "tsquery", _phrase),
    in_postgres("tsquery_phrase", "tsquery tsquery int4?", "tsquery", _phrase),
    in_postgres("@>", "tsquery tsquery", "bool", _contains),
    in_postgres("<@", "tsquery tsquery", "bool", lambda inner, outer: _contains(outer, inner)),
    in_postgres("numnode", "tsquery", "int4", lambda text: len(parse_query(text))),
)
