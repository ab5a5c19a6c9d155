"""The parser's entry point and sqlglot dialect, and the choice of the parser for each statement.

The text is checked against the limits, parsed by sqlglot and converted node by node. Each conversion lists the
arguments that it understands, and any other argument is rejected with 0A000, by name and position.

sqlglot silently accepts or drops some invalid or unsupported syntax, such as a second WHERE or SET, empty list items,
an empty ON or LIMIT, joins in UPDATE or DELETE, `1_000` and `0x10`. The parser must reject all of it. The dialect also
corrects sqlglot's precedence of `%`.

The dialect overrides private methods of sqlglot's parser, so run tests/sql before widening the version range.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from difflib import get_close_matches
from functools import partial
from itertools import islice, pairwise
from typing import Any, ClassVar, NoReturn

from argosy.sql.base.errors import LINE_BREAK, SUGGESTION_CUTOFF, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.lexical import unterminated
from argosy.sql.base.limits import BACKTRACKS_PER_TOKEN_MAX, DEPTH_MAX, check_text, check_tokens
from argosy.sql.base.pausing import Threads
from argosy.sql.parser import ast
from argosy.sql.parser.dialect import quoting
from argosy.sql.parser.dialect.grammar import OPERATOR_TOKENS, ExpressionGrammar
from argosy.sql.parser.dml import parse_delete, parse_insert, parse_update, standard_insert
from argosy.sql.parser.expression import (
    node_name,
    unsupported,
)
from argosy.sql.parser.schema.statements import SCHEMA_KEYWORDS, parse_schema_change
from argosy.sql.parser.select import QueryParser
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.control import CONTROL_KEYWORDS, parse_control
from argosy.sql.parser.utility.sequence import parse_sequence_statement
from argosy.sql.parser.utility.table_definition import parse_create_table
lazy from argosy.sql.parser.schema.show import parse_show
lazy from argosy.sql.parser.tokens import TokenReader

# These follow the imports above, which explain the problem if sqlglot is missing or compiled.
# isort: split
from sqlglot import exp, parser, tokens
from sqlglot.dialects.dialect import Dialect
from sqlglot.errors import ParseError, TokenError
from sqlglot.tokenizer_core import Token, TokenType


def _parse_substring(sql_parser: parser.Parser) -> exp.Expr:
    """Parse `SUBSTRING(x FROM 2 FOR 3)` as `SUBSTRING(x, 2, 3)`."""
    name = sql_parser._tokens[sql_parser._index - 2]
    arguments = sql_parser._parse_function_args()
    for word in (TokenType.FROM, TokenType.FOR):
        if sql_parser._match(word):
            if word is TokenType.FOR and len(arguments) == 1:
                arguments.append(exp.Literal.number(1))
            if (argument := sql_parser._parse_bitwise()) is None:
                sql_parser.raise_error("expected an expression")
            else:
                arguments.append(argument)
    return exp.Anonymous(this="substring", expressions=arguments).update_positions(name)


class Argosy(Dialect):
    """Argosy's sqlglot dialect. Functions are parsed as plain calls by name, and the binder resolves them."""

    INTERSECT_BINDS_TIGHTER_THAN_UNION_AND_EXCEPT = False

    class Tokenizer(tokens.Tokenizer):  # noqa: D106
        HEX_STRINGS: ClassVar[list[str | tuple[str, str]]] = [("x'", "'"), ("X'", "'")]
        # sqlglot would treat everything after a command keyword as one string.
        COMMANDS: ClassVar[set[TokenType]] = set()
        KEYWORDS: ClassVar[dict[str, TokenType]] = {
            **tokens.Tokenizer.KEYWORDS,
            **OPERATOR_TOKENS,
            "GROUPS": TokenType.ROWS,  # sqlglot would take it for the name of a window.
            "INT8": TokenType.BIGINT,
        }

    class Parser(ExpressionGrammar):  # noqa: D106
        FUNCTIONS: ClassVar[dict[str, Callable[..., exp.Expr | None]]] = {}
        FUNCTION_PARSERS: ClassVar[dict[str, Callable[..., exp.Expr | None]]] = {
            **{name: parser.Parser.FUNCTION_PARSERS[name] for name in ("CAST", "EXTRACT")},
            **ExpressionGrammar.KEYWORD_FUNCTIONS,
            "SUBSTRING": _parse_substring,
        }
        NO_PAREN_FUNCTIONS: ClassVar[dict[TokenType, type[exp.Func]]] = {}
        TERM: ClassVar = {
            token: node_type for token, node_type in parser.Parser.TERM.items() if token is not TokenType.MOD
        }
        FACTOR: ClassVar = {**parser.Parser.FACTOR, TokenType.MOD: exp.Mod}
        # ISNULL(x) must parse as a call, so that it is reported as an unknown function.
        FUNC_TOKENS: ClassVar[set[TokenType]] = {*parser.Parser.FUNC_TOKENS, TokenType.ISNULL}
        ID_VAR_TOKENS: ClassVar[set[TokenType]] = {*parser.Parser.ID_VAR_TOKENS, TokenType.NOTNULL}
        TABLE_ALIAS_TOKENS: ClassVar[set[TokenType]] = {*parser.Parser.TABLE_ALIAS_TOKENS, TokenType.NOTNULL} - {
            TokenType.LIMIT
        }
        # sqlglot would read `range < 5` as the start of a parameterized type.
        NESTED_TYPE_TOKENS: ClassVar[set[TokenType]] = set()
        IS_PREDICATE_PRECEDENCE = parser.IsPredicatePrecedence.EQUALITY  # `a = b IS NULL` is `(a = b) IS NULL`.
        _backtracks = 0

        def _parse_update(self) -> exp.Update:
            """Parse UPDATE with each clause once and in order. sqlglot would keep only the last of two WHEREs."""
            update = exp.Update(
                this=self._parse_table(joins=True, alias_tokens=self.UPDATE_ALIAS_TOKENS),
                expressions=self._parse_csv(self._parse_equality) if self._match(TokenType.SET) else [],
                from_=self._parse_from(joins=True),
                where=self._parse_where(),
                order=self._parse_order(),
                limit=self._parse_limit(),
                returning=self._parse_returning(),
            )
            return self.expression(update)

        def _parse_is(self, this: exp.Expr | None) -> exp.Expr | None:
            """Parse what follows IS. sqlglot would also accept `a NOT IS NULL`."""
            if self._tokens[self._index - 2].token_type is TokenType.NOT:
                self.raise_error("NOT must follow IS, not precede it", self._prev)
            if (condition := super()._parse_is(this)) is None:
                self.raise_error("incomplete IS condition")
            return condition

        def _values_to_select(self, values: exp.Values) -> Any:
            """Keep VALUES as it is. sqlglot would wrap it in a SELECT."""
            return values

        def _parse_as_command(self, start: Token, include_trailing_comments: bool = False) -> NoReturn:
            """Raise a syntax error where sqlglot would log a warning and accept the statement as opaque text."""
            near = self._curr or start
            raise SqlError("42601", f"unexpected {near.text[:40]!r}", near.start)

        def _retreat(self, index: int) -> None:
            """Backtrack, within a limit. Some invalid input, such as `(a, NOT)`, makes sqlglot loop forever."""
            self._backtracks += 1
            if self._backtracks > BACKTRACKS_PER_TOKEN_MAX * len(self._tokens):
                near = self._curr or self._tokens[-1]
                raise SqlError("42601", f"invalid syntax near {near.text[:40]!r}", near.start)
            super()._retreat(index)


