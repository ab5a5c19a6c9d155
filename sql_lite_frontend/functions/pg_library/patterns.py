"""PostgreSQL's regular expressions and SIMILAR TO.

Patterns come from clients that share one process, and backtracking can take exponential time. The `regex` library is
used because, unlike `re`, it can stop a match after a time limit. It also finds the longest match, as POSIX requires.

A search runs in a thread, without the GIL, unless it ends at once. The library checks its time limit only once in 256
steps, and one step can read the whole text. A search in a long text therefore starts in a thread.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, lru_cache, partial
from itertools import islice
from typing import Any

lazy import regex
lazy from regex import Match, Pattern

from argosy.sql.base.cache import TextBudget
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import Threads, compile_pattern, paced, paced_sub
from argosy.sql.base.values import PATTERN_CACHE_SIZE
from argosy.sql.functions.limits import check_length
from argosy.sql.functions.pg_library.greediness import (
    BRACKETS,
    TOKEN,
    ShortestMatcher,
    all_lazy,
    has_lazy,
    looks_ahead,
    prefers_shortest,
)
from argosy.sql.functions.registry import in_postgres

MATCH_SECONDS_MAX = 30.0  # of the process's CPU time, which is all that the library can measure
PATTERN_SIZE_MAX = 100_000  # characters, with each repetition written out
GROUP_DEPTH_MAX = 200
REPEAT_MAX = 255
EMPTY_GROUP_SIZE = 10
LITERAL_CHARS_MAX = 100
_ALWAYS = r"(?!\b\B)"  # a condition that always holds, and that the library does not optimize away

_PREFIX = re.compile(r"\*\*\*=|(?:\*\*\*:)?(?:\(\?([a-z]+)\))?")
_START, _END = r"\m", r"\M"
_REPLACEMENTS = {r"\y": r"\b", r"\Y": r"\B", r"\b": r"\x08", r"\B": r"\\", r"\e": r"\x1b", "{": r"\{"}
_REPLACEMENTS |= {"[[:<:]]": _START, "[[:>:]]": _END}
_KNOWN_ESCAPES = frozenset("abBefnrtuUvxdswDSWAmMyYZ")
_FLAG_LETTERS = "cgimnpqstwx"

INLINE_WORK_MAX = 500_000  # the length of the text times that of the pattern
INLINE_SECONDS = 0.01
BATCH_MATCHES_MAX = 4_096
# A thread cannot be stopped. Attempts get growing shares of the time limit, so that a cancelled search ends soon.
ATTEMPT_SHARES = (1 / 32, 1 / 8, 27 / 32)
THREADS_MAX = 2  # for each of those attempts, so that a quick search does not wait for the slowest ones
_THREADS = tuple(Threads("argosy-match", THREADS_MAX, "search a text of this length") for _ in ATTEMPT_SHARES)
Matches = list["Match[str]"]


def _invalid(reason: object) -> SqlError:
    return SqlError("2201B", f"invalid regular expression: {str(reason)[:100]}")


def _check_token(token: str, repeats_a_repetition: bool) -> None:
    if token == "(?" or repeats_a_repetition:
        raise _invalid("quantifier operand invalid")
    if token[0] == "\\" and token[1:].isalpha() and token[1:].isascii() and token[1] not in _KNOWN_ESCAPES:
        raise _invalid("invalid escape \\ sequence")


def _translate(pattern: str, dot_matches_newline: bool, anchors_lines: bool) -> list[str]:
    parts, sizes, last, repeated = [], [0], 0, False
    for match in paced(TOKEN.finditer(pattern)):
        token, is_repeat = match[0], bool(match[1]) or match[0] in "*+"
        _check_token(token, is_repeat and repeated)
        if token[0] == "(":
            sizes.append(0)
        elif token == ")" and len(sizes) > 1:
            last = sizes.pop() or EMPTY_GROUP_SIZE
        elif match[1]:
            if (count := max(int(match[1]), int(match[2] or 0))) > REPEAT_MAX:
                raise _invalid("invalid repetition count(s)")
            last *= count
        elif token != "+":  # The library writes out `x+` as `xx*`.
            last = len(token)
        sizes[-1] += last * (token[0] != "(")
        if sizes[-1] > PATTERN_SIZE_MAX or len(sizes) > GROUP_DEPTH_MAX + 1:
            raise _invalid("regular expression is too complex")
        if token.startswith("[^") and not dot_matches_newline:
            token = rf"(?:(?!\n){token})"
        parts.append(r"\Z" if token == "$" and not anchors_lines else _REPLACEMENTS.get(token, token))
        repeated = is_repeat
    return parts


def _with_short_literals(tokens: list[str], is_verbose: bool) -> str:
    """Join tokens, and divide each long literal. The library prepares its search in one call of cubic time."""
    parts = []
    divided_at = [0]  # for each open group, because the library merges a group with its neighbors or drops it
    comment_end = ""
    for position, token in paced(enumerate(tokens)):
        if comment_end:
            comment_end = "" if token == comment_end else comment_end
        elif token == "(?#" or (is_verbose and token == "#"):
            comment_end = "\n" if token == "#" else ")"
        elif token == ")":
            del divided_at[max(len(divided_at) - 1, 1) :]
        elif token[0] not in "*+?{|" and not (is_verbose and token.isspace()):
            if position - divided_at[-1] >= LITERAL_CHARS_MAX:
                parts.append(_ALWAYS)
                divided_at[-1] = position
            if token[0] == "(" and token[-1] != ")":
                divided_at.append(divided_at[-1])
        parts.append(token)
    return "".join(parts)


@lru_cache(PATTERN_CACHE_SIZE)
def _compile(pattern: str, letters: str, longest: bool) -> Any:
    _TEXTS.add(pattern)
    if unknown := set(letters) - set(_FLAG_LETTERS):
        raise SqlError("22023", f'invalid regular expression option: "{min(unknown)}"')
    prefix = _PREFIX.match(pattern)
    assert prefix is not None, "the prefix is optional"
    letters, body = letters + ("q" if prefix[0] == "***=" else prefix[1] or ""), pattern[prefix.end() :]
    newline = next((each for each in reversed(letters) if each in "mnpsw"), "s")
    flags = regex.IGNORECASE * (letters.rfind("i") > letters.rfind("c")) | regex.VERBOSE * ("x" in letters)
    flags |= regex.DOTALL * (newline in "sw") | regex.MULTILINE * (newline in "mnw")
    body = re.escape(body) if "q" in letters else body
    sources = [
        _with_short_literals(_translate(each, newline in "sw", newline in "mnw"), "x" in letters)
        for each in (body, all_lazy(body))
    ]
    uncached = partial(regex.compile, cache_pattern=False)
    try:
        if longest and prefers_shortest(body):
            exact, lazy = (compile_pattern(uncached, each, flags) for each in sources)
            return ShortestMatcher(exact, lazy, looks_ahead(body))
        flags |= regex.POSIX * (longest and ("|" in body or has_lazy(body)))
        return compile_pattern(uncached, sources[0], flags)
    except (regex.error, OverflowError, RecursionError) as error:
        raise _invalid(error) from None


_TEXTS: TextBudget = TextBudget(_compile.cache_clear)


@cache
def word_character_count() -> int:
    """Return a number that changes with the library's version of Unicode, which it does not publish."""
    return len(regex.sub(r"\W+", "", "".join(map(chr, range(ord("\U00040000"))))))


