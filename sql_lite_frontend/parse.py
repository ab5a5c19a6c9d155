"""From text to statements (sql_lite_frontend/tree.py): sqlglot reads the text, after limits; what we lack is refused.

Owns the dialect and what may stand where in a statement: each node that is taken up names the parts it understands,
and any other part that is there is refused with 0A000, by its name and place. Expressions: sql_lite_frontend/terms.py;
CREATE and DROP: sql_lite_frontend/definitions.py. Does not own names and types of columns
(sql_lite_frontend/binder.py). Read next: sql_lite_frontend/terms.py.
"""

import re
from difflib import get_close_matches
from itertools import pairwise
from typing import Any

from sql_lite_frontend import tree
from sql_lite_frontend.definitions import created, dropped
from sql_lite_frontend.errors import INSTEAD, NEAR, SqlError
from sql_lite_frontend.limits import RETURNS_MAX, check_text, check_tokens
from sql_lite_frontend.selects import Queries
from sql_lite_frontend.terms import Terms, identifier, name_of, only, place, refuse, table_name

try:
    from sqlglot import exp, parser, tokens
    from sqlglot.dialects.dialect import Dialect
    from sqlglot.errors import ParseError, TokenError
    from sqlglot.tokens import Token, TokenType
except ImportError as error:
    raise ImportError("SQL needs sqlglot: pip install 'argosy[sql]'") from error


def _check(reader: Any) -> Any:
    """A CHECK, which keeps its text: the catalog has it by that."""
    first = reader._curr
    made = parser.Parser.CONSTRAINT_PARSERS["CHECK"](reader)
    if made is not None:
        made.meta.update(start=first.start, text=reader.sql[first.start : reader._prev.end + 1])
    return made


def _substring(reader: Any) -> Any:
    """SUBSTRING(x FROM 2 FOR 3) is SUBSTRING(x, 2, 3)."""
    name = reader._tokens[reader._index - 2]
    arguments = reader._parse_function_args()
    for word in (TokenType.FROM, TokenType.FOR):
        if not reader._match(word):
            break
        arguments.append(reader._parse_bitwise() or reader.raise_error("something is missing"))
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
            "SUBSTRING": _substring,
        }
        NO_PAREN_FUNCTIONS: dict[TokenType, Any] = {}  # noqa: RUF012
        CONSTRAINT_PARSERS: dict[str, Any] = {**parser.Parser.CONSTRAINT_PARSERS, "CHECK": _check}  # noqa: RUF012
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
        _returns = 0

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
            self._returns += 1
            if self._returns > RETURNS_MAX * len(self._tokens):
                near = self._curr or self._tokens[-1]
                raise SqlError("42601", f"no way to read this near {near.text[:40]!r}", near.start)
            super()._retreat(index)


