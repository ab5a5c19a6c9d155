"""The entry points of the parser for PostgreSQL's dialect, and the choice of the translation for each statement."""

from itertools import islice, takewhile

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement
from argosy.sql.parser.pg_query import dml, session
from argosy.sql.parser.pg_query.library import parse_tree
from argosy.sql.parser.pg_query.nodes import Node, unsupported, unwrap
from argosy.sql.parser.pg_query.scanner import scan, too_deep
from argosy.sql.parser.pg_query.schema.source import require_no_parameters, require_storable
from argosy.sql.parser.pg_query.schema.statements import SCHEMA_STATEMENTS
from argosy.sql.parser.pg_query.schema.tables import select_into
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.statement import Statement, Tagged
from argosy.sql.parser.stored import parse_stored_program
from argosy.sql.parser.utility.block_ast import Program
from argosy.sql.parser.utility.postgres_ast import Refused

_SPACE = " \t\r\n\f\v"
# The words after which the name of a statement continues, as in CREATE OR REPLACE FUNCTION.
_LEADING_WORDS = frozenset((
    "CREATE", "ALTER", "DROP", "OR", "REPLACE", "REFRESH", "MATERIALIZED", "FOREIGN", "DATA", "EVENT", "CONSTRAINT",
    "DEFAULT", "TEXT", "SEARCH", "ACCESS", "SECURITY", "IMPORT", "REASSIGN", "LARGE",
))  # fmt: skip


class PostgresStatement(Record):
    """One statement of a script. `text` begins at the character `offset` of the script, and locations refer to it.

    `tag` is the command tag without a row count. It is empty if `statement` is `Refused`. `databases` holds
    the database names with which it qualifies tables. If it has a template, `lifted` is the form that runs.
    """

    statement: Statement
    parameter_count: int
    text: str
    offset: int
    tag: str
    databases: frozenset[str] = frozenset()
    lifted: CachedStatement | None = None


def parse_script(text: str) -> list[PostgresStatement]:
    """Parse any number of statements. Raises SqlError if the text exceeds a limit or has a syntax error."""
    try:
        with parse_tree(text) as trees:
            return _translate_all(trees, text)
    except SqlError as error:
        raise error.with_text(text) from None


def _translate_all(trees: list[Node], text: str) -> list[PostgresStatement]:
    data = None if text.isascii() else text.encode()
    statements, previous, offset = [], 0, 0
    for each in paced(trees):
        start = each.get("stmt_location", 0)
        end = start + each["stmt_len"] if "stmt_len" in each else None
        if data is None:
            source, offset = text[start:end], start
        else:
            source, offset, previous = data[start:end].decode(), offset + len(data[previous:start].decode()), start
        indent = len(source) - len(source.lstrip(_SPACE))
        statements.append(_translate(each["stmt"], source.strip(_SPACE), start + indent, offset + indent))
    return statements


def _translate(node: Node, text: str, start: int, offset: int) -> PostgresStatement:
    translator = Translator(text, start)
    try:
        statement, tag = translator.whole(lambda: _statement(translator, node))
    except SqlError as error:
        statement, tag = Refused(error.with_text(text).copy()), ""
    except RecursionError:
        statement, tag = Refused(too_deep()), ""
    del translator.queries  # The two refer to each other, and would keep the text until a collection.
    return PostgresStatement(statement, translator.parameter_count, text, offset, tag, frozenset(translator.databases))


def _statement(translator: Translator, node: Node) -> Tagged:
    kind, fields = unwrap(node)
    if "intoClause" in fields:
        return select_into(translator, fields)
    if kind in SCHEMA_STATEMENTS:
        return SCHEMA_STATEMENTS[kind](translator, fields)
    if kind in dml.RULES:
        return dml.main_statement(translator, node)
    if kind in session.RULES:
        return translator.apply(session.RULES, node)
    if kind == "DoStmt":
        return _do(fields), "DO"
    if kind == "CreateRangeStmt":
        raise unsupported("CREATE TYPE … AS RANGE")
    words = [translator.text[each.start : each.end][:40].upper() for each in islice(scan(translator.text), 5)]
    length = len(list(takewhile(_LEADING_WORDS.__contains__, words))) + 1
    raise unsupported(" ".join(words[:length]), next(scan(translator.text)).start)


def _do(node: Node) -> Program:
    options = {each["DefElem"]["defname"]: each["DefElem"]["arg"]["String"].get("sval", "") for each in node["args"]}
    if options.get("language", "plpgsql") != "plpgsql":
        raise unsupported(f'DO in the language "{options["language"][:63]}"')
    return parse_stored_program("plpgsql", options.get("as", ""), "", (), "void")


def parse_query(text: str) -> ast.Query:
    """Parse the text of a stored query. Raises SqlError."""
    tree = _only_statement(text)
    require_no_parameters(tree, "a view", -1)
    translator = Translator(text, 0, ast.STORED)
    return translator.whole(lambda: translator.query(tree))


def parse_expression(text: str) -> ast.Expression:
    """Parse the text of a stored expression. Raises SqlError."""
    prefix = "SELECT "
    fields = _only_statement(prefix + text)["SelectStmt"]
    if fields.keys() != {"targetList", "limitOption", "op"} or len(fields["targetList"]) != 1:
        raise SqlError("42601", "expected one expression")
    require_storable(fields, "a stored expression", -1)
    return Translator(text, len(prefix), ast.STORED).expression(fields["targetList"][0]["ResTarget"]["val"])


def _only_statement(text: str) -> Node:
    with parse_tree(text) as trees:
        if len(trees) != 1:
            raise SqlError("42601", "expected one statement")
        node: Node = trees[0]["stmt"]
    return node