class _DeepParser(Argosy.Parser):
    """A parser that goes on in a new thread every few levels, each of which takes sqlglot about 25 stack frames.

    Raising the recursion limit instead would affect the whole program.
    """

    _level = 0

    def _parse_unary(self) -> exp.Expr | None:
        self._level += 1
        try:
            if self._level > 2 * DEPTH_MAX:
                raise RecursionError
            if self._level % LEVELS_PER_THREAD:
                return super()._parse_unary()
            return Threads("argosy-parser", 1, "parse a statement of this depth").call(super()._parse_unary)
        finally:
            self._level -= 1


LEVELS_PER_THREAD = 10
_dialect = Argosy()
_QUOTED_TOKENS = (TokenType.STRING, TokenType.IDENTIFIER)
_END = Token(TokenType.SEMICOLON, "")
_TERMINATED_PREFIX = re.compile(r"""(?:'[^']*'|"[^"]*"|--[^\r\n]*|/\*.*?\*/|(?!/\*)[^'"])*""", re.DOTALL)
_NEEDS_OPERAND = {TokenType.COMMA, TokenType.GROUP_BY, TokenType.ON, TokenType.USING}
_ENDS_OPERAND = {
    *(TokenType.COMMA, TokenType.R_PAREN, TokenType.SEMICOLON, TokenType.JOIN, TokenType.INNER, TokenType.CROSS),
    *(TokenType.FROM, TokenType.WHERE, TokenType.GROUP_BY, TokenType.HAVING, TokenType.ORDER_BY),
}
STORED_CODE = ("TRIGGER", "FUNCTION", "PROCEDURE", "AGGREGATE", "RULE")
_STATEMENT_KEYWORDS = ("SELECT", "INSERT", "UPDATE", "DELETE", *SCHEMA_KEYWORDS, "WITH", "VALUES", "REPLACE", "(")
# The parsers that read tokens directly, by the first word of a statement. Each returns None for another's statement.
_TOKEN_PARSERS: dict[str, tuple[Callable[[TokenReader], Statement | None], ...]] = {
    **dict.fromkeys(CONTROL_KEYWORDS, (parse_control,)),
    "CREATE": (parse_create_table, parse_sequence_statement),
    "ALTER": (parse_sequence_statement,),
    "DROP": (parse_sequence_statement,),
}


