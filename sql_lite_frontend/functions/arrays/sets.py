"""The functions that return rows. Each returns an iterable of tuples, which is read one batch at a time."""

import re
from collections.abc import Callable, Iterable, Iterator
from datetime import tzinfo
from itertools import count

from argosy.sql.base import json_text
from argosy.sql.base.arrays import Array, quote_element
from argosy.sql.base.datatypes.builtin.records import RowValue, format_record
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.datatypes.user_types import Composite, base_type, composite_of, map_fields
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import JSON_TYPES, Typed

_SEPARATORS = re.compile(r"[\s,:]*")


def unnest(array: Array | None) -> Iterable[Row]:
    """Return a row for each element."""
    return () if array is None else zip(array.items)


def expand(array: Array) -> Iterable[Row]:
    """Return each element with its number, counted from 1."""
    return zip(array.items, count(1))


def subscripts(array: Array, dimension: int, reverse: bool = False) -> Iterable[Row]:
    """Return a row for each subscript of a dimension."""
    first, length = array.shape[dimension - 1] if 1 <= dimension <= len(array.shape) else (0, 0)
    return zip(range(first, first + length)[:: -1 if reverse else 1])


def _zero_step() -> SqlError:
    return SqlError("22023", "step size cannot equal zero")


def integers(start: int, stop: int, step: int) -> Iterable[Row]:
    """Return the integers from `start` to `stop`."""
    if not step:
        raise _zero_step()
    return zip(range(start, stop + (1 if step > 0 else -1), step))


def series(add: Callable[..., Value], start: Value, stop: Value, step: Value, *rest: Value) -> Iterator[Row]:
    """Yield the values from `start` to `stop`. `add(value, step, *rest)` returns the next one."""
    value, ascending = start, add(start, step, *rest) > start
    while True:
        following = add(value, step, *rest)
        if following == value or (following > value) is not ascending:
            raise _zero_step()
        if value > stop if ascending else value < stop:
            return
        yield (value,)
        value = following


def _json_parts(name: str, bracket: str, text: str) -> Iterator[tuple[Value, str]]:
    """Yield the value and the source text of each element of a JSON array, or of each key and value of an object."""
    text = text.strip()
    if text[0] != bracket:
        kind = {"[": "an array", "{": "an object"}.get(text[0], "a scalar")
        raise SqlError("22023", f"cannot call {name} on {kind}")
    end = 1
    while (separators := _SEPARATORS.match(text, end)) and (start := separators.end()) < len(text) - 1:
        allow_pause()
        value, end = json_text.DECODER.raw_decode(text, start)
        yield value, text[start:end]


def _json_result(value: Value, source: str, as_text: bool) -> str | None:
    return value if as_text and (value is None or isinstance(value, str)) else source


def json_elements(name: str, as_text: bool, text: str) -> Iterator[Row]:
    """Yield the elements of a JSON array. With `as_text`, a string is unquoted and null is NULL."""
    return ((_json_result(*each, as_text),) for each in _json_parts(name, "[", text))


def json_members(name: str, as_text: bool, text: str) -> Iterator[Row]:
    """Yield the keys and values of a JSON object."""
    parts = _json_parts(name, "{", text)
    return ((key, _json_result(*next(parts), as_text)) for key, _ in parts)


def json_keys(name: str, text: str) -> Iterator[Row]:
    """Yield the keys of a JSON object."""
    return (each[:1] for each in json_members(name, False, text))


def _array_text(source: str, element: Typed) -> str:
    """Rewrite a JSON array in the text format of arrays."""
    parts = []
    for value, each in _json_parts("", "[", source):
        if isinstance(value, list) and element.type not in JSON_TYPES:
            parts.append(_array_text(each, element))
        else:
            text = _column_text(each, element)
            parts.append("NULL" if text is None else quote_element(text))
    return "{" + ",".join(parts) + "}"


def _column_text(source: str, column: Typed) -> str | None:
    """Return the text from which a column of a record reads a member of a JSON object."""
    kind = column.type
    if source == json_text.NULL:
        return None
    if kind.element and source[0] == "[":
        return _array_text(source, base_type(column)._replace(type=kind.element))
    if source[0] == '"' and kind not in JSON_TYPES:
        return str(json_text.load(source))
    if not kind.element and (row := composite_of(column)):
        return format_record(_field_texts("populate_composite", source, row))
    return source


def _field_texts(name: str, source: str, row: Composite) -> list[str | None]:
    members: dict[str, str] = dict(json_members(name, False, source))
    return [_column_text(members.get(each.name, json_text.NULL), each) for each in row.members]


def _with_base(record: RowValue, base: RowValue | None, source: str, row: Composite) -> RowValue:
    """Return a record with the fields of `base` that its JSON object does not mention, at any depth."""
    if base is None:
        return record
    members: dict[str, str] = dict(json_members("", False, source))
    fields = list(record)
    for at, each in enumerate(row.members):
        if each.name not in members:
            fields[at] = base[at]
        elif members[each.name][0] == "{" and not each.type.element and (inner := composite_of(each)):
            fields[at] = _with_base(record[at], base[at], members[each.name], inner)
    return RowValue(fields)


def json_records(
    name: str, row: Composite, base: RowValue | None, text: str | None, zone: tzinfo
) -> Iterator[RowValue]:
    """Yield a record for an object or, in a function named `…set`, for each object of an array."""
    readers = [text_decoder(each, zone) for each in row.members]
    for (each,) in json_elements(name, False, text or "[]") if name.endswith("set") else [(text or "{}",)]:
        yield _with_base(map_fields(readers, _field_texts(name, each, row)), base, each, row)
