"""From text to statements (sql_lite_frontend/parser/ast.py): sqlglot reads the text, after limits; what we lack is refused.

Owns the dialect and what may stand where in a statement: each node that is taken up names the parts it understands,
and any other part that is there is refused with 0A000, by its name and place. Expressions: sql_lite_frontend/parser/expression.py;
CREATE and DROP: sql_lite_frontend/parser/ddl.py. Does not own names and types of columns
(sql_lite_frontend/planner/binder.py). Read next: sql_lite_frontend/parser/expression.py.
"""

import re
from difflib import get_close_matches
from itertools import pairwise
from typing import Any

from argosy.sql.base.errors import SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.limits import BACKTRACKS_PER_TOKEN_MAX, check_text, check_tokens
from argosy.sql.parser import ast
from argosy.sql.parser.ddl import parse_create, parse_drop
from argosy.sql.parser.expression import (
    ExpressionParser,
    check_args,
    location_of,
    node_name,
    parse_identifier,
    parse_table_name,
    unsupported,
)
from argosy.sql.parser.select import QueryParser

try:
    from sqlglot import exp, parser, tokens
    from sqlglot.dialects.dialect import Dialect
    from sqlglot.errors import ParseError, TokenError
    from sqlglot.tokens import Token, TokenType
except ImportError as error:
    raise ImportError("SQL needs sqlglot: pip install 'argosy[sql]'") from error


def _parse_check(sql_parser: Any) -> Any:
    """A CHECK, which keeps its text: the catalog has it by that."""
    first = sql_parser._curr
    made = parser.Parser.CONSTRAINT_PARSERS["CHECK"](sql_parser)
    if made is not None:
        made.meta.update(start=first.start, text=sql_parser.sql[first.start : sql_parser._prev.end + 1])
    return made


def _parse_substring(sql_parser: Any) -> Any:
    """SUBSTRING(x FROM 2 FOR 3) is SUBSTRING(x, 2, 3)."""
    name = sql_parser._tokens[sql_parser._index - 2]
    arguments = sql_parser._parse_function_args()
    for word in (TokenType.FROM, TokenType.FOR):
        if not sql_parser._match(word):
            break
        arguments.append(sql_parser._parse_bitwise() or sql_parser.raise_error("something is missing"))
    return exp.Anonymous(this="substring", expressions=arguments).update_positions(name)


