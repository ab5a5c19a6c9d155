"""The operator classes of GIN indexes, which turn values and search operands into *terms*.

A GIN index has one entry for each term of each row. A search may find rows that do not match, because the scan checks
its condition again, but it must find all that do. The terms of a value are part of the stored format.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from decimal import Decimal
from hashlib import blake2b
from itertools import product, zip_longest
from typing import NamedTuple

from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base import json_text, unicode
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.keys import END, encode_bytes, encode_integer, encode_string
from argosy.sql.base.datatypes.text_search import queries
from argosy.sql.base.datatypes.text_search.vectors import TsVector, Vector
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.functions.library.json_paths import text_array
from argosy.sql.storage.descriptors import Index, Table
from argosy.sql.storage.key_encoding import encode_value

GIN = "gin"
TERM_HEAD_BYTES = 64  # A longer term keeps this many bytes, followed by a digest.
TERM_DIGEST_BYTES = 8
DISJUNCTION_TERMS_MAX = 64  # The sets for an OR end when they have this many terms, each of which costs a read.
_PREFIX_MARK = b"\xff"  # In a query of lexemes, it follows a prefix. UTF-8 does not have this byte.
PATTERN_TRIGRAMS_MAX = 16  # More of a pattern's trigrams would cost more reads than they save.
_TEXT_EDGE = "\0"
_EMPTY_ARRAY = b""
_KEY_TAG = b"?"  # No encoded value starts with this byte.

# A matching row has at least one term of each set. An empty list therefore allows every row, and an empty set none.
TermQuery = list[set[bytes]]


class OperatorClass(NamedTuple):
    """The types that a class indexes, the terms of a value, and the query for the right operand of each operator."""

    accepts: Callable[[Type], bool]
    terms: Callable[[Value], Iterable[bytes]]
    queries: Mapping[str, Callable[[Value], TermQuery]]
    since: int = FIRST_VERSION  # the cluster version from which an index can have its terms
    has_prefixes: bool = False
    is_default: bool = True


def _shorten(term: bytes) -> bytes:
    if len(term) <= TERM_HEAD_BYTES:
        return term
    return term[:TERM_HEAD_BYTES] + blake2b(term, digest_size=TERM_DIGEST_BYTES).digest()


def _all_of(terms: Iterable[bytes]) -> TermQuery:
    return [{each} for each in sorted(set(terms))]


def _element_terms(array: Array) -> set[bytes]:
    return {encode_value(each) for each in array.items if each is not None}


def _leaf_terms(value: Value, path: bytes = b"") -> Iterator[bytes]:
    """Yield each scalar of a document after the keys that lead to it. Containment ignores positions in arrays."""
    if isinstance(value, dict):
        for key, member in value.items():
            yield from _leaf_terms(member, _shorten(path + encode_string(key)))
    elif isinstance(value, list):
        for element in value:
            yield from _leaf_terms(element, path)
    else:
        yield path + encode_value(Decimal(value) if type(value) is int else value)


def _key_terms(keys: Iterable[Value]) -> set[bytes]:
    return {_KEY_TAG + each.encode() for each in keys if isinstance(each, str)}


def _listed_key_terms(keys: Array | str) -> set[bytes]:
    """Return the terms of a list of keys, which is a text in Argosy's dialect. Raises 22P02."""
    return _key_terms(text_array(keys) if isinstance(keys, str) else keys.items)


def _path_terms(text: str) -> Iterator[bytes]:
    return _leaf_terms(json_text.load(text))


def _path_and_key_terms(text: str) -> set[bytes]:
    document = json_text.load(text)
    return _key_terms(document if isinstance(document, (dict, list)) else [document]).union(_leaf_terms(document))


def _containment_query(text: str) -> TermQuery:
    """Require the scalars of a document, and the keys of those top-level members that have none."""
    document = json_text.load(text)
    members = document.items() if isinstance(document, dict) else ()
    bare_keys = (key for key, member in members if not any(_leaf_terms(member)))
    return _all_of(_key_terms(bare_keys).union(_leaf_terms(document)))


def _lexeme_query(text: str) -> TermQuery:
    """Require the lexemes of a tsquery that are not negated. Their weights and positions are left to the scan."""
    query = queries.parse_query(text)
    required = ([{each.lexeme.encode() + _PREFIX_MARK * each.is_prefix}] for each in queries.operands(query))
    return queries.fold(query, required, lambda _: TermQuery(), _join_queries) if query else [set()]


def _join_queries(node: queries.Connective, left: TermQuery, right: TermQuery) -> TermQuery:
    """Combine two queries. OR multiplies their sets, of which any can be left out."""
    if node is not queries.OR:
        return left + right
    sets = TermQuery()
    for one, other in product(left, right):
        sets.append(one | other)
        if sum(map(len, sets)) >= DISJUNCTION_TERMS_MAX:
            break
    return sets


