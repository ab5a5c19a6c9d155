"""Replacements for the operations on text that CPython does in one call of quadratic time.

A gateway cannot suspend a call into C. Each function here makes only calls whose time is linear in their input.
"""

import unicodedata
from itertools import groupby
from typing import AnyStr, Literal

from argosy.sql.base import unicode
from argosy.sql.base.pausing import allow_pause, paced
lazy from argosy.sql.functions.limits import check_length

SHORT_CHARS = 256  # A factor of this size in the running time is harmless.
NAIVE_POSITIONS = 2_048  # At the last 2,000 positions, CPython does not switch to its linear search.
NormalForm = Literal["NFC", "NFD", "NFKC", "NFKD"]


def trim[AnyStr: (str, bytes)](text: AnyStr, chars: AnyStr, left: bool = True, right: bool = True) -> AnyStr:
    """Remove all of `chars` from one or both ends of a text."""
    if len(chars) <= SHORT_CHARS:
        text = text.lstrip(chars) if left else text
        return text.rstrip(chars) if right else text
    removed = set(chars)
    start, end = 0, len(text)
    while left and start < end and text[start] in removed:
        allow_pause()
        start += 1
    while right and start < end and text[end - 1] in removed:
        allow_pause()
        end -= 1
    return text[start:end]


def _padded[AnyStr: (str, bytes)](text: AnyStr, part: AnyStr) -> AnyStr:
    """Append characters in which `part` cannot end, so that a search rejects each of its last positions at once."""
    fillers = "ab" if isinstance(text, str) else b"ab"
    return text + fillers.strip(part[-1:])[:1] * NAIVE_POSITIONS


def find[AnyStr: (str, bytes)](text: AnyStr, part: AnyStr) -> int:
    """Return the offset of the first occurrence of `part`, or -1."""
    return (text if len(part) <= SHORT_CHARS else _padded(text, part)).find(part)


def split(text: str, separator: str) -> list[str]:
    """Return the pieces between the occurrences of a separator, which must not be empty."""
    if len(separator) <= SHORT_CHARS:
        return text.split(separator)
    *pieces, last = _padded(text, separator).split(separator)
    return [*pieces, last[:-NAIVE_POSITIONS]]


def replace(text: str, old: str, new: str) -> str:
    """Replace each occurrence of `old`. Raises 22003 if the result is too long."""
    if not old:
        return text
    searched = text if len(old) <= SHORT_CHARS else _padded(text, old)
    length = len(text) + searched.count(old) * (len(new) - len(old))
    check_length(length)
    return searched.replace(old, new)[:length]


def normalize(text: str, form: NormalForm) -> str:
    """Return a Unicode normal form. The library orders combining marks by insertion sort, so it gets them in order."""
    return unicode.map_known(lambda run: _normalize_known(run, form), text)


def _normalize_known(text: str, form: NormalForm) -> str:
    if len(text) > SHORT_CHARS and not text.isascii():
        text = _decomposed(text, "NFKD" if "K" in form else "NFD")
    return unicodedata.normalize(form, text)


def _decomposed(text: str, form: NormalForm) -> str:
    pieces, length = [], 0
    for start in paced(range(0, len(text), SHORT_CHARS)):
        pieces.append(unicodedata.normalize(form, text[start : start + SHORT_CHARS]))
        length += len(pieces[-1])
        check_length(length // 4)  # At most four characters compose to one.
    text = "".join(pieces)
    if unicodedata.is_normalized(form, text):
        return text
    runs = groupby(text, lambda each: unicodedata.combining(each) > 0)
    return "".join("".join(sorted(run, key=unicodedata.combining)) for _, run in paced(runs))
