"""The parser of JSON paths, which builds a function from the operations in items.py."""

import re
from collections.abc import Callable
from functools import lru_cache, partial
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import load
from argosy.sql.base.rows import Value
from argosy.sql.base.values import PATTERN_CACHE_SIZE
from argosy.sql.functions.json_path import items
from argosy.sql.functions.json_path.items import Accessor, Condition, Expression, Mode
from argosy.sql.functions.pg_library.patterns import find_all

TOKENS_MAX = 400  # The parser and the evaluation recurse for each operator and accessor.
NESTING_MAX = 32

_STRING = r'"(?:[^"\\]|\\.)*"'
_NUMBER = r"(?:(?:0|[1-9][0-9]*)(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]+)?"
_WORD = r"""[^][?%$.{}()|&!=<>@#,*:+/\\"\s-]+"""
_TOKEN = re.compile(rf"\$?{_STRING}|{_NUMBER}(?!\w)|\$?{_WORD}|&&|\|\||[=!<>]=|<>|\*\*|\S", re.DOTALL)
_LITERALS = {"true": True, "false": False, "null": None}
_REGEX_FLAGS = {"": "p", "s": "s", "m": "n", "ms": "w"}  # the treatment of newlines, as flags of `regexp_like`


class Path(NamedTuple):
    """A compiled path."""

    mode: Mode
    evaluate: Expression
    has_arithmetic: bool


class _Test(NamedTuple):
    """A condition, as opposed to an `Expression`."""

    condition: Condition


_Term = Expression | _Test


@lru_cache(PATTERN_CACHE_SIZE)
def compile_path(text: str) -> Path:
    """Compile a path. Raises 22P02, 42601, 0A000 or 54000."""
    tokens = [each[0] for each, _ in zip(_TOKEN.finditer(text), range(TOKENS_MAX + 1), strict=False)]
    if not tokens:
        raise SqlError("22P02", f'invalid input syntax for type jsonpath: "{text[:40]}"')
    if len(tokens) > TOKENS_MAX:
        raise SqlError("54000", f"a JSON path can have at most {TOKENS_MAX} tokens")
    return _Parser(tokens).path()


def _constant(value: Value) -> Expression:
    return lambda _: (value,)


def _as_items(term: _Term) -> Expression:
    return (lambda scope: (term.condition(scope),)) if isinstance(term, _Test) else term


def _starts_with(text: Value, prefix: Value) -> bool | None:
    return text.startswith(prefix) if isinstance(text, str) and isinstance(prefix, str) else None


def _like_regex(flags: str, text: Value, pattern: str) -> bool | None:
    return any(True for _ in find_all(text, pattern, flags)) if isinstance(text, str) else None


