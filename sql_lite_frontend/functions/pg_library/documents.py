"""PostgreSQL's operators and functions on json and jsonb."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, tzinfo
from functools import partial
from math import isfinite
from typing import cast

from argosy.sql.base import json_text
from argosy.sql.base.arrays import Array, format_json
from argosy.sql.base.datatypes.builtin.arrays import element_declared
from argosy.sql.base.datatypes.pg_types import OID_TYPES, pg_type_of, text_encoder
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.datatypes.user_types import base_type, composite_of, map_fields
from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import dump, load, quote
from argosy.sql.base.pausing import allow_pause, paced
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats import dates
from argosy.sql.base.types import JSON_TYPES, Type, Typed, TypeInfo
from argosy.sql.functions.library import json_paths, json_values
from argosy.sql.functions.library.json_paths import MISSING, TextStep
from argosy.sql.functions.limits import check_length, check_text_length
from argosy.sql.functions.pg_library.shared import shared
from argosy.sql.functions.registry import Function, in_postgres


def json_encoder(info: Typed, zone: tzinfo = UTC) -> Callable[[Value], str]:
    """Return the function that writes a non-NULL value of a type as JSON."""
    info = base_type(info)
    if info.type is Type.ANY:
        return lambda value: quote(str(value[1] if isinstance(value, tuple) else value))
    if not info.type.element and (kind := composite_of(info)):
        return partial(
            _write_record,
            [quote(each.name) for each in kind.members],
            [json_encoder(each, zone) for each in kind.members],
        )
    if info.type.element:
        element = TypeInfo(info.type.element, True, element_declared(info.declared))
        return partial(format_json, write=json_encoder(element, zone))
    write = text_encoder(info, zone)
    match info.type:
        case Type.BOOLEAN:
            return to_text
        case Type.REAL:
            return lambda value: write(value) if isfinite(value) else quote(write(value))
        case Type.TIMESTAMP:
            return lambda value: quote(dates.write_timestamp(value, "T"))
        case Type.TIMESTAMPTZ:
            return lambda value: quote(dates.write_timestamptz(zone, value, True))
    is_bare = info.type in (*JSON_TYPES, Type.INTEGER, Type.NUMERIC) and pg_type_of(info) not in OID_TYPES
    return write if is_bare else lambda value: check_text_length(quote(write(value)))


def _write_record(keys: Sequence[str], writers: Sequence[Callable[[Value], str]], row: Sequence[Value]) -> str:
    members = (f"{key}:{value or json_text.NULL}" for key, value in zip(keys, map_fields(writers, row), strict=True))
    return check_text_length("{" + ",".join(members) + "}")


def _part(kind: Type, text: str, path: Sequence[Value], as_text: bool) -> str | None:
    part = json_values.part_at(kind, text, path, as_text)
    if kind is Type.JSON and part is not None and ("\\" in text or part == "0"):  # json keeps escapes and -0.
        source = json_paths.source_text(text, path)
        part = part if as_text and source.startswith('"') else source
    if as_text and part and "\0" in part:
        raise SqlError("22P05", "unsupported Unicode escape sequence", hint="\\u0000 cannot be converted to text")
    return part


def _at_path(kind: Type, as_text: bool, text: str, *keys: str | None) -> str | None:
    path = [TextStep(each) for each in keys if each is not None]
    return _part(kind, text, path, as_text) if len(path) == len(keys) else None


def _at_step(kind: Type, as_text: bool, text: str, step: str | int) -> str | None:
    is_scalar = kind is Type.JSONB and isinstance(step, int) and text[0] not in "[{"  # It acts as an array of one.
    return _part(kind, f"[{text}]" if is_scalar else text, (step,), as_text)


def _at_array(kind: Type, as_text: bool, text: str, keys: Array) -> str | None:
    return _at_path(kind, as_text, text, *keys.items)


def _container(text: str, action: str) -> Value:
    document = load(text)
    if not isinstance(document, (dict, list)):
        raise SqlError("22023", f"cannot {action} scalar")
    return document


def _path(keys: Array) -> Sequence[str | None]:
    if len(keys.shape) > 1:
        raise SqlError("2202E", "wrong number of array subscripts")
    return keys.items


def _locate(document: Value, keys: Sequence[str | None]) -> tuple[Value, Value]:
    """Return the container that a path leads into and the slot in it, which is MISSING if the path leads nowhere."""
    parent, key = None, MISSING
    for position, step in enumerate(keys, 1):
        if position > 1 and not json_paths.has_slot(parent, key):
            return None, MISSING
        if step is None:
            raise SqlError("22004", f"path element at position {position} is null")
        parent = document if parent is None else parent[key]
        key = json_paths.slot(parent, TextStep(step))
        if key is MISSING and isinstance(parent, list):
            raise SqlError("22P02", f'path element at position {position} is not an integer: "{step[:40]}"')
    return parent, key


def _set(text: str, keys: Array, value: str, create: bool = True) -> str:
    path, document = _path(keys), _container(text, "set path in")
    parent, key = _locate(document, path if document or create else ())
    if json_paths.has_slot(parent, key) or (create and key is not MISSING and isinstance(parent, dict)):
        parent[key] = load(value)
    elif create and key is not MISSING:
        parent.insert(max(key, 0), load(value))
    return json_values.canonical(document)


def _insert(text: str, keys: Array, value: str, after: bool = False) -> str:
    path, document = _path(keys), _container(text, "set path in")
    parent, key = _locate(document, path)
    if key is not MISSING and isinstance(parent, list):
        parent.insert(max(key + after, 0), load(value))
    elif key is not MISSING:
        if key in parent:
            raise SqlError("22023", "cannot replace existing key", hint="use jsonb_set to replace a value")
        parent[key] = load(value)
    return json_values.canonical(document)


def _delete_path(text: str, keys: Array) -> str:
    path, document = _path(keys), _container(text, "delete path in")
    parent, key = _locate(document, path if document else ())
    if json_paths.has_slot(parent, key):
        del parent[key]
    return json_values.canonical(document)


def _set_lax(
    text: Value, keys: Value, value: Value, create: Value = True, treatment: Value = "use_json_null"
) -> str | None:
    if text is None or keys is None or create is None:
        return None
    if treatment is not None and (value is not None or treatment == "use_json_null"):
        return _set(text, keys, value or json_text.NULL, create)
    if treatment in ("delete_key", "return_target"):
        return _delete_path(text, keys) if treatment == "delete_key" else str(text)
    if treatment == "raise_exception":
        raise SqlError("22004", "JSON value must not be null")
    raise SqlError("22023", "null_value_treatment must be delete_key, return_target, use_json_null or raise_exception")


def assign_member(text: str | None, value: str | None, *steps: str | int | None) -> str:
    """Evaluate `SET document[step]… = value`, which creates the missing containers and pads arrays with null."""
    if None in steps:
        raise SqlError("22004", "jsonb subscript in assignment must not be null")
    path = [str(each) for each in steps]
    root = [load(text) if text is not None else [] if isinstance(steps[0], int) else {}]
    parent, key = cast(Value, root), cast(Value, 0)
    for position, step in enumerate(path, 1):
        if parent[key] is MISSING:
            parent[key] = [] if json_paths.slot([], TextStep(step)) is not MISSING else {}
        parent = parent[key]
        key = _assigned_slot(parent, step, position)
    parent[key] = load(value or json_text.NULL)
    return json_values.canonical(root[0])


def _assigned_slot(container: Value, step: str, position: int) -> Value:
    """Return the key or the index for a step, and add it with the value MISSING if it is new."""
    if isinstance(container, dict):
        container.setdefault(step, MISSING)
        return step
    if not isinstance(container, list):
        raise SqlError("22023", "cannot replace existing key", hint="the path leads into a scalar value")
    index = json_paths.slot(container, TextStep(step))
    if index is MISSING:
        raise SqlError("22P02", f'path element at position {position} is not an integer: "{step[:40]}"')
    if index < 0:
        raise SqlError("22023", f"path element at position {position} is out of range: {step}")
    if index >= len(container):
        check_length(index * len("null, ") * position)
        container += [*[None] * (index - len(container)), MISSING]
    return index


def _is_json(text: str, shape: str) -> bool:
    try:
        value = load(text)
    except SqlError:
        return False
    return shape in ("any", "object" if isinstance(value, dict) else "array" if isinstance(value, list) else "scalar")


def _delete_keys(text: str, *keys: str | None) -> str:
    document, unwanted = _container(text, "delete from"), set(keys)
    if isinstance(document, dict):
        return json_values.canonical({key: each for key, each in paced(document.items()) if key not in unwanted})
    kept = [each for each in paced(document) if not isinstance(each, str) or each not in unwanted]
    return json_values.canonical(kept)


def _delete_index(text: str, index: int) -> str:
    if text.startswith("{"):
        raise SqlError("22023", "cannot delete from object using integer index")
    return _delete_path(text, Array((str(index),)))


def _has_keys(combine: Callable[[Iterable[bool]], bool], text: str, keys: Array) -> bool:
    value = load(text)
    members = value if isinstance(value, (dict, list)) else [value]
    return combine(each in members for each in paced(keys.items) if each is not None)


def _array_length(text: str) -> int:
    document = _container(text, "get array length of a")
    if isinstance(document, dict):
        raise SqlError("22023", "cannot get array length of a non-array")
    return len(document)


def _pretty(value: Value, indent: str = "") -> str:
    allow_pause()
    if not isinstance(value, (dict, list)):
        return dump(value)
    inner = indent + "    "
    labels = [f"{quote(each)}: " for each in value] if isinstance(value, dict) else [""] * len(value)
    members, brackets = (value.values(), "{}") if isinstance(value, dict) else (value, "[]")
    lines = ",".join(f"\n{inner}{label}{_pretty(each, inner)}" for label, each in zip(labels, members, strict=True))
    return check_text_length(f"{brackets[0]}{lines}\n{indent}{brackets[1]}")


def _object(style: str, keys: Array, values: Array | None = None) -> str:
    names, texts = (keys.items[::2], keys.items[1::2]) if values is None else (keys.items, values.items)
    if len(names) != len(texts):
        raise SqlError("2202E", "each key needs one value")
    members = map(member, names, (json_text.NULL if each is None else quote(each) for each in paced(texts)))
    return json_values.assemble(style, "{}", *members)


def member(key: str | None, value: str) -> str:
    """Return a member of an object, given its key and the JSON text of its value. Raises 22004 for a NULL key."""
    if key is None:
        raise SqlError("22004", "null value not allowed for object key")
    return json_values.member(key, value)


def _families() -> Iterator[Function]:
    for name, kind in (("json", Type.JSON), ("jsonb", Type.JSONB)):
        for as_text, result in ((False, name), (True, "text")):
            arrow, suffix = ">" * (1 + as_text), "_text" * as_text
            yield in_postgres(f"-{arrow}", f"{name} text/int4", result, partial(_at_step, kind, as_text), nullable=True)
            yield in_postgres(f"#{arrow}", f"{name} text[]", result, partial(_at_array, kind, as_text), nullable=True)
            path = partial(_at_path, kind, as_text)
            yield in_postgres(f"{name}_extract_path{suffix}", f"{name} text...", result, path, nullable=True)
        yield in_postgres(f"{name}_typeof", name, "text", shared("json_typeof", "json"))
        yield in_postgres(f"{name}_array_length", name, "int4", _array_length)
        yield in_postgres(f"{name}_object", "text[] text[]?", name, partial(_object, name))


FUNCTIONS = (
    *_families(),
    in_postgres("?", "jsonb text", "bool", shared("jsonb_exists", "jsonb text")),
    in_postgres("jsonb_exists_any ?|", "jsonb text[]", "bool", partial(_has_keys, any)),
    in_postgres("jsonb_exists_all ?&", "jsonb text[]", "bool", partial(_has_keys, all)),
    in_postgres("||", "jsonb jsonb", "jsonb", json_values.concatenate),
    in_postgres("-", "jsonb text", "jsonb", _delete_keys),
    in_postgres("-", "jsonb text[]", "jsonb", lambda text, keys: _delete_keys(text, *_path(keys))),
    in_postgres("-", "jsonb int4", "jsonb", _delete_index),
    in_postgres("#-", "jsonb text[]", "jsonb", _delete_path),
    in_postgres("jsonb_set", "jsonb text[] jsonb bool?", "jsonb", _set),
    in_postgres("jsonb_insert", "jsonb text[] jsonb bool?", "jsonb", _insert),
    in_postgres("jsonb_pretty", "jsonb", "text", lambda text: _pretty(load(text))),
    in_postgres("jsonb_set_lax", "jsonb text[] jsonb bool? text?", "jsonb", _set_lax, nullable=True, strict=False),
    in_postgres("is_json", "text/json/jsonb text", "bool", _is_json),
)
