"""Parsing of CREATE INDEX."""

from itertools import accumulate

from argosy.sql.parser import ast
from argosy.sql.parser.ddl import convert_stored_expression
from argosy.sql.parser.schema.changes import CreateIndex, IndexKey, SourceExpression
from argosy.sql.parser.tokens import TokenReader
from argosy.sql.parser.utility.table_definition import read_bucket_count

ACCESS_METHODS = ("BTREE", "HASH")  # An ordered index answers every query that a hash index does.
# Text always sorts by code point, which is what these collations and operator classes ask for.
CODE_POINT_COLLATIONS = ("binary", "C", "POSIX", "default", "ucs_basic")
OPERATOR_CLASSES = ("TEXT_PATTERN_OPS", "VARCHAR_PATTERN_OPS", "BPCHAR_PATTERN_OPS")
_AFTER_KEY = (",", ")", "ASC", "DESC", "NULLS", "COLLATE", *OPERATOR_CLASSES)


def parse_create_index(reader: TokenReader, unique: bool) -> CreateIndex:
    """Read what follows CREATE [UNIQUE] INDEX."""
    reader.accept("CONCURRENTLY")  # Outside a transaction, every index is built online.
    if_not_exists = reader.accept("IF", "NOT", "EXISTS")
    location = reader.location
    name = "" if reader.at("ON") and not if_not_exists else reader.table_name().name
    reader.expect("ON")
    reader.accept("ONLY")
    table = reader.table_name()
    method = "gin" if not unique and reader.accept("USING", "GIN") else ""
    if not method and reader.accept("USING") and not reader.accept_any(*ACCESS_METHODS):
        raise reader.unsupported(f"an index USING {reader.peek()}")
    keys, classes = zip(*reader.bracketed(lambda: _read_key(reader, is_gin=bool(method))), strict=True)
    included = reader.bracketed(reader.column) if reader.accept("INCLUDE") else ()
    if reader.at("NULLS", "NOT") and not unique:
        raise reader.unsupported("NULLS NOT DISTINCT without UNIQUE")
    not_distinct = reader.accept_any("NULLS DISTINCT", "NULLS NOT DISTINCT") == "NULLS NOT DISTINCT"
    bucket_count = read_bucket_count(reader) if reader.accept("WITH") else 0
    predicate = read_expression(reader, "an index") if reader.accept("WHERE") else None
    if reader.peek() in ("WITH", "TABLESPACE"):
        raise reader.unsupported(f"{reader.peek()} in CREATE INDEX")
    return CreateIndex(
        name,
        table,
        keys,
        unique,
        if_not_exists,
        included,
        predicate,
        location,
        not_distinct,
        method,
        classes if any(classes) else (),
        bucket_count,
    )


def read_expression(
    reader: TokenReader, context: str, end: int | None = None, rule: str = "disjunction"
) -> SourceExpression:
    """Read an expression without subqueries and parameters. `context` names its place in error messages."""
    location = reader.location
    parsed, text = reader.parse(rule, end)
    return SourceExpression(convert_stored_expression(parsed, text, context), text, location)


def _is_bracketed(reader: TokenReader, length: int) -> bool:
    """Return whether the next `length` tokens are enclosed in one pair of parentheses."""
    depths = list(accumulate((reader.peek(each) == "(") - (reader.peek(each) == ")") for each in range(length)))
    return all(depths[:-1]) and not depths[-1]


def _read_gin_class(reader: TokenReader) -> str:
    """Read the operator class of a key without its schema. Returns the empty string for the default one."""
    if reader.peek() in _AFTER_KEY:
        return ""
    name = reader.name()
    return (reader.name() if reader.accept(".") else name).lower()


def _read_key(reader: TokenReader, is_gin: bool) -> tuple[IndexKey, str]:
    """Read a key and, in a GIN index, its operator class."""
    start, length, depth = reader.index, 1, int(reader.at("("))
    while reader.index + length < len(reader.tokens) and (depth or reader.peek(length) not in _AFTER_KEY):
        if is_gin and not depth and reader.peek(length) != "(":  # The key is a name, a call or in parentheses.
            break
        depth += (reader.peek(length) == "(") - (reader.peek(length) == ")")
        length += 1
    value: ast.Column | SourceExpression
    if length == 1:
        value = reader.column()
    else:
        bracketed = _is_bracketed(reader, length) and reader.accept("(")
        value = read_expression(reader, "an index", reader.index + length - 2 * bracketed)
        if bracketed:
            reader.expect(")")
        value = value.node if isinstance(value.node, ast.Column) else value
    text = reader.text_since(start)
    if reader.accept("COLLATE"):
        reader.accept("PG_CATALOG", ".")
        collation = reader.name()
        if collation.lower() == "nocase":  # The key is folded as the operands of a comparison with NOCASE are.
            node = value if isinstance(value, ast.Column) else value.node
            value = SourceExpression(ast.Call("nocase", (node,), node.location), f"nocase({text})", node.location)
        elif collation not in CODE_POINT_COLLATIONS:
            raise reader.unsupported(f"COLLATE {collation} in an index")
    reader.accept_any(*OPERATOR_CLASSES)
    operator_class = _read_gin_class(reader) if is_gin else ""
    descending = reader.accept_any("ASC", "DESC") == "DESC"
    reader.accept_any("NULLS FIRST", "NULLS LAST")
    return IndexKey(value, descending), operator_class