def _trigrams(text: str) -> list[bytes]:
    """Return each run of three characters. All characters that ILIKE takes for equal have one form."""
    folded = text.lower() if text.isascii() else unicode.map_known(_folded, text)
    runs = dict.fromkeys([folded[start : start + 3] for start in range(len(folded) - 2)])
    return [each.encode(errors="surrogatepass") for each in runs]


def _folded(text: str) -> str:
    return "".join([each.lower()[0].upper()[0].lower()[0] for each in text])


def _with_edges(text: str) -> str:
    return 2 * _TEXT_EDGE + text + _TEXT_EDGE


def _pattern_query(pattern: str) -> TermQuery:
    """Require the trigrams of a pattern in which each `%`, and nothing else, is a wildcard."""
    trigrams = [trigram for literal in _with_edges(pattern).split("%") for trigram in _trigrams(literal)]
    # Earlier releases folded later characters as their Python did.
    trigrams = [each for each in trigrams if unicode.is_known(each.decode(errors="surrogatepass"))]
    return _all_of(trigrams[:: -1 - len(trigrams) // PATTERN_TRIGRAMS_MAX])


# The first class that accepts a type is its default.
OPERATOR_CLASSES = {
    "array_ops": OperatorClass(
        accepts=lambda kind: kind.element is not None,
        terms=lambda array: _element_terms(array) if array.items else {_EMPTY_ARRAY},
        queries={
            "@>": lambda array: [set()] if None in array.members else _all_of(_element_terms(array)),
            "<@": lambda array: [_element_terms(array) | {_EMPTY_ARRAY}],
            "&&": lambda array: [_element_terms(array)],
        },
    ),
    "jsonb_ops": OperatorClass(
        accepts=lambda kind: kind is Type.JSONB,
        terms=_path_and_key_terms,
        queries={
            "@>": _containment_query,
            "?": lambda key: [_key_terms([key])],
            "?|": lambda keys: [_listed_key_terms(keys)],
            "?&": lambda keys: _all_of(_listed_key_terms(keys)),
        },
    ),
    "jsonb_path_ops": OperatorClass(
        accepts=lambda kind: kind is Type.JSONB,
        terms=_path_terms,
        queries={"@>": lambda text: _all_of(_path_terms(text))},
    ),
    "tsvector_ops": OperatorClass(
        accepts=lambda kind: kind is TsVector.storage,
        terms=lambda text: map(str.encode, Vector(text)),
        queries={"@@": _lexeme_query},
        has_prefixes=True,
    ),
    "gin_trgm_ops": OperatorClass(
        accepts=lambda kind: kind is Type.TEXT,
        terms=lambda text: _trigrams(_with_edges(text)),
        queries={"like": _pattern_query, "ilike": _pattern_query},
        is_default=False,
    ),
}


def supported_classes(table: Table, index: Index) -> tuple[str, ...]:
    """Return the `term_classes` that a build would give an index. The result is empty if no key can have terms."""
    if index.method != GIN:
        return ()
    classes = []
    for position, declared in zip_longest(index.columns, index.operator_classes):
        kind = table.key_column(index, position).type
        names = (
            name for name, each in OPERATOR_CLASSES.items() if each.accepts(kind) and (declared or each.is_default)
        )
        classes.append(next((name for name in names if not declared or name == declared), ""))
    return tuple(classes) if any(classes) else ()


def is_unbuilt(table: Table, index: Index) -> bool:
    """Return whether a key of a GIN index has no entries, although REINDEX could give it some."""
    return supported_classes(table, index) not in ((), index.term_classes)


def _stored_terms(offset: int, terms: Iterable[bytes]) -> set[bytes]:
    tag = encode_integer(offset)
    return {tag + encode_bytes(_shorten(each)) for each in terms}


def value_terms(index: Index, offset: int, value: Value) -> list[bytes]:
    """Return the distinct stored terms of a value of the key at `offset`. An array must be normalized."""
    if value is None:
        return []
    return sorted(_stored_terms(offset, OPERATOR_CLASSES[index.term_classes[offset]].terms(value)))


def term_query(index: Index, offset: int, operator: str, operand: Value) -> TermQuery:
    """Return the stored terms that `key operator operand` requires. Raises SqlError if the operand is invalid."""
    if operand is None:
        return [set()]
    operator_class = OPERATOR_CLASSES[index.term_classes[offset]]
    query = []
    for terms in operator_class.queries[operator](operand):
        marked = {each for each in terms if operator_class.has_prefixes and each.endswith(_PREFIX_MARK)}
        heads = _stored_terms(offset, (each.removesuffix(_PREFIX_MARK)[:TERM_HEAD_BYTES] for each in marked))
        query.append(_stored_terms(offset, terms - marked) | {each.removesuffix(END) for each in heads})
    return query


def is_prefix(term: bytes) -> bool:
    """Return whether a term from `term_query` lacks its terminator, and so stands for all that start with it."""
    return not term.endswith(END)