class _Parser:
    """A recursive descent. `_enclosing` holds the brackets that are open, with `?` for that of a filter."""

    def __init__(self, tokens: list[str]) -> None:
        self._tokens = ["", *reversed(tokens)]
        self._enclosing: list[str] = []
        self._has_arithmetic = False
        is_lax = self._take("lax", "strict") != "strict"
        self._mode = Mode(is_lax, is_lax)

    def path(self) -> Path:
        term = self._disjunction()
        if self._tokens[-1]:
            raise self._syntax_error()
        return Path(self._mode, _as_items(term), self._has_arithmetic)

    def _take(self, *wanted: str) -> str:
        return self._tokens.pop().lower() if self._tokens[-1].lower() in wanted else ""

    def _expect(self, wanted: str) -> None:
        if not self._take(wanted):
            raise self._syntax_error()

    def _syntax_error(self) -> SqlError:
        place = f'at or near "{self._tokens[-1][:40]}"' if self._tokens[-1] else "at end"
        return SqlError("42601", f"syntax error {place} of jsonpath input")

    def _inside[T](self, kind: str, parse: Callable[[], T]) -> T:
        if len(self._enclosing) == NESTING_MAX:
            raise SqlError("54000", f"a JSON path can be nested at most {NESTING_MAX} levels deep")
        self._enclosing.append(kind)
        result = parse()
        self._expect("]" if self._enclosing.pop() == "[" else ")")
        return result

    def _condition(self, term: _Term) -> Condition:
        if not isinstance(term, _Test):
            raise self._syntax_error()
        return term.condition

    def _expression(self, term: _Term) -> Expression:
        if isinstance(term, _Test):
            raise self._syntax_error()
        return term

    def _string(self, skipped: int = 0) -> str:
        """Read a quoted string that begins after `skipped` characters of the next token."""
        text = self._tokens[-1][skipped:]
        if len(text) < 2 or text[0] != '"':
            raise self._syntax_error()
        self._tokens.pop()
        return str(load(re.sub(r"(?s)\\x([0-9a-fA-F]{2})|\\(u\{|.)|[\0-\x1f]", _json_escape, text)))

    # -- Conditions --------------------------------------------------------------------------------------------------

    def _disjunction(self) -> _Term:
        return self._connected("||", partial(self._connected, "&&", self._predicate))

    def _connected(self, symbol: str, parse: Callable[[], _Term]) -> _Term:
        term = parse()
        while self._take(symbol):
            term = _Test(partial(items.connect, symbol == "||", self._condition(term), self._condition(parse())))
        return term

    def _predicate(self) -> _Term:
        mode = self._mode
        if self._take("!"):
            inner = self._condition(self._accessed())
            return _Test(lambda scope: None if (outcome := inner(scope)) is None else not outcome)
        left = self._sum()
        test: Callable[[Value, Value], bool | None]
        if self._take("is"):
            self._expect("unknown")
            tested = self._condition(left)
            return _Test(lambda scope: tested(scope) is None)
        if symbol := self._take(*items.COMPARISONS):
            test, other = partial(items.compare, symbol), self._expression(self._sum())
            right: Expression = lambda scope: items.unwrapped(mode, other(scope))  # noqa: E731
        elif self._take("starts"):
            self._expect("with")
            is_variable = len(self._tokens[-1]) > 1 and self._tokens[-1][0] == "$"
            test, right = _starts_with, self._variable() if is_variable else _constant(self._string())
        elif self._take("like_regex"):
            pattern = self._string()
            test, right = partial(_like_regex, self._regex_flags()), _constant(pattern)
            test("", pattern)  # An invalid pattern is an error even if no item is tested.
        else:
            return left
        return _Test(partial(items.test_pairs, mode, test, self._expression(left), right))

    def _regex_flags(self) -> str:
        letters = set(self._string() if self._take("flag") else "")
        if not letters <= set("ismxq"):
            raise SqlError("42601", "invalid input syntax for type jsonpath", hint="the flags are i, s, m and q")
        if "x" in letters and "q" not in letters:
            raise SqlError("0A000", 'the flag "x" of like_regex is not supported')
        return _REGEX_FLAGS["".join(sorted(letters & {"m", "s"}))] + "".join(sorted(letters & {"i", "q"}))

    # -- Values ------------------------------------------------------------------------------------------------------

    def _sum(self) -> _Term:
        return self._calculated(("+", "-"), partial(self._calculated, ("*", "/", "%"), self._signed))

    def _calculated(self, symbols: tuple[str, ...], parse: Callable[[], _Term]) -> _Term:
        term = parse()
        while symbol := self._take(*symbols):
            self._has_arithmetic = True
            term = partial(items.calculate, self._mode, symbol, self._expression(term), self._expression(parse()))
        return term

    def _signed(self) -> _Term:
        if sign := self._take("+", "-"):
            return partial(items.signed, self._mode, sign, self._expression(self._signed()))
        return self._accessed()

    def _accessed(self) -> _Term:
        term, mode = self._primary(), self._mode
        while symbol := self._take(".", "[", "?"):
            term = partial(items.follow, _as_items(term), self._accessor(symbol))
        self._mode = mode
        return term

    def _primary(self) -> _Term:
        token = self._tokens[-1]
        if self._take("("):
            return self._inside("(", self._disjunction)
        if self._take("exists"):
            self._expect("(")
            return _Test(partial(items.exists, self._mode, self._expression(self._inside("(", self._sum))))
        if self._take("$"):
            return lambda scope: (scope.root,)
        if "?" in self._enclosing and self._take("@"):
            return lambda scope: (scope.current,)
        if "[" in self._enclosing and self._take("last"):
            return lambda scope: (scope.last,)
        if token in _LITERALS:
            return _constant(_LITERALS[self._tokens.pop()])
        if re.fullmatch(_NUMBER, token):
            return _constant(load(re.sub(r"^(?=\.)", "0", re.sub(r"\.(?![0-9])", "", self._tokens.pop()))))
        return self._variable() if token.startswith("$") else _constant(self._string())

    def _variable(self) -> Expression:
        return partial(items.variable, self._string(1) if self._tokens[-1][1] == '"' else self._tokens.pop()[1:])

    def _accessor(self, symbol: str) -> Accessor:
        mode = self._mode
        if symbol == "?":
            self._expect("(")
            return partial(items.select, mode, self._condition(self._inside("?", self._disjunction)))
        if symbol == "[":
            return partial(items.elements, mode, self._inside("[", self._subscripts))
        if self._take("*"):
            return partial(items.member, mode, None)
        if self._take("**"):
            if self._take("{"):
                raise SqlError("0A000", "levels after .** in a JSON path are not supported")
            self._mode = mode._replace(is_lenient=True)  # This holds for the rest of the chain.
            return items.descendants
        if not re.fullmatch(_WORD, self._tokens[-1]):
            return partial(items.member, mode, self._string())
        name = self._tokens.pop()
        if not self._take("("):
            return partial(items.member, mode, name)
        if name.lower() not in items.METHODS:
            hint = f"the methods are {', '.join(items.METHODS)}"
            raise SqlError("0A000", f"the jsonpath item method .{name[:40]}() is not supported", hint=hint)
        self._expect(")")
        return partial(items.method, mode, name.lower())

    def _subscripts(self) -> list[tuple[Expression, Expression]] | None:
        if self._take("*"):
            return None
        bounds: list[tuple[Expression, Expression]] = []
        while not bounds or self._take(","):
            first = self._expression(self._sum())
            bounds.append((first, self._expression(self._sum()) if self._take("to") else first))
        return bounds


def _json_escape(match: re.Match[str]) -> str:
    """Return JSON's form of an escape or a control character in a path's string."""
    if match[2] == "u{":
        raise SqlError("0A000", "\\u{…} in a JSON path is not supported", hint="write the character itself")
    if match[2] is not None and match[2] in '"\\bfnrtu':
        return match[0]
    character = chr(int(match[1], 16)) if match[1] else "\v" if match[2] == "v" else match[0][-1]
    return f"\\u{ord(character):04x}" if character.isascii() else character