_dialect = Argosy()
_COMPARISONS = {**parser.Parser.EQUALITY, **parser.Parser.COMPARISON}
_DISTINCT = {("DISTINCT", "FROM"): exp.NullSafeNEQ, ("NOT", "DISTINCT", "FROM"): exp.NullSafeEQ}
_BRACKETED = {*parser.Parser.TYPE_TOKENS, *parser.Parser.FUNC_TOKENS} - {TokenType.VAR, TokenType.IDENTIFIER}
_END = Token(TokenType.SEMICOLON, "")
_WHOLE = re.compile(r"""(?:'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|(?!/\*)[^'"])*""", re.DOTALL)
_OPEN = {TokenType.COMMA, TokenType.GROUP_BY, TokenType.ON, TokenType.USING}
_CLOSED = {
    *(TokenType.COMMA, TokenType.R_PAREN, TokenType.SEMICOLON, TokenType.JOIN, TokenType.INNER, TokenType.CROSS),
    *(TokenType.FROM, TokenType.WHERE, TokenType.GROUP_BY, TokenType.HAVING, TokenType.ORDER_BY),
}
_PLAIN = {
    ("BEGIN",): "begin",
    ("BEGIN", "TRANSACTION"): "begin",
    ("START", "TRANSACTION"): "begin",
    ("COMMIT",): "commit",
    ("COMMIT", "TRANSACTION"): "commit",
    ("END",): "commit",
    ("ROLLBACK",): "rollback",
    ("ROLLBACK", "TRANSACTION"): "rollback",
}
_BEGINNINGS = ("SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "WITH", "VALUES", "(")
_SHOWN = ("TABLES", "NODES", "RANGES")


def parse(text: str) -> tree.Written:
    """The one statement of a text. Raises SqlError, which knows its place in the text."""
    try:
        tokens = _tokens(text)
        while tokens and tokens[-1].token_type is TokenType.SEMICOLON:
            tokens.pop()
        for token, following in pairwise([*tokens, _END]):
            if token.token_type is TokenType.SEMICOLON:
                raise SqlError("42601", "one statement at a time", following.start)
            if token.token_type in _OPEN and following.token_type in _CLOSED:  # sqlglot takes that for nothing at all
                raise SqlError("42601", f"nothing stands behind {token.text.upper()}", token.start)
        queries = Queries()
        return tree.Written(_statement(text, tokens, queries), tuple(queries.terms.parameters))
    except SqlError as error:
        raise error.locate(text) from None


def _tokens(text: str) -> list[Token]:
    check_text(text)
    try:
        tokens: list[Token] = _dialect.tokenize(text)
    except TokenError:
        whole = _WHOLE.match(text)
        at = whole.end() if whole else 0
        raise SqlError("42601", "a text or a comment is not closed", at, "'' within a text stands for '") from None
    check_tokens((token.text.upper(), token.token_type in _BRACKETED, token.start) for token in tokens)
    for token in tokens:
        named = token.token_type is TokenType.NUMBER and text[token.end + 1 : token.end + 2].isidentifier()
        if named or (token.token_type is TokenType.HEX_STRING and text[token.start] == "0"):
            raise SqlError("42601", "letters in a number", token.start, "1000 for 1_000, 16 for 0x10, x'10' for a BLOB")
    return tokens


def _statement(text: str, tokens: list[Token], queries: Queries) -> Any:
    if not tokens:
        raise SqlError("42601", "there is no statement")
    words = tuple(token.text.upper() for token in tokens)
    if words in _PLAIN:
        return tree.Plain(_PLAIN[words])
    if words[0] == "EXPLAIN":
        analyze = words[1:2] == ("ANALYZE",)
        rest = tokens[1 + analyze :]
        if rest and rest[0].text.upper() in ("ANALYZE", "VERBOSE", "EXPLAIN", "("):
            raise SqlError("0A000", f"EXPLAIN {rest[0].text.upper()} is not supported", rest[0].start)
        return tree.Explain(_statement(text, rest, queries), analyze)
    if words[0] == "SHOW":
        return _show(tokens, words)
    if words[0] not in _BEGINNINGS:
        near = get_close_matches(words[0], _BEGINNINGS, 1, NEAR)
        said = " ".join(words) if words[:1] in _PLAIN else words[0]
        raise SqlError(
            "0A000",
            f"{said[:40]} is not supported",
            tokens[0].start,
            f"{near[0]}?" if near else INSTEAD.get(words[0], ""),
        )
    try:
        (parsed,) = _dialect.parser().parse(tokens, text)
    except ParseError as error:
        raise _wrong_syntax(error, text) from None
    except RecursionError:
        raise SqlError("54001", "this statement is nested too deep") from None
    except (
        AttributeError,
        LookupError,
        TypeError,
        ValueError,
    ) as error:  # of sqlglot, which met what it does not expect
        raise SqlError("42601", "no way to read this") from error
    return _take(queries, parsed)


def _show(tokens: list[Token], words: tuple[str, ...]) -> tree.Show:
    if len(words) == 1 or words[1] not in _SHOWN:
        raise SqlError("0A000", "SHOW shows TABLES, NODES or RANGES", tokens[-1].start)
    what, rest = words[1].lower(), words[2:]
    if not rest:
        return tree.Show(what)
    if what != "ranges" or len(rest) != 3 or rest[:2] != ("FROM", "TABLE"):
        raise SqlError("42601", "SHOW RANGES may have FROM TABLE and a name behind it", tokens[2].start)
    name = tokens[4]
    title = name.text if name.token_type is TokenType.IDENTIFIER else name.text.lower()
    return tree.Show(what, tree.TableName(title, title, name.start))


def _wrong_syntax(error: ParseError, text: str) -> SqlError:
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


def _take(queries: Queries, parsed: Any) -> Any:
    if isinstance(parsed, exp.Query | exp.Values):
        return queries.take(parsed)
    with queries.naming(parsed):
        parsed.set("with_", None)
        return _other(queries, parsed)


def _other(queries: Queries, parsed: Any) -> Any:
    """A statement that is no query."""
    match parsed:
        case exp.Insert():
            return _insert(queries, parsed)
        case exp.Update():
            return _update(queries, parsed)
        case exp.Delete():
            only(parsed, "DELETE", "this", "where", "returning")
            where = queries.terms.optional(parsed.args.get("where"))
            return tree.Delete(table_name(parsed.this), where, _returning(queries, parsed))
        case exp.Create():
            return created(queries.terms, parsed)
        case exp.Drop():
            return dropped(parsed)
    raise refuse(parsed, name_of(parsed))


def _insert(queries: Queries, parsed: Any) -> tree.Insert:
    only(parsed, "INSERT", "this", "expression", "default", "conflict", "returning")
    target = parsed.this
    named = target.expressions if isinstance(target, exp.Schema) else ()
    target = target.this if isinstance(target, exp.Schema) else target
    alias = target.args.get("alias")
    if alias is not None and alias.args.get("columns"):  # t AS u (a, b) are no names for t's columns
        named = alias.args["columns"]
        alias.set("columns", None)
    columns: tuple[tree.Column, ...] | None = _names(named)
    values, query = parsed.expression, None
    rows: tuple[tuple[Any, ...], ...] = ()
    if parsed.args.get("default"):
        if columns:
            raise SqlError("42601", "columns in front of DEFAULT VALUES", columns[0].at)
        columns, rows = None, ((),)
    elif values is None:
        raise refuse(parsed, "INSERT of nothing")
    elif isinstance(values, exp.Values):
        only(values, "VALUES", "expressions")
        rows = queries.rows(values)
    else:
        query = queries.take(values)
    conflict = parsed.args.get("conflict")
    made = None if conflict is None else _conflict(queries.terms, conflict)
    return tree.Insert(table_name(target), columns, rows, query, made, _returning(queries, parsed))


def _names(parsed: Any) -> tuple[tree.Column, ...]:
    return tuple(tree.Column("", identifier(each), place(each)) for each in parsed)


def _conflict(terms: Terms, parsed: Any) -> tree.Conflict:
    target = _names(parsed.args.get("conflict_keys") or ())
    action = parsed.args.get("action")
    if action is None:
        raise SqlError("42601", "ON CONFLICT without DO", place(parsed))
    if action.name == "DO NOTHING":
        only(parsed, "ON CONFLICT DO NOTHING", "action", "conflict_keys")
        return tree.Conflict(target, None, None, place(parsed))
    only(parsed, "ON CONFLICT", "action", "conflict_keys", "expressions", "where")
    changes = _changes(terms, parsed.expressions)
    return tree.Conflict(target, changes, terms.optional(parsed.args.get("where")), place(parsed))


def _changes(terms: Terms, parsed: Any) -> tuple[tuple[tree.Column, Any], ...]:
    """What SET says."""
    changes = []
    for each in parsed:
        if not isinstance(each, exp.EQ) or not isinstance(each.this, exp.Column):
            raise SqlError("42601", "SET takes column = value", place(each))
        changes.append((terms.take(each.this), terms.take(each.expression)))
    if not changes:
        raise SqlError("42601", "SET of nothing")
    return tuple(changes)


def _returning(queries: Queries, parsed: Any) -> tuple[tree.Output, ...]:
    found = parsed.args.get("returning")
    if found is None:
        return ()
    only(found, "RETURNING", "expressions")
    return queries.outputs(found.expressions)


def _update(queries: Queries, parsed: Any) -> tree.Update:
    only(parsed, "UPDATE", "this", "expressions", "where", "returning")
    changes = _changes(queries.terms, parsed.expressions)
    where = queries.terms.optional(parsed.args.get("where"))
    return tree.Update(table_name(parsed.this), changes, where, _returning(queries, parsed))
