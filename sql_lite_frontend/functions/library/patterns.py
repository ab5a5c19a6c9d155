"""GLOB, SIMILAR TO and regular expressions.

Regular expressions are translated to those of Python's `re`, whose running time can grow exponentially. They may
therefore run in the client that wrote them, but never in a node.
"""

import re
import warnings
from collections.abc import Callable, Sequence
from functools import lru_cache, wraps

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import is_in_re
from argosy.sql.base.rows import Value
from argosy.sql.base.values import PATTERN_CACHE_SIZE
from argosy.sql.functions.registry import in_argosy
lazy from argosy.sql.functions.limits import check_length

_POSIX_CLASSES = {
    "alnum": "a-zA-Z0-9",
    "alpha": "a-zA-Z",
    "blank": r" \t",
    "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9",
    "graph": "!-~",
    "lower": "a-z",
    "print": " -~",
    "punct": r"!-/:-@\[-`{-~",
    "space": r"\s",
    "upper": "A-Z",
    "word": r"\w",
    "xdigit": "0-9a-fA-F",
}
_WORD_BOUNDARIES = {r"\y": r"\b", r"\Y": r"\B", r"\m": r"\b(?=\w)", r"\M": r"\b(?<=\w)"}
_BRACKETS = r"\[\^?\]?(?>\[:\w+:\]|\\.|[^\]\\])*+\]"
_REGEX_TOKEN = re.compile(rf"\\.|{_BRACKETS}|\$", re.DOTALL)
_SIMILAR_TOKEN = re.compile(rf"\\.|{_BRACKETS}|[%_.^$]", re.DOTALL)
_GLOB_TOKEN = re.compile(r"\[(\^?+)(.[^\]]*+)\]|.", re.DOTALL)
_FLAGS = {"i": re.IGNORECASE, "c": 0, "g": 0, "x": re.VERBOSE, "n": re.MULTILINE, "m": re.MULTILINE, "s": 0}


def _invalid(pattern: str, reason: object) -> SqlError:
    return SqlError("2201B", f"{pattern[:40]!r} is not a valid pattern: {str(reason)[:100]}")


@lru_cache(PATTERN_CACHE_SIZE)
def compile_regex(pattern: str, letters: str = "") -> re.Pattern[str]:
    """Compile a POSIX regular expression. Without the flag n, a line break is an ordinary character."""
    if unknown := set(letters) - set(_FLAGS):
        raise SqlError("22023", f"unknown flag {min(unknown)!r}", hint="use one of: " + ", ".join(_FLAGS))
    flags = sum({_FLAGS[each] for each in letters})
    multiline = flags & re.MULTILINE

    def translate(token: re.Match[str]) -> str:
        if token[0] == "$":
            return "$" if multiline else r"\Z"
        if token[0][0] == "[":
            return re.sub(r"(?<=.)\[:(\w+):\]", lambda name: _POSIX_CLASSES[name[1]], token[0])
        return _WORD_BOUNDARIES.get(token[0], token[0])

    try:
        with warnings.catch_warnings(action="ignore", category=FutureWarning):  # It concerns sets such as [[].
            return re.compile(_REGEX_TOKEN.sub(translate, pattern), flags if multiline else flags | re.DOTALL)
    except (re.error, KeyError, OverflowError, RecursionError) as error:
        raise _invalid(pattern, error) from None


@lru_cache(PATTERN_CACHE_SIZE)
def _compile_glob(pattern: str) -> re.Pattern[str]:
    """Compile a GLOB pattern. As for LIKE, atomic groups rule out exponential backtracking."""
    pieces = [""]
    for token in _GLOB_TOKEN.finditer(pattern):
        if token[0] == "*":
            pieces.append("")
        elif token[2]:
            pieces[-1] += f"[{token[1]}" + re.escape(token[2]).replace(r"\-", "-") + "]"
        elif token[0] == "[":  # An unclosed bracket matches nothing, and each further one would be read to the end.
            return re.compile("(?!)")
        else:
            pieces[-1] += "." if token[0] == "?" else re.escape(token[0])
    first, *between = pieces
    last = ".*" + between.pop() if between else ""
    try:
        return re.compile(first + "".join(f"(?>.*?{piece})" for piece in between if piece) + last, re.DOTALL)
    except re.error as error:
        raise _invalid(pattern, error) from None


class SlowMatch(Exception):
    """The interruption of a match by a gateway's timer. `repeat` takes the name and the arguments of the function."""

    def __init__(self, repeat: Callable[[str, Sequence[Value]], Value]) -> None:
        self.repeat = repeat


def _time_limited(function: Callable[..., Value]) -> Callable[..., Value]:
    """Let a gateway, which reaches these functions through stored expressions, take over a slow call."""

    @wraps(function)
    def call(*arguments: Value) -> Value:
        try:
            try:  # The timer can also interrupt the `finally`.
                is_in_re.set(True)
                return function(*arguments)
            finally:
                is_in_re.set(False)
        except SlowMatch as slow:
            return slow.repeat(function.__name__, arguments)

    return call


def _glob(text: str, pattern: str) -> bool:
    return _compile_glob(pattern).fullmatch(text) is not None


def _glob_pattern_first(pattern: str, text: str) -> bool:
    return _glob(text, pattern)


def _similar(text: str, pattern: str) -> bool:
    special = {"%": ".*", "_": ".", ".": r"\.", "^": r"\^", "$": r"\$"}
    regex = _SIMILAR_TOKEN.sub(lambda token: special.get(token[0], token[0]), pattern)
    return compile_regex(regex).fullmatch(text) is not None


def _matches(text: str, pattern: str, flags: str = "") -> bool:
    return compile_regex(pattern, flags).search(text) is not None


def _substring(text: str, pattern: str, group: int = 1) -> str | None:
    """Return a group of the first match, or the whole match if the pattern has no group."""
    match = compile_regex(pattern).search(text)
    return None if match is None else match[min(group, match.re.groups)]


def _whole_match(text: str, pattern: str) -> str | None:
    return _substring(text, pattern, group=0)


def _replace(text: str, pattern: str, replacement: str, flags: str = "") -> str:
    length = len(text)

    def expand(match: re.Match[str]) -> str:
        def reference(escape: re.Match[str]) -> str:
            nonlocal length
            number = 0 if escape[1] in "&\\" else int(escape[1])
            part = "\\" if escape[1] == "\\" else (match[number] or "") if number <= match.re.groups else ""
            length += len(part)
            check_length(length)
            return part

        nonlocal length
        length += len(replacement) - len(match[0])
        check_length(length)
        return re.sub(r"\\([1-9&\\])", reference, replacement)

    return compile_regex(pattern, flags).sub(expand, text, count=0 if "g" in flags else 1)


def _count(text: str, pattern: str) -> int:
    return sum(1 for _ in compile_regex(pattern).finditer(text))


FUNCTIONS = (
    in_argosy("glob", "text text", "bool", _time_limited(_glob_pattern_first)),
    in_argosy("glob_match", "text text", "bool", _time_limited(_glob), internal=True),
    in_argosy("similar_to", "text text", "bool", _time_limited(_similar), internal=True),
    in_argosy("regexp_like", "text text text?", "bool", _time_limited(_matches)),
    in_argosy("regexp_replace", "text text text text?", "text", _time_limited(_replace)),
    in_argosy("regexp_substr", "text text", "text", _time_limited(_whole_match), nullable=True),
    in_argosy("regexp_count", "text text", "int8", _time_limited(_count)),
    in_argosy("substring", "text text", "text", _time_limited(_substring), nullable=True),
)
