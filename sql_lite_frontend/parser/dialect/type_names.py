"""Reading of type names. sqlglot knows only some of them, and merges names that have different meanings."""

from sqlglot import exp
from sqlglot.parser import Parser
from sqlglot.tokenizer_core import Token, TokenType

from argosy.sql.base.datatypes.registry import REFUSED_TYPE_NAMES, TYPE_NAMES

_NAMES = frozenset((*TYPE_NAMES, *REFUSED_TYPE_NAMES))
_PREFIXES = frozenset(" ".join(name.split()[: count + 1]) for name in _NAMES for count in range(name.count(" ") + 1))


def read_type(parser: Parser, in_expression: bool) -> exp.DataType | None:
    """Read a type if one is next, and return a node whose `meta` has its upper-case `name` and its `sizes`.

    In an expression, a word such as `date` is a type only if a literal follows it. Otherwise it is a name.
    """
    start, first = parser._index, parser._curr
    is_keyword = first.token_type in parser.TYPE_TOKENS
    is_word = first.token_type is TokenType.VAR and first.text.upper() not in parser.CONSTRAINT_PARSERS
    if not is_keyword and (
        in_expression or not (is_word or first.token_type is TokenType.IDENTIFIER or first.text.upper() in _PREFIXES)
    ):
        return None
    name, sizes, end = _longest_name(parser._tokens, start)
    while [each.token_type for each in parser._tokens[end : end + 2]] == [TokenType.L_BRACKET, TokenType.R_BRACKET]:
        name, end = name + "[]", end + 2
    following = parser._tokens[end].token_type if end < len(parser._tokens) else None
    if in_expression and following not in (TokenType.STRING, TokenType.NUMBER):
        return None
    parser._advance(end - start)
    data_type = exp.DataType(this=exp.DType.__members__.get(first.token_type.name, exp.DType.USERDEFINED))
    data_type.meta.update(name=name, sizes=sizes)
    return data_type


def _longest_name(tokens: list[Token], start: int) -> tuple[str, list[str], int]:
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
        if token.token_type in (TokenType.STRING, TokenType.IDENTIFIER) or name not in _PREFIXES:
            break
        best = (name, sizes, index) if name in _NAMES else best
    return best
