"""The spans that hold all keys for which the column `key` of `argosy_keys` or `argosy_mapping` has a certain text.

They may hold other keys too, because the query still tests each row.
"""

import json
import re
from contextlib import suppress
from itertools import product
from math import prod
from uuid import UUID

from argosy.node.base.dates import date, datetime, hide_date_classes
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.txn.protocol import mapping_keys as keys
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import KeyNotation

__dir__ = hide_date_classes(globals())

KeySpan = tuple[bytes, bytes | None]
READINGS_MAX = 16  # of the text of one tuple
# The tags of the types other than str, with what the start of their text can be.
_STARTS = (
    (keys.BYTES, keys.BYTES, re.compile(r"\\(x[0-9a-f]*)?")),
    (keys.NEGATIVE, keys.NON_NEGATIVE, re.compile(r"-?\d*")),
    (keys.UUID_TAG, keys.INSTANT, re.compile(r"[-+:.T0-9a-f]+")),
)
_PARSERS = (UUID, date.fromisoformat, datetime.fromisoformat, lambda text: bytes.fromhex(text.removeprefix("\\x")))


def plain_spans(text: str, is_prefix: bool) -> list[KeySpan]:
    """Return the spans of the keys whose text is `text`, or starts with it. A binary key is shown in its notation."""
    if is_prefix and any(text.startswith(each) or each.startswith(text) for each in ("0x", "mapping:")):
        return [(b"", None)]
    found = {text.encode()}
    if text.startswith(("0x", "mapping:")):
        with suppress(BadInput):
            found.add(KeyNotation().parse(text)[1:])
    return [_span(each, is_prefix) for each in sorted(found) if len(each) <= KEY_BYTES_MAX]


def item_spans(prefix: bytes, text: str, is_prefix: bool) -> list[KeySpan]:
    """Do the same as `plain_spans` for the mapping with `prefix`. The spans ascend, and do not overlap."""
    if not text and is_prefix:
        return [_span(prefix, True)]
    if is_prefix:
        spans = [_span(prefix + keys.pack_prefix(text), True)]
        spans += [
            (prefix + bytes((low,)), prefix + bytes((high + 1,))) for low, high, x in _STARTS if x.fullmatch(text)
        ]
    else:
        numbers = [int(text)] if re.fullmatch(r"-?[0-9]{1,700}", text) else []
        spans = [_span(prefix + each, False) for each in _packed([*_readings(text), *numbers])]
    if text.startswith("["):
        spans += [_span(prefix + each, is_cut) for each, is_cut in _tuples(text, is_prefix)]
    return sorted(each for each in spans if len(each[0]) <= KEY_BYTES_MAX)


def _span(key: bytes, is_prefix: bool) -> KeySpan:
    return key, (after_prefix(key) or None) if is_prefix else key + b"\x00"


def _readings(text: str) -> list[keys.Key]:
    """Return the keys that may have this string as their JSON."""
    found: list[keys.Key] = [text]
    for parse in _PARSERS:
        with suppress(ValueError):
            key = parse(text)
            if not isinstance(key, bytes) or text.startswith("\\x"):
                found.append(key)
    return found


def _packed(candidates: list[keys.Key]) -> set[bytes]:
    found = set()
    for each in candidates:
        with suppress(BadInput):
            found.add(keys.pack(each))
    return found


def _tuples(text: str, is_prefix: bool) -> list[tuple[bytes, bool]]:
    """Return the packed leading elements of the tuples that may have this text, and whether further ones follow."""
    elements: list[list[keys.Key]] = []
    decoder, position = json.JSONDecoder(), 1
    with suppress(ValueError):
        while not text.startswith(("[", "{"), position):
            value, end = decoder.raw_decode(text, position)
            readings = _readings(value) if isinstance(value, str) else [value]
            if not text.startswith((",", "]"), end) or prod(map(len, elements)) * len(readings) > READINGS_MAX:
                break
            elements.append(readings)
            position = end + len(", ")
    is_cut = is_prefix or not elements or text[position - 2 :] != "]"
    return [(each, is_cut) for each in _packed(list(product(*elements)))]