def parse(text: str) -> ast.ParsedStatement:
    """Parse a text that contains one statement. Raises SqlError with the position in the text."""
    try:
        tokens = tokenize(text)
        while tokens and tokens[-1].token_type is TokenType.SEMICOLON:
            tokens.pop()
        _refuse_stored_code(tokens)
        for token, following in pairwise([*tokens, _END]):
            if token.token_type is TokenType.SEMICOLON:
                raise SqlError("42601", "only one statement can be executed at a time", following.start)
            # sqlglot would silently ignore the missing operand.
            is_value = following is _END and tokens[0].text.upper() in ("SET", "PRAGMA")  # as in `foreign_keys = ON`
            if token.token_type in _NEEDS_OPERAND and following.token_type in _ENDS_OPERAND and not is_value:
                raise SqlError("42601", f"expected an expression or a name after {token.text.upper()!r}", token.start)
        query_parser = QueryParser()
        return ast.ParsedStatement(
            _parse_statement(text, tokens, query_parser), tuple(query_parser.expressions.parameters)
        )
    except SqlError as error:
        raise error.with_text(text) from None
    except RecursionError:
        raise SqlError("54001", "statement is nested too deeply") from None


def _refuse_stored_code(tokens: list[Token]) -> None:
    """Raise 0A000 for a trigger or a function, whose body would otherwise be reported as further statements."""
    words = [word for word in map(_syntax_text, tokens[:4]) if word not in ("OR", "REPLACE", "TEMP", "TEMPORARY")]
    if words[:1] == ["CREATE"] and words[1:2] and words[1] in STORED_CODE:
        hint = "create functions and triggers on a PostgreSQL connection, or skip them in a script with --keep-going"
        raise SqlError("0A000", f"CREATE {words[1]} is not supported", tokens[1].start, hint)


