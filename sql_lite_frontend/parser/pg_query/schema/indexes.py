"""Translation of CREATE INDEX and of exclusion constraints."""

from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema import source
from argosy.sql.parser.pg_query.schema.names import columns, relation
from argosy.sql.parser.pg_query.schema.parameters import bucket_count
from argosy.sql.parser.pg_query.schema.tokens import Tokens, after, enclosed, items, tokens_of
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.query.lowering import check_collation
from argosy.sql.parser.schema.changes import CreateIndex, ExclusionDef, IndexKey
from argosy.sql.parser.statement import Tagged

ACCESS_METHODS = ("btree", "hash")  # An ordered index answers every query that a hash index does.
UNORDERED_METHODS = ("gin", "gist", "spgist", "brin")  # Of these, only a GIN index can have entries.
# These operator classes order values as Argosy does anyway. Text always sorts by code point.
OPERATOR_CLASSES = frozenset(
    f"{each}_ops"
    for each in (
        *("text_pattern", "varchar_pattern", "bpchar_pattern", "text", "varchar", "bpchar", "bytea", "bool", "uuid"),
        *("int2", "int4", "int8", "float4", "float8", "numeric", "date", "time", "timestamp", "timestamptz"),
    )
)


def create_index(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE INDEX. Outside a transaction, every index is built online, with or without CONCURRENTLY."""
    table = relation(translator, node["relation"])
    location = table.location
    method = "" if node["accessMethod"] in ACCESS_METHODS else node["accessMethod"]
    if method and (method not in UNORDERED_METHODS or "unique" in node):
        raise unsupported(f"{'a unique' if 'unique' in node else 'an'} index USING {method}", location, "use a B-tree")
    classes = tuple(_operator_class(each["IndexElem"], method, location) for each in node["indexParams"])
    tokens = tokens_of(translator.text, location)
    lists = items(after(tokens, "("))
    keys = tuple(_key(translator, each["IndexElem"], own) for each, own in zip(node["indexParams"], lists, strict=True))
    included = [each["IndexElem"] for each in node.get("indexIncludingParams", [])]
    if any("name" not in each for each in included):
        raise unsupported("an expression in INCLUDE", location)
    predicate = None
    if "whereClause" in node:
        predicate = source.stored_expression(translator, node["whereClause"], after(tokens, "where"), "an index")
    statement = CreateIndex(
        node.get("idxname", ""),
        table,
        keys,
        node.get("unique", False),
        node.get("if_not_exists", False),
        tuple(ast.Column("", each["name"], location) for each in included),
        predicate,
        location,
        "nulls_not_distinct" in node and "unique" in node,
        method,
        classes if any(classes) else (),
        bucket_count(node, location),
    )
    return statement, "CREATE INDEX"


def exclusion(translator: Translator, node: Node, tokens: Tokens, deferral: str) -> ExclusionDef:
    """Translate an exclusion constraint. Raises 0A000 unless a unique index can enforce it."""
    location = translator.location(node)
    method = node["access_method"]
    pairs = [each["List"]["items"] for each in node["exclusions"]]
    if any(strings(operator["List"]["items"])[-1] != "=" for _, operator in pairs):
        raise unsupported("an exclusion constraint with an operator other than =", location)
    if method not in ACCESS_METHODS or (method == "hash" and len(pairs) > 1):
        raise unsupported(f"this exclusion constraint USING {method}", location, "use a B-tree")
    elements = [each["IndexElem"] for each, _ in pairs]
    classes = tuple(_operator_class(each, "", location) for each in elements)
    predicate = None
    if "where_clause" in node:
        condition = enclosed(after(tokens, "where"))
        predicate = source.stored_expression(translator, node["where_clause"], condition, "an index")
    return ExclusionDef(
        node.get("conname", ""),
        columns=(),
        unique=True,
        location=location,
        deferral=deferral,
        bucket_count=bucket_count(node, location),
        method=method,
        keys=tuple(_key(translator, *each) for each in zip(elements, items(after(tokens, "(")), strict=True)),
        operator_classes=classes if any(classes) else (),
        included=columns(node.get("including", []), location),
        predicate=predicate,
    )


def _operator_class(node: Node, method: str, location: int) -> str:
    """Return the operator class of a key, or the empty string for the default one."""
    name = strings(node["opclass"])[-1] if "opclass" in node else ""
    if name and not method and name not in OPERATOR_CLASSES:
        raise unsupported(f'operator class "{name}"', location)
    return name if method or "_pattern_" in name else ""


def _key(translator: Translator, node: Node, tokens: Tokens) -> IndexKey:
    location, descending = tokens[0].start, node["ordering"] == "SORTBY_DESC"
    reverses_nulls = node["nulls_ordering"] == ("SORTBY_NULLS_LAST" if descending else "SORTBY_NULLS_FIRST")
    if "collation" in node:
        check_collation(strings(node["collation"])[-1], location)
    if "name" in node:
        return IndexKey(ast.Column("", node["name"], location), descending, reverses_nulls)
    # The expression is a function call, or is in parentheses.
    closing = next((at for at, each in enumerate(tokens) if each.word == ")" and each.depth == tokens[0].depth), 0)
    own = tokens[1:closing] if tokens[0].word == "(" else tokens[: closing + 1]
    value = source.stored_expression(translator, node["expr"], own, "an index")
    return IndexKey(value.node if isinstance(value.node, ast.Column) else value, descending, reverses_nulls)
