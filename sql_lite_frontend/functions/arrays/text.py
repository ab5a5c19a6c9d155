"""The functions that split text into arrays or rows, and that join arrays into text."""

from collections.abc import Iterator
from typing import Any

from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.functions import long_text
from argosy.sql.functions.limits import check_length
from argosy.sql.functions.pg_library.patterns import find_all


def join(array: Array | None, separator: str | None, null: str | None = None) -> str | None:
    """Evaluate `array_to_string` on an array of texts. NULL elements are left out unless `null` is given."""
    if array is None or separator is None:
        return None
    parts = [part for each in paced(array.items) if (part := null if each is None else each) is not None]
    check_length(sum(map(len, parts)) + len(separator) * (len(parts) - 1))
    return separator.join(parts)


def split(text: str | None, separator: str | None, null: str | None = None) -> Array | None:
    """Evaluate `string_to_array`. A NULL separator splits into characters, and an empty one does not split."""
    if text is None:
        return None
    parts = list(text) if separator is None or not text else long_text.split(text, separator) if separator else [text]
    return Array([None if each == null else each for each in parts])


def _find(name: str, text: str, pattern: str, flags: str) -> Iterator[Any]:
    if "g" in flags:
        raise SqlError("22023", f'{name}() does not support the "global" option')
    return find_all(text, pattern, flags)


def _groups(match: Any) -> Array:
    return Array(match.groups() or (match[0],))


def first_match(text: str, pattern: str, flags: str = "") -> Array | None:
    """Evaluate `regexp_match`: the groups of the first match, or the whole match if the pattern has no group."""
    match = next(_find("regexp_match", text, pattern, flags), None)
    return None if match is None else _groups(match)


def matches(text: str, pattern: str, flags: str = "") -> Iterator[Array]:
    """Yield the groups of the first match or, with the flag g, of each match."""
    for match in find_all(text, pattern, flags):
        yield _groups(match)
        if "g" not in flags:
            return


def split_at_matches(text: str, pattern: str, flags: str = "") -> Array:
    """Evaluate `regexp_split_to_array`. An empty match at either end, or directly after another match, is ignored."""
    parts, start = [], 0
    for match in _find("regexp_split_to_array", text, pattern, flags):
        if match.end() > start and match.start() < len(text):
            parts.append(text[start : match.start()])
            start = match.end()
    return Array([*parts, text[start:]])
