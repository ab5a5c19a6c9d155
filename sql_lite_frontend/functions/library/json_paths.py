"""Paths into JSON values: SQLite's `$.a[0]`, PostgreSQL's `{a,0}`, and single keys and indexes.

A step is a key, an index, or `APPEND`. A negative index counts from the end. A `TextStep` is a key in an object and an
index in an array.
"""

import re
from collections.abc import Sequence
from functools import lru_cache

from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import DECODER, DEPTH_MAX
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Value
from argosy.sql.base.values import PATTERN_CACHE_SIZE

MISSING: Value = sentinel("MISSING")
APPEND = 1 << 63  # the index after the last element, written `[#]`
Step = str | int
Path = Sequence[Step]

_SQLITE_STEP = re.compile(r'\."([^"]*)"|\.([^."\[][^.\[]*)|\[(#|#-[0-9]{1,18}|[0-9]{1,18})\]')
_ARRAY_ELEMENT = re.compile(r'\s*+(?:"((?>[^"\\]|\\.)*+)"|([^,{}"]++))\s*+(?:,(?!\Z)|\Z)', re.DOTALL)
_INDEX = re.compile(r"-?[0-9]{1,18}")
_SEPARATORS = re.compile(r"[\s,:]*")


class TextStep(str):
    """A step of a PostgreSQL path."""

    __slots__ = ()


def is_sqlite_path(text: str) -> bool:
    """Return whether text is a path rather than a key. A key such as `$schema` is not a path."""
    return text == "$" or text.startswith(("$.", "$["))


def _match_all(pattern: re.Pattern[str], text: str) -> list[re.Match[str]] | None:
    """Return consecutive matches that cover all of `text`, or None."""
    matches: list[re.Match[str]] = []
    position = 0
    while position < len(text):
        allow_pause()
        if (match := pattern.match(text, position)) is None:
            return None
        matches.append(match)
        position = match.end()
    return matches


@lru_cache(PATTERN_CACHE_SIZE)
def sqlite_path(text: str) -> Path:
    """Read a path such as `$.a[0]."b c"`. Raises 22023."""
    steps = _match_all(_SQLITE_STEP, text[1:]) if text.startswith("$") else None
    if steps is None or len(steps) > DEPTH_MAX:
        raise SqlError("22023", f"{text[:40]!r} is not a valid JSON path", hint="write, for example, '$.items[0].name'")
    return tuple(
        each[2] or each[1] if each[3] is None else APPEND if each[3] == "#" else int(each[3].lstrip("#"))
        for each in steps
    )


@lru_cache(PATTERN_CACHE_SIZE)
def text_array(text: str) -> tuple[TextStep, ...]:
    """Read a list of keys such as `{a,0,"b c"}`. Raises 22P02."""
    stripped = text.strip()
    elements = _match_all(_ARRAY_ELEMENT, stripped[1:-1].strip()) if stripped[:1] + stripped[-1:] == "{}" else None
    if elements is None:
        raise SqlError(
            "22P02", f"{text[:40]!r} is not a valid list of keys", hint="write, for example, '{items,0,name}'"
        )
    return tuple(TextStep(each[2].strip() if each[2] else re.sub(r"(?s)\\(.)", r"\1", each[1])) for each in elements)


def arrow_path(step: Step) -> Path:
    """Return the path for the right operand of `->` or `->>`."""
    return sqlite_path(step) if isinstance(step, str) and is_sqlite_path(step) else (step,)


def slot(container: Value, step: Step) -> Value:
    """Return the key or the index that a step means in `container`, whether or not it exists, or else MISSING."""
    if isinstance(container, dict):
        return step if isinstance(step, str) else MISSING
    if isinstance(step, TextStep) and _INDEX.fullmatch(step):
        step = int(step)
    if not isinstance(container, list) or not isinstance(step, int):
        return MISSING
    return len(container) if step == APPEND else step + len(container) if step < 0 else step


def has_slot(container: Value, key: Value) -> bool:
    """Return whether a result of `slot` exists in `container`."""
    return key is not MISSING and (key in container if isinstance(container, dict) else 0 <= key < len(container))


def follow(value: Value, path: Path) -> Value:
    """Return the part of a loaded value at `path`, or MISSING."""
    for step in path:
        key = slot(value, step)
        if not has_slot(value, key):
            return MISSING
        value = value[key]
    return value


def source_text(text: str, path: Path) -> str:
    """Return the text of the part at `path`, exactly as it is written. The part must exist."""
    text = text.strip()
    for step in path:
        parts, position = [], 1
        while (position := _SEPARATORS.match(text, position).end()) < len(text) - 1:  # type: ignore[union-attr]
            allow_pause()
            value, end = DECODER.raw_decode(text, position)
            parts.append((value, text[position:end]))
            position = end
        sources = [source for _, source in parts]
        members: Value = (
            sources if text[0] == "[" else dict(zip((key for key, _ in parts[::2]), sources[1::2], strict=True))
        )
        text = members[slot(members, step)]
    return text