def _too_slow() -> SqlError:
    message = f"regular expression took more than {MATCH_SECONDS_MAX:g} seconds for one value"
    return SqlError("54000", message, hint="avoid repetitions inside repetitions, such as (a+)+")


def find_all(text: str, pattern: str, flags: str = "", start: int = 1) -> Iterator[Any]:
    """Yield the matches that begin at the 1-based position `start` or later. Raises 2201B, 22023 or 54000."""
    if start < 1:
        raise SqlError("22023", f'invalid value for parameter "start": {start}')
    compiled = _compile(pattern, flags, True)
    try:
        if start > len(text) + 1:
            return
        is_long = len(text) * len(pattern) > INLINE_WORK_MAX
        yield from _find_in_batches(compiled, text, start - 1, MATCH_SECONDS_MAX, in_threads=is_long)
    except TimeoutError, MemoryError:
        raise _too_slow() from None


def _find_in_batches(
    compiled: "Pattern[str] | ShortestMatcher", text: str, position: int, timeout: float, in_threads: bool
) -> Iterator["Match[str]"]:
    """Yield the matches from `position` on. Raises `TimeoutError` if a batch of them takes more than `timeout`.

    The library counts the CPU time of the whole process, so no search may stay open while the caller has a match.
    """

    def search(start: int, count: int, seconds: float) -> Matches:
        return list(islice(compiled.finditer(text, start, timeout=seconds), count))

    count = 1
    repeated = 0  # A search that starts at an empty match finds it again.
    while True:
        batch = partial(search, position, repeated + count)
        matches = _attempt_search(batch, timeout, in_threads)[repeated:]
        yield from paced(matches)
        if len(matches) < count:
            return
        position = matches[-1].end()
        repeated = int(matches[-1].start() == position)
        count = min(8 * count, BATCH_MATCHES_MAX)


def _attempt_search(search: Callable[[float], Matches], timeout: float, in_threads: bool) -> Matches:
    if not in_threads:
        with suppress(TimeoutError):
            return search(INLINE_SECONDS)
    for share, threads in zip(ATTEMPT_SHARES, _THREADS, strict=True):
        with suppress(TimeoutError):
            return threads.call(partial(search, share * timeout))
    raise TimeoutError


def _matches(text: str, pattern: str, flags: str = "") -> bool:
    compiled = _compile(pattern, _single(flags), False)
    try:
        if len(text) * len(pattern) <= INLINE_WORK_MAX:
            return compiled.search(text, timeout=INLINE_SECONDS) is not None
    except TimeoutError, MemoryError:
        pass
    try:
        return any(_find_in_batches(compiled, text, 0, MATCH_SECONDS_MAX, in_threads=True))
    except TimeoutError, MemoryError:
        raise _too_slow() from None


