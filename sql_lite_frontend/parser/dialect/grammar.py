"""The grammar of operators, type names, interval literals and functions with keywords among their arguments.

Such syntax is parsed to a call of the function that evaluates it, which keeps the conversion to the AST uniform.
"""

from collections.abc import Callable
from typing import Any, ClassVar

from sqlglot import exp, parser
from sqlglot.parser import Parser
from sqlglot.tokenizer_core import Token, TokenType

from argosy.sql.base.datatypes.registry import REFUSED_TYPE_NAMES, TYPE_NAMES
from argosy.sql.base.interval import UNITS

OPERATOR_TOKENS = {"@>": TokenType.AT_GT, "<@": TokenType.LT_AT, "#-": TokenType.HASH_DASH}
# Operators that bind more tightly than `*`. The JSON operators do so, so that `doc ->> 'n' + 1` needs no parentheses.
_TIGHT_OPERATORS = {
    TokenType.ARROW: "->",
    TokenType.DARROW: "->>",
    TokenType.HASH_ARROW: "#>",
    TokenType.DHASH_ARROW: "#>>",
    TokenType.CARET: "power",
    TokenType.COLLATE: "collate",
}
_UNIT_WORDS = {(name + plural).upper(): name for name in UNITS for plural in ("", "s")}
_TRIM_FUNCTIONS = {"BOTH": "trim", "LEADING": "ltrim", "TRAILING": "rtrim"}
_STARTS_COUNT = {
    *(TokenType.NUMBER, TokenType.PLACEHOLDER, TokenType.COLON, TokenType.L_PAREN, TokenType.DASH, TokenType.PLUS),
    *(TokenType.VAR, TokenType.IDENTIFIER, TokenType.CASE, *parser.Parser.TYPE_TOKENS),
}

_ALL_TYPE_NAMES = frozenset((*TYPE_NAMES, *REFUSED_TYPE_NAMES))
_TYPE_PREFIXES = frozenset(
    " ".join(name.split()[: count + 1]) for name in _ALL_TYPE_NAMES for count in range(name.count(" ") + 1)
)


def _call(sql_parser: parser.Parser, name: str, *arguments: exp.Expr | None) -> exp.Anonymous:
    """Return a call that stands for an operator, and may therefore have an internal name."""
    if any(each is None for each in arguments):
        sql_parser.raise_error("incomplete clause or expression")
    call = exp.Anonymous(this=name, expressions=list(arguments))
    call.meta["operator"] = True
    return call


def _infix(name: str, *extra: str) -> Callable[[parser.Parser, exp.Expr], exp.Expr]:
    return lambda sql_parser, left: _call(
        sql_parser, name, left, sql_parser._parse_bitwise(), *map(exp.Literal.string, extra)
    )


def _parse_trim(sql_parser: parser.Parser) -> exp.Expr:
    """Parse `TRIM([BOTH | LEADING | TRAILING] [characters] FROM text)` or `TRIM(text [, characters])`."""
    token = sql_parser._tokens[sql_parser._index - 2]
    is_column = sql_parser._next.token_type in (TokenType.R_PAREN, TokenType.COMMA)
    side = sql_parser._prev.text.upper() if not is_column and sql_parser._match_texts(_TRIM_FUNCTIONS) else "BOTH"
    arguments: list[exp.Expr | None] = []
    if sql_parser._curr.token_type is not TokenType.FROM:
        arguments += sql_parser._parse_function_args()
    if text_is_last := sql_parser._match(TokenType.FROM):
        arguments.append(sql_parser._parse_bitwise())
    if sql_parser._curr.token_type is not TokenType.R_PAREN:
        sql_parser.raise_error("Expecting )")
    call = _call(sql_parser, _TRIM_FUNCTIONS[side], *arguments).update_positions(token)
    call.meta["reversed"] = text_is_last  # The arguments stay in text order until their parameters are numbered.
    return call