def strip_comments(text: str) -> str:
    """Return the tokens of `text`, with a space for whatever separates two of them. Raises SqlError."""
    parts, end = [], 0
    for token in tokenize(text):
        parts.append(" " * (token.start > end) + text[token.start : token.end + 1])
        end = token.end + 1
    return "".join(parts)


def token_reader(text: str) -> TokenReader:
    """Return a reader of the tokens of a statement. Raises SqlError."""
    return TokenReader(text, tokenize(text), _parse_prefix)


def _syntax_text(token: Token) -> str:
    """Return the token's upper-case text, or nothing if it is quoted: the string `'('` is not a bracket."""
    return "" if token.token_type in _QUOTED_TOKENS else token.text.upper()


def tokenize(text: str) -> list[Token]:
    """Return the tokens of a text that is within the limits of `check_tokens`. Raises SqlError."""
    check_text(text)
    try:
        tokens: list[Token] = quoting.tokenize(text, _dialect.tokenize)
    except TokenError as error:
        cause = error.__cause__
        if cause is not None and not isinstance(cause, (TokenError, LookupError, ValueError, RecursionError)):
            raise cause from None  # sqlglot also wraps the exception of a signal handler.
        terminated = _TERMINATED_PREFIX.match(text)
        raise unterminated(terminated.end() if terminated else 0) from None
    words = ((_syntax_text(token), token.token_type in parser.Parser.TYPE_TOKENS, token.start) for token in tokens)
    check_tokens(words)
    for token in tokens:
        followed_by_letter = token.token_type is TokenType.NUMBER and text[token.end + 1 : token.end + 2].isidentifier()
        if followed_by_letter or (token.token_type is TokenType.HEX_STRING and text[token.start] == "0"):
            raise SqlError(
                "42601",
                "invalid characters in a number",
                token.start,
                "write 1000 instead of 1_000 and 16 instead of 0x10, or x'10' for a BLOB",
            )
    return tokens


def _parse_statement(text: str, tokens: list[Token], query_parser: QueryParser) -> Statement:
    if not tokens:
        raise SqlError("42601", "statement is empty")
    words = tuple(token.text.upper() for token in tokens)
    for parse_tokens in _TOKEN_PARSERS.get(words[0], ()):
        if statement := parse_tokens(TokenReader(text, tokens, _parse_prefix)):
            return statement
    if words[0] in SCHEMA_KEYWORDS:
        return parse_schema_change(TokenReader(text, tokens, _parse_prefix), partial(_convert_statement, query_parser))
    tokens, overriding = standard_insert(tokens, words)
    if words[0] == "EXPLAIN":
        analyze = words[1:2] == ("ANALYZE",)
        rest = tokens[1 + analyze :]
        if rest and rest[0].text.upper() in ("ANALYZE", "VERBOSE", "EXPLAIN", "("):
            raise SqlError("0A000", f"EXPLAIN {rest[0].text.upper()} is not supported", rest[0].start)
        return ast.Explain(_parse_statement(text, rest, query_parser), analyze)
    if words[0] == "INSERT" and words[3:5] == ("AS", "("):  # sqlglot would ignore the AS.
        raise SqlError("42601", "expected an alias after AS", tokens[3].start)
    if words[0] == "SHOW":
        return parse_show(TokenReader(text, tokens, _parse_prefix))
    if words[0] not in _STATEMENT_KEYWORDS:
        raise _unknown_statement(words[0], tokens[0].start)
    with _parse_errors(text):
        (parsed,) = _at_any_depth(lambda sql_parser: sql_parser.parse(tokens, text))
    if parsed is None:
        raise SqlError("42601", "statement could not be parsed")
    if overriding:
        parsed.meta["overriding"] = overriding
    nodes = list(parsed.walk())
    try:
        return _convert_statement(query_parser, parsed)
    finally:
        for node in nodes:
            node.parent = None  # The cycles would keep the literals until a collection.