def _single(flags: str) -> str:
    if "g" in flags:
        raise SqlError("22023", 'this function does not support the "global" option')
    return flags


def _span(text: str, pattern: str, start: int, number: int, flags: str, group: int) -> tuple[int, int] | None:
    """Return the extent of a group in the match with this 1-based number."""
    if number < 1 or group < 0:
        raise SqlError("22023", "the number of a match starts at 1, and that of a subexpression at 0")
    match = next(islice(find_all(text, pattern, _single(flags), start), number - 1, None), None)
    if match is None or group > max(match.re.groups, 1):
        return None
    span: tuple[int, int] = match.span(min(group, match.re.groups))
    return span if span[0] >= 0 else None


def _substr(text: str, pattern: str, start: int = 1, number: int = 1, flags: str = "", group: int = 0) -> str | None:
    span = _span(text, pattern, start, number, flags, group)
    return None if span is None else text[span[0] : span[1]]


def _instr(
    text: str, pattern: str, start: int = 1, number: int = 1, end: int = 0, flags: str = "", group: int = 0
) -> int:
    if end not in (0, 1):
        raise SqlError("22023", f'invalid value for parameter "endoption": {end}')
    span = _span(text, pattern, start, number, flags, group)
    return 0 if span is None else span[end] + 1


def _count(text: str, pattern: str, start: int = 1, flags: str = "") -> int:
    return sum(1 for _ in find_all(text, pattern, _single(flags), start))


def _replace(text: str, pattern: str, replacement: str, start: int, number: int = 1, flags: str = "") -> str:
    """Replace the match with this 1-based number, or all matches if it is 0."""
    if number < 0:
        raise SqlError("22023", f'invalid value for parameter "n": {number}')
    template, parts, position, length = re.split(r"\\([1-9&\\])", replacement), [], 0, 0
    for match in islice(find_all(text, pattern, flags, start), max(number - 1, 0), number or None):
        parts.append(text[position : match.start()])
        position = match.end()
        for index, piece in paced(enumerate(template)):
            if index % 2 and piece != "\\":
                group = 0 if piece == "&" else int(piece)
                piece = (match[group] or "") if group <= match.re.groups else ""
            length += len(piece) or 1
            check_length(length)
            parts.append(piece)
    return "".join(parts) + text[position:]


def _similar_to_escape(pattern: str, escape: str = "\\") -> str:
    """Convert the pattern of SIMILAR TO to a regular expression. Escaped double quotes enclose its only group."""
    if len(escape) > 1:
        raise SqlError("22025", "invalid escape string", hint="the escape string must be empty or one character")
    separators = iter(("){1,1}?(", "){1,1}(?:"))
    special = {"%": ".*", "_": ".", "(": "(?:", "\\": r"\\", ".": r"\.", "^": r"\^", "$": r"\$"}

    def convert(token: re.Match[str]) -> str:
        if not escape or token[0][0] != escape:
            return special.get(token[0], token[0])
        if token[0][1:] != '"':
            return "\\" + token[0][1:] if token[0][1:] else ""
        if (separator := next(separators, None)) is None:
            raise SqlError("2201B", "a SQL regular expression may not contain more than two escaped double quotes")
        return separator

    escaped = f"{re.escape(escape)}.?|" if escape else ""
    return "^(?:" + paced_sub(re.compile(f"{escaped}{BRACKETS}|.", re.DOTALL), convert, pattern) + ")$"


def _similar_substring(text: str, pattern: str, escape: str) -> str | None:
    head, separator, rest = _similar_to_escape(pattern, escape).partition("){1,1}?(")
    return _substr(text, (all_lazy(head) if separator else head) + separator + rest, group=1)


FUNCTIONS = (
    in_postgres("~", "text text", "bool", _matches),
    in_postgres("~*", "text text", "bool", partial(_matches, flags="i")),
    in_postgres("!~", "text text", "bool", lambda text, pattern: not _matches(text, pattern)),
    in_postgres("!~*", "text text", "bool", lambda text, pattern: not _matches(text, pattern, "i")),
    in_postgres("regexp_like", "text text text?", "bool", _matches),
    in_postgres("regexp_count", "text text int4? text?", "int4", _count),
    in_postgres("regexp_instr", "text text int4? int4? int4? text? int4?", "int4", _instr),
    in_postgres("regexp_substr", "text text int4? int4? text? int4?", "text", _substr, nullable=True),
    in_postgres("regexp_replace", "text text text int4 int4? text?", "text", _replace),
    in_postgres(
        "regexp_replace",
        "text text text text?",
        "text",
        lambda text, pattern, new, flags="": _replace(text, pattern, new, 1, int("g" not in flags), flags),
    ),
    in_postgres("substring", "text text", "text", partial(_substr, group=1), nullable=True),
    in_postgres("substring", "text text text", "text", _similar_substring, nullable=True),
    in_postgres("similar_to_escape", "text text?", "text", _similar_to_escape),
)