class ExpressionGrammar(parser.Parser):
    """The base class of Argosy's parser."""

    KEYWORD_FUNCTIONS: ClassVar = {"TRIM": _parse_trim}
    TYPE_LITERAL_PARSERS: ClassVar = {}
    LAMBDAS: ClassVar = {TokenType.FARROW: parser.Parser.LAMBDAS[TokenType.FARROW]}  # `name => value` only
    COLUMN_OPERATORS: ClassVar = {
        each: parser.Parser.COLUMN_OPERATORS[each] for each in (TokenType.DOT, TokenType.DCOLON)
    }
    BITWISE: ClassVar = {
        TokenType.AMP: exp.BitwiseAnd,
        TokenType.PIPE: exp.BitwiseOr,
        TokenType.HASH: exp.BitwiseXor,
    }
    RANGE_PARSERS: ClassVar = {
        **parser.Parser.RANGE_PARSERS,
        TokenType.GLOB: _infix("glob_match"),
        TokenType.TILDE: _infix("regexp_like"),
        TokenType.RLIKE: _infix("regexp_like"),
        TokenType.IRLIKE: _infix("regexp_like", "i"),
        TokenType.SIMILAR_TO: _infix("similar_to"),
        TokenType.AT_GT: _infix("@>"),
        TokenType.LT_AT: _infix("<@"),
        TokenType.HASH_DASH: _infix("#-"),
        TokenType.PLACEHOLDER: _infix("jsonb_exists"),
    }

    def _parse_factor_operand(self) -> exp.Expr | None:
        this = self._parse_unary()
        while (name := _TIGHT_OPERATORS.get(self._curr.token_type)) is not None and this is not None:
            self._advance()
            if name != "collate":
                this = _call(self, name, this, self._parse_unary())
            else:
                this = self.expression(exp.Collate(this=this, expression=self._parse_id_var()))
        return this

    def _parse_limit(
        self, this: exp.Expr | None = None, top: bool = False, skip_limit_token: bool = False
    ) -> exp.Expr | None:
        # Stored views can have their FETCH clause directly after SELECT, where sqlglot looks only for TOP.
        return super()._parse_limit(this, top and self._curr.token_type != TokenType.FETCH, skip_limit_token)

    def _parse_types(self, check_func: bool = False, *_: object, **__: object) -> exp.Expr | None:
        return _read_type(self, in_expression=check_func)

    def _parse_interval(self, *_: object, **__: object) -> Any:
        """Parse an interval. Unless a string, or a count and a unit, follow it, `interval` is a column name."""
        start, keyword, is_text = self._index, self._curr, self._next.token_type is TokenType.STRING
        if keyword.token_type is not TokenType.INTERVAL or not (is_text or self._next.token_type in _STARTS_COUNT):
            return None
        self._advance()
        value = self._parse_string() if is_text else self._parse_term()
        fields = self._parse_interval_unit()
        if fields and self._match_text_seq("TO"):
            if not (last := self._parse_interval_unit()):
                self.raise_error("expected a unit")
            fields += f" to {last}"
        if not fields and not is_text:
            self._retreat(start)
            return None
        return _call(self, "interval", value, exp.Literal.string(fields or "second")).update_positions(keyword)

    def _parse_interval_unit(self) -> str:
        """Parse a unit, if one is next. The number in `DAY (3)` only reserves digits, so it is skipped."""
        if self._curr.token_type is TokenType.STRING or not self._match_texts(_UNIT_WORDS):
            return ""
        unit = _UNIT_WORDS[self._prev.text.upper()]
        if unit != "second" and self._match_pair(TokenType.L_PAREN, TokenType.NUMBER):
            self._match_r_paren()
        return unit


def _read_type(parser: Parser, in_expression: bool) -> exp.DataType | None:
    """Read a type if one is next, and return a node whose `meta` has its upper-case `name` and its `sizes`.

    sqlglot knows only some type names, and merges names that have different meanings.
    In an expression, a word such as `date` is a type only if a literal follows it. Otherwise it is a name.
    """
    start, first = parser._index, parser._curr
    is_keyword = first.token_type in parser.TYPE_TOKENS
    is_word = first.token_type is TokenType.VAR and first.text.upper() not in parser.CONSTRAINT_PARSERS
    if not is_keyword and (
        in_expression
        or not (is_word or first.token_type is TokenType.IDENTIFIER or first.text.upper() in _TYPE_PREFIXES)
    ):
        return None
    name, sizes, end = _longest_type_name(parser._tokens, start)
    while [each.token_type for each in parser._tokens[end : end + 2]] == [TokenType.L_BRACKET, TokenType.R_BRACKET]:
        name, end = name + "[]", end + 2
    following = parser._tokens[end].token_type if end < len(parser._tokens) else None
    if in_expression and following not in (TokenType.STRING, TokenType.NUMBER):
        return None
    parser._advance(end - start)
    data_type = exp.DataType(this=exp.DType.__members__.get(first.token_type.name, exp.DType.USERDEFINED))
    data_type.meta.update(name=name, sizes=sizes)
    return data_type


def _longest_type_name(tokens: list[Token], start: int) -> tuple[str, list[str], int]:
    """Return the longest type name at `start`, its sizes and its end. Sizes can be inside, as in INT(11) UNSIGNED."""
    name, index, sizes = tokens[start].text.upper(), start + 1, list[str]()
    if index + 1 < len(tokens) and tokens[index].token_type is TokenType.DOT:
        name, index = tokens[index + 1].text.upper(), index + 2
    best = name, sizes, index
    while index < len(tokens):
        token = tokens[index]
        if token.token_type is TokenType.L_PAREN and not sizes and best[2] == index:
            inside = [each.text for each in tokens[index + 1 : index + 5]]
            count = inside.index(")") if ")" in inside else 0
            if count not in (1, 3) or inside[1:count:2] not in ([], [","]):
                break
            sizes, index = inside[:count:2], index + count + 2
            best = name, sizes, index
            continue
        name, index = f"{name} {token.text.upper()}", index + 1
        if token.token_type in (TokenType.STRING, TokenType.IDENTIFIER) or name not in _TYPE_PREFIXES:
            break
        best = (name, sizes, index) if name in _ALL_TYPE_NAMES else best
    return best