class Argosy(Dialect):
    """The words that we understand. All functions are calls by name, so that ours are a table of our own."""

    class Tokenizer(tokens.Tokenizer):  # noqa: D106
        HEX_STRINGS: list[Any] = [("x'", "'"), ("X'", "'")]  # noqa: RUF012
        COMMANDS: set[TokenType] = set()  # noqa: RUF012  (what is behind such a word would be one text)
        KEYWORDS: dict[str, TokenType] = {  # noqa: RUF012
            **tokens.Tokenizer.KEYWORDS, "ISNULL": TokenType.IS, "NOTNULL": TokenType.IS, "INT8": TokenType.BIGINT,
        }  # fmt: skip

    class Parser(parser.Parser):  # noqa: D106
        FUNCTIONS: dict[str, Any] = {}  # noqa: RUF012
        FUNCTION_PARSERS: dict[str, Any] = {  # noqa: RUF012
            **{name: parser.Parser.FUNCTION_PARSERS[name] for name in ("CAST", "EXTRACT")},
            "SUBSTRING": _parse_substring,
        }
        NO_PAREN_FUNCTIONS: dict[TokenType, Any] = {}  # noqa: RUF012
        CONSTRAINT_PARSERS: dict[str, Any] = {**parser.Parser.CONSTRAINT_PARSERS, "CHECK": _parse_check}  # noqa: RUF012
        TERM: dict[TokenType, Any] = {  # noqa: RUF012
            sign: made for sign, made in parser.Parser.TERM.items() if sign is not TokenType.MOD
        }
        FACTOR: dict[TokenType, Any] = {**parser.Parser.FACTOR, TokenType.MOD: exp.Mod}  # noqa: RUF012
        RANGE_PARSERS: dict[TokenType, Any] = {  # noqa: RUF012
            word: reads for word, reads in parser.Parser.RANGE_PARSERS.items() if word is not TokenType.IS
        }
        FUNC_TOKENS: set[TokenType] = {*parser.Parser.FUNC_TOKENS, TokenType.IS}  # noqa: RUF012  (ISNULL(x): no such)
        TABLE_ALIAS_TOKENS: set[TokenType] = parser.Parser.TABLE_ALIAS_TOKENS - {TokenType.LIMIT}
        NESTED_TYPE_TOKENS: set[TokenType] = set()  # noqa: RUF012  (`range < 5` would begin a type)
        _backtracks = 0

        def _parse_equality(self: Any) -> Any:
            """Comparisons from the left, IS, ISNULL and NOTNULL like the rest: `a = b IS NULL` is `(a = b) IS NULL`."""
            this = parser.Parser._parse_equality(self)
            while self._match(TokenType.IS) or self._match_pair(TokenType.NOT, TokenType.NULL):
                word = self._prev.text.upper()
                if word == "IS":
                    this = self._parse_distinct(this) or parser.Parser._parse_is(self, this)
                    this = this or self.raise_error("IS of nothing")
                else:
                    this = self.expression(exp.Is, this=this, expression=exp.Null())
                    this = self.expression(exp.Not, this=this) if word != "ISNULL" else this
                while self._match_set(_COMPARISONS):
                    sign = self._prev.token_type
                    reads = self._parse_comparison if sign in parser.Parser.EQUALITY else self._parse_range
                    this = self.expression(_COMPARISONS[sign], this=this, expression=reads())
            return this

        def _parse_distinct(self: Any, this: Any) -> Any:
            """`a IS DISTINCT FROM b < c` asks for b < c; None if IS has something else behind it."""
            for words, kind in _DISTINCT.items():
                if self._match_text_seq(*words):
                    return self.expression(kind, this=this, expression=self._parse_comparison())
            return None

        def _parse_range(self: Any, this: Any = None) -> Any:
            """sqlglot would have NOT NULL, too, bind more tightly than a comparison, and take any other NOT here."""
            this = this or self._parse_bitwise()
            following = self._next and self._next.token_type
            if self._curr and self._curr.token_type is TokenType.NOT and following not in parser.Parser.RANGE_PARSERS:
                return this
            return parser.Parser._parse_range(self, this)

        def _parse_interval(self: Any, match_interval: bool = True) -> Any:
            """Where no text, number or unit follows, `interval` is the name of a column."""
            index, following = self._index, self._next and self._next.token_type
            if following in self.FACTOR or following is TokenType.NOT:
                return None
            made = parser.Parser._parse_interval(self, match_interval)
            if isinstance(made, exp.Interval) and following not in (TokenType.STRING, TokenType.NUMBER):
                unit = made.args.get("unit")
                if not unit or unit.name.upper() not in _dialect.VALID_INTERVAL_UNITS:
                    self._retreat(index)
                    return None
            return made

        def _parse_types(self: Any, *arguments: Any, **options: Any) -> Any:
            """Parse a type, and mark it if it is spelled BYTEA: sqlglot does not distinguish that from BLOB."""
            first = self._curr
            made = parser.Parser._parse_types(self, *arguments, **options)
            if made is not None and first.text.upper() == "BYTEA":
                made.meta["bytea"] = True
            return made

        def _parse_update(self: Any) -> Any:
            """Each part once and in its place: of two WHERE sqlglot would take the last one alone."""
            return self.expression(
                exp.Update,
                this=self._parse_table(joins=True, alias_tokens=self.UPDATE_ALIAS_TOKENS),
                expressions=self._parse_csv(self._parse_equality) if self._match(TokenType.SET) else [],
                from_=self._parse_from(joins=True),
                where=self._parse_where(),
                order=self._parse_order(),
                limit=self._parse_limit(),
                returning=self._parse_returning(),
            )

        def _parse_is(self: Any, this: Any) -> Any:
            """sqlglot would have IS bind more tightly than a comparison: it is left to `_parse_equality`."""
            self._retreat(self._index - 1)
            if self._prev.token_type is TokenType.NOT:
                self.raise_error("NOT stands behind IS")
            return this

        def _parse_as_command(self, start: Token) -> Any:
            """What cannot be read is an error; sqlglot would log it, and take it for a text."""
            near = self._curr or start
            raise SqlError("42601", f"{near.text[:40]!r} is not expected here", near.start)

        def _retreat(self, index: int) -> None:
            """Try again from an earlier word. After some mistakes that had no end: (a, NOT) was read for ever."""
            self._backtracks += 1
            if self._backtracks > BACKTRACKS_PER_TOKEN_MAX * len(self._tokens):
                near = self._curr or self._tokens[-1]
                raise SqlError("42601", f"no way to read this near {near.text[:40]!r}", near.start)
            super()._retreat(index)