def _unknown_statement(word: str, location: int) -> SqlError:
    suggestions = get_close_matches(word, _STATEMENT_KEYWORDS, 1, SUGGESTION_CUTOFF)
    if suggestions:
        return SqlError("42601", f"no statement begins with {word[:40]}", location, f"did you mean {suggestions[0]}?")
    hint = UNSUPPORTED_HINTS.get(word, "")
    return SqlError("0A000", f"{word[:40]} is not supported", location, hint)


def _parse_prefix(rule: str, tokens: list[Token], text: str) -> tuple[exp.Expr | None, int]:
    """Run one rule of sqlglot's parser on the start of `tokens`. Returns its tree and the number of tokens used."""
    used = 0

    def parse_rule(sql_parser: parser.Parser) -> exp.Expr | None:
        nonlocal used
        parsed: exp.Expr | None = getattr(sql_parser, f"_parse_{rule}")()
        used = sql_parser._index
        sql_parser._advance(len(tokens) - used)
        return parsed

    with _parse_errors(text):
        trees = _at_any_depth(lambda sql_parser: sql_parser._parse(parse_rule, tokens, text))
    return next(iter(trees), None), used


def _at_any_depth(run: Callable[[parser.Parser], list[exp.Expr | None]]) -> list[exp.Expr | None]:
    """Run the ordinary parser, and the slower one if that runs out of stack. Raises RecursionError if both do."""
    for new_parser in (_dialect.parser, lambda: _DeepParser(dialect=_dialect)):
        try:
            return run(new_parser())
        except (ParseError, RecursionError) as error:
            if RecursionError not in (type(error), type(error.__context__)):
                raise
    raise RecursionError


@contextmanager
def _parse_errors(text: str) -> Iterator[None]:
    """Convert the exceptions of sqlglot's parser to SqlError."""
    try:
        yield
    except ParseError as error:
        # sqlglot keeps the error in a frame of its traceback.
        raise _syntax_error(error.with_traceback(None), text) from None
    except RecursionError:
        raise SqlError("54001", "statement is nested too deeply") from None
    except (AttributeError, LookupError, TypeError, ValueError) as error:  # sqlglot raises these on some invalid input.
        raise SqlError("42601", "statement could not be parsed") from error


def _syntax_error(error: ParseError, text: str) -> SqlError:
    details = error.errors[0] if error.errors else {}
    description = str(details.get("description") or error).split(" for <class")[0].split(" but got ")[0].rstrip(".")
    line, column = int(details.get("line") or 1), int(details.get("col") or 1)
    start = max((each.end() for each in islice(LINE_BREAK.finditer(text), line - 1)), default=0)
    if description.startswith("Required keyword"):
        description = "incomplete clause or expression"
    word = str(details.get("highlight") or "")
    offset = max(0, start + column - max(1, len(word)))  # sqlglot reports the column of the token's last character.
    hint = "write parameters as ? or :name" if "%s" in text else ""
    return SqlError("42601", f"{description} near {word[:40]!r}", offset, hint)


def _convert_statement(query_parser: QueryParser, parsed: exp.Expr) -> ast.Query | ast.Write:
    if isinstance(parsed, (exp.Query, exp.Values)):
        return query_parser.parse(parsed)
    with query_parser.cte_scope(parsed):
        parsed.set("with_", None)
        return _convert_non_query(query_parser, parsed)


def _convert_non_query(query_parser: QueryParser, parsed: exp.Expr) -> ast.Write:
    """Convert an INSERT, UPDATE or DELETE statement."""
    match parsed:
        case exp.Insert():
            return parse_insert(query_parser, parsed)
        case exp.Update():
            return parse_update(query_parser, parsed)
        case exp.Delete():
            return parse_delete(query_parser, parsed)
    raise unsupported(parsed, node_name(parsed))
