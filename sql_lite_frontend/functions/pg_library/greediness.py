"""PostgreSQL's choice between the shortest and the longest match of a regular expression.

In PostgreSQL, the first quantifier decides that for the whole expression. The others only divide the match among the
groups. In a backtracking engine, each quantifier decides for itself.
"""

import re
from collections.abc import Iterator

lazy from regex import Match, Pattern

from argosy.sql.base.pausing import allow_pause, paced

BRACKETS = r"\[\^?\]?(?>\[:\w+:\]|\\.|[^\]\\])*+\]"
_ESCAPE = r"\\(?:x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-9]{1,3}|.)"
TOKEN = re.compile(
    rf"{_ESCAPE}|\[\[:[<>]:\]\]|{BRACKETS}|\{{([0-9]{{1,9}})(?:,([0-9]{{0,9}}))?\}}|\(\?(?:<?[=!]|[:#])?|.", re.DOTALL
)
# The constraints that depend on the text after their position.
_LOOKING_AHEAD = frozenset(("$", "(?=", "(?!", r"\Z", r"\y", r"\Y", r"\m", r"\M", "[[:<:]]", "[[:>:]]"))


def _tokens(pattern: str) -> list[tuple[str, bool | None]]:
    """Return each token with whether it is a lazy quantifier, or with None if it is no quantifier or a fixed count."""
    tokens: list[tuple[str, bool | None]] = []
    follows_quantifier = False
    for match in paced(TOKEN.finditer(pattern)):
        if follows_quantifier and match[0] == "?":
            text, is_lazy = tokens[-1]
            tokens[-1], follows_quantifier = (text, None if is_lazy is None else True), False
            continue
        follows_quantifier = bool(match[1]) or match[0] in "*+?"
        is_fixed = bool(match[1]) and match[2] is None
        tokens.append((match[0], False if follows_quantifier and not is_fixed else None))
    return tokens


def all_lazy(pattern: str) -> str:
    """Return the pattern with each quantifier made lazy."""
    return "".join(text if is_lazy is None else f"{text}?" for text, is_lazy in _tokens(pattern))


def has_lazy(pattern: str) -> bool:
    """Return whether the pattern has a lazy quantifier."""
    return any(is_lazy for _, is_lazy in _tokens(pattern))


def looks_ahead(pattern: str) -> bool:
    """Return whether a match can depend on the text that follows it."""
    return any(text in _LOOKING_AHEAD for text, _ in _tokens(pattern))


def prefers_shortest(pattern: str) -> bool:
    """Return whether the first atom with a preference is lazy. Alternatives prefer the longest match."""
    groups: list[tuple[str, list[bool | None]]] = [("(", [None])]  # the preference of each atom of each open group
    for text, is_lazy in _tokens(pattern):
        atoms = groups[-1][1]
        if text[0] == "(":
            groups.append((text, [None]))
        elif text == ")" and len(groups) > 1:
            opening, atoms = groups.pop()
            groups[-1][1].append(_first(atoms) if opening in ("(", "(?:") else None)
        elif text == "|":
            atoms[0] = False
        elif is_lazy is None:
            atoms.append(None)
        else:
            atoms[-1] = is_lazy
    return bool(_first(groups[0][1]))


def _first(preferences: list[bool | None]) -> bool | None:
    return next((each for each in preferences if each is not None), None)


class ShortestMatcher:
    """A pattern that prefers the shortest match. Its `lazy` form finds the extent, and its `exact` form the groups.

    A match is shortened by hiding the rest of the text, which is not possible for a pattern that `looks_ahead`.
    """

    def __init__(self, exact: "Pattern[str]", lazy: "Pattern[str]", looks_ahead: bool) -> None:
        self._exact, self._lazy = exact, lazy
        self._looks_ahead = looks_ahead

    def finditer(self, text: str, position: int, timeout: float) -> Iterator["Match[str]"]:
        """Yield the matches from `position` on. Raises `TimeoutError` if one search takes more than `timeout`."""
        while position <= len(text) and (match := self._lazy.search(text, position, timeout=timeout)):
            allow_pause()
            start, end = match.span()
            if self._looks_ahead:
                exact = self._exact.match(text, start, len(text), timeout=timeout)
            else:
                while end > start and (shorter := self._lazy.match(text, start, end - 1, timeout=timeout)):
                    allow_pause()
                    end = shorter.end()
                exact = self._exact.fullmatch(text, start, end, timeout=timeout)
            yield exact if exact and exact.end() == end else match
            position = end + (end == start)