_dialect = Argosy()
_COMPARISONS = {**parser.Parser.EQUALITY, **parser.Parser.COMPARISON}
_DISTINCT = {("DISTINCT", "FROM"): exp.NullSafeNEQ, ("NOT", "DISTINCT", "FROM"): exp.NullSafeEQ}
_TYPE_OR_FUNCTION_TOKENS = {*parser.Parser.TYPE_TOKENS, *parser.Parser.FUNC_TOKENS} - {
    TokenType.VAR,
    TokenType.IDENTIFIER,
}
_END = Token(TokenType.SEMICOLON, "")
_TERMINATED_PREFIX = re.compile(r"""(?:'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|(?!/\*)[^'"])*""", re.DOTALL)
_NEEDS_OPERAND = {TokenType.COMMA, TokenType.GROUP_BY, TokenType.ON, TokenType.USING}
_ENDS_OPERAND = {
    *(TokenType.COMMA, TokenType.R_PAREN, TokenType.SEMICOLON, TokenType.JOIN, TokenType.INNER, TokenType.CROSS),
    *(TokenType.FROM, TokenType.WHERE, TokenType.GROUP_BY, TokenType.HAVING, TokenType.ORDER_BY),
}
_TRANSACTION_STATEMENTS = {
    ("BEGIN",): "begin",
    ("BEGIN", "TRANSACTION"): "begin",
    ("START", "TRANSACTION"): "begin",
    ("COMMIT",): "commit",
    ("COMMIT", "TRANSACTION"): "commit",
    ("END",): "commit",
    ("ROLLBACK",): "rollback",
    ("ROLLBACK", "TRANSACTION"): "rollback",
}
_STATEMENT_KEYWORDS = ("SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "WITH", "VALUES", "(")
_SHOW_SUBJECTS = ("TABLES", "NODES", "RANGES")


def parse(text: str) -> ast.ParsedStatement:
    """The one statement of a text. Raises SqlError, which knows its place in the text."""
    try:
        tokens = _tokenize(text)
        while tokens and tokens[-1].token_type is TokenType.SEMICOLON:
            tokens.pop()
        for token, following in pairwise([*tokens, _END]):
            if token.token_type is TokenType.SEMICOLON:
                raise SqlError("42601", "one statement at a time", following.start)
            # sqlglot takes that for nothing at all
            if token.token_type in _NEEDS_OPERAND and following.token_type in _ENDS_OPERAND:
                raise SqlError("42601", f"nothing stands behind {token.text.upper()}", token.start)
        query_parser = QueryParser()
        return ast.ParsedStatement(
            _parse_statement(text, tokens, query_parser), tuple(query_parser.expressions.parameters)
        )
    except SqlError as error:
        raise error.with_text(text) from None


def _tokenize(text: str) -> list[Token]:
    check_text(text)
    try:
        tokens: list[Token] = _dialect.tokenize(text)
    except TokenError:
        whole = _TERMINATED_PREFIX.match(text)
        location = whole.end() if whole else 0
        raise SqlError(
            "42601", "a text or a comment is not closed", location, "'' within a text stands for '"
        ) from None
    check_tokens((token.text.upper(), token.token_type in _TYPE_OR_FUNCTION_TOKENS, token.start) for token in tokens)
    for token in tokens:
        named = token.token_type is TokenType.NUMBER and text[token.end + 1 : token.end + 2].isidentifier()
        if named or (token.token_type is TokenType.HEX_STRING and text[token.start] == "0"):
            raise SqlError("42601", "letters in a number", token.start, "1000 for 1_000, 16 for 0x10, x'10' for a BLOB")
    return tokens


def _parse_statement(text: str, tokens: list[Token], query_parser: QueryParser) -> Any:
    if not tokens:
        raise SqlError("42601", "there is no statement")
    words = tuple(token.text.upper() for token in tokens)
    if words in _TRANSACTION_STATEMENTS:
        return ast.TransactionStmt(_TRANSACTION_STATEMENTS[words])
    if words[0] == "EXPLAIN":
        analyze = words[1:2] == ("ANALYZE",)
        rest = tokens[1 + analyze :]
        if rest and rest[0].text.upper() in ("ANALYZE", "VERBOSE", "EXPLAIN", "("):
            raise SqlError("0A000", f"EXPLAIN {rest[0].text.upper()} is not supported", rest[0].start)
        return ast.Explain(_parse_statement(text, rest, query_parser), analyze)
    if words[0] == "SHOW":
        return _parse_show(tokens, words)
    if words[0] not in _STATEMENT_KEYWORDS:
        near = get_close_matches(words[0], _STATEMENT_KEYWORDS, 1, SUGGESTION_CUTOFF)
        said = " ".join(words) if words[:1] in _TRANSACTION_STATEMENTS else words[0]
        raise SqlError(
            "0A000",
            f"{said[:40]} is not supported",
            tokens[0].start,
            f"{near[0]}?" if near else UNSUPPORTED_HINTS.get(words[0], ""),
        )
    try:
        (parsed,) = _dialect.parser().parse(tokens, text)
    except ParseError as error:
        raise _syntax_error(error, text) from None
    except RecursionError:
        raise SqlError("54001", "this statement is nested too deep") from None
    except (
        AttributeError,
        LookupError,
        TypeError,
        ValueError,
    ) as error:  # of sqlglot, which met what it does not expect
        raise SqlError("42601", "no way to read this") from error
    return _convert_statement(query_parser, parsed)


def _parse_show(tokens: list[Token], words: tuple[str, ...]) -> ast.Show:
    if len(words) == 1 or words[1] not in _SHOW_SUBJECTS:
        raise SqlError("0A000", "SHOW shows TABLES, NODES or RANGES", tokens[-1].start)
    subject, rest = words[1].lower(), words[2:]
    if not rest:
        return ast.Show(subject)
    if subject != "ranges" or len(rest) != 3 or rest[:2] != ("FROM", "TABLE"):
        raise SqlError("42601", "SHOW RANGES may have FROM TABLE and a name behind it", tokens[2].start)
    name = tokens[4]
    title = name.text if name.token_type is TokenType.IDENTIFIER else name.text.lower()
    return ast.Show(subject, ast.TableName(title, title, name.start))


def _syntax_error(error: ParseError, text: str) -> SqlError:
    found = error.errors[0] if error.errors else {}
    description = str(found.get("description") or error).split(" for <class")[0].split(" but got ")[0].rstrip(".")
    line, column = int(found.get("line") or 1), int(found.get("col") or 1)
    start = sum(len(each) + 1 for each in text.split("\n")[: line - 1])
    if description.startswith("Required keyword"):
        description = "something is missing"
    word = str(found.get("highlight") or "")
    offset = max(0, start + column - max(1, len(word)))  # sqlglot counts to the last letter of the word
    hint = "a parameter is ? or :name" if "%s" in text else ""
    return SqlError("42601", f"{description} near {word[:40]!r}", offset, hint)


def _convert_statement(query_parser: QueryParser, parsed: Any) -> Any:
    if isinstance(parsed, exp.Query | exp.Values):
        return query_parser.parse(parsed)
    with query_parser.cte_scope(parsed):
        parsed.set("with_", None)
        return _convert_non_query(query_parser, parsed)


def _convert_non_query(query_parser: QueryParser, parsed: Any) -> Any:
    """A statement that is no query."""
    match parsed:
        case exp.Insert():
            return _insert(query_parser, parsed)
        case exp.Update():
            return _update(query_parser, parsed)
        case exp.Delete():
            check_args(parsed, "DELETE", "this", "where", "returning")
            where = query_parser.expressions.parse_optional(parsed.args.get("where"))
            return ast.Delete(parse_table_name(parsed.this), where, _returning(query_parser, parsed))
        case exp.Create():
            return parse_create(query_parser.expressions, parsed)
        case exp.Drop():
            return parse_drop(parsed)
    raise unsupported(parsed, node_name(parsed))


def _insert(query_parser: QueryParser, parsed: Any) -> ast.Insert:
    check_args(parsed, "INSERT", "this", "expression", "default", "conflict", "returning")
    target = parsed.this
    named = target.expressions if isinstance(target, exp.Schema) else ()
    target = target.this if isinstance(target, exp.Schema) else target
    alias = target.args.get("alias")
    if alias is not None and alias.args.get("columns"):  # t AS u (a, b) are no names for t's columns
        named = alias.args["columns"]
        alias.set("columns", None)
    columns: tuple[ast.Column, ...] | None = _column_list(named)
    values, query = parsed.expression, None
    rows: tuple[tuple[Any, ...], ...] = ()
    if parsed.args.get("default"):
        if columns:
            raise SqlError("42601", "columns in front of DEFAULT VALUES", columns[0].location)
        columns, rows = None, ((),)
    elif values is None:
        raise unsupported(parsed, "INSERT of nothing")
    elif isinstance(values, exp.Values):
        check_args(values, "VALUES", "expressions")
        rows = query_parser.parse_rows(values)
    else:
        query = query_parser.parse(values)
    conflict = parsed.args.get("conflict")
    made = None if conflict is None else _on_conflict(query_parser.expressions, conflict)
    return ast.Insert(parse_table_name(target), columns, rows, query, made, _returning(query_parser, parsed))


def _column_list(parsed: Any) -> tuple[ast.Column, ...]:
    return tuple(ast.Column("", parse_identifier(each), location_of(each)) for each in parsed)


def _on_conflict(expressions: ExpressionParser, parsed: Any) -> ast.OnConflict:
    target = _column_list(parsed.args.get("conflict_keys") or ())
    action = parsed.args.get("action")
    if action is None:
        raise SqlError("42601", "ON CONFLICT without DO", location_of(parsed))
    if action.name == "DO NOTHING":
        check_args(parsed, "ON CONFLICT DO NOTHING", "action", "conflict_keys")
        return ast.OnConflict(target, None, None, location_of(parsed))
    check_args(parsed, "ON CONFLICT", "action", "conflict_keys", "expressions", "where")
    assignments = _assignments(expressions, parsed.expressions)
    return ast.OnConflict(
        target, assignments, expressions.parse_optional(parsed.args.get("where")), location_of(parsed)
    )


def _assignments(expressions: ExpressionParser, parsed: Any) -> tuple[tuple[ast.Column, Any], ...]:
    """What SET says."""
    assignments = []
    for each in parsed:
        if not isinstance(each, exp.EQ) or not isinstance(each.this, exp.Column):
            raise SqlError("42601", "SET takes column = value", location_of(each))
        assignments.append((expressions.parse(each.this), expressions.parse(each.expression)))
    if not assignments:
        raise SqlError("42601", "SET of nothing")
    return tuple(assignments)


def _returning(query_parser: QueryParser, parsed: Any) -> tuple[ast.SelectItem, ...]:
    found = parsed.args.get("returning")
    if found is None:
        return ()
    check_args(found, "RETURNING", "expressions")
    return query_parser.parse_select_list(found.expressions)


def _update(query_parser: QueryParser, parsed: Any) -> ast.Update:
    check_args(parsed, "UPDATE", "this", "expressions", "where", "returning")
    assignments = _assignments(query_parser.expressions, parsed.expressions)
    where = query_parser.expressions.parse_optional(parsed.args.get("where"))
    return ast.Update(parse_table_name(parsed.this), assignments, where, _returning(query_parser, parsed))
