"""JSON operators and functions, in the spellings of both PostgreSQL and SQLite.

PostgreSQL's functions return parts of a value as TEXT. SQLite's return a number or a text, depending on the part, which
is the type ANY (sql_lite_frontend/base/types.py).
"""

from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from functools import partial

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base import json_text
from argosy.sql.base.arrays import Array, format_json
from argosy.sql.base.datatypes.builtin.dynamic import to_any
from argosy.sql.base.datatypes.registry import to_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import dump, load
from argosy.sql.base.pausing import allow_pause, paced
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.functions.library import json_paths
from argosy.sql.functions.library.json_paths import MISSING, Path, TextStep, follow, sqlite_path, text_array
from argosy.sql.functions.registry import Function, in_argosy, in_both
lazy from argosy.sql.functions.limits import check_text_length

__dir__ = hide_date_classes(globals())

TEXT, JSON, JSONB = Type.TEXT, Type.JSON, Type.JSONB

_POSTGRES_TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", type(None): "null"}
_SQLITE_TYPES = {dict: "object", list: "array", str: "text", int: "integer", Decimal: "real", type(None): "null"}


def canonical(value: Value) -> str:
    """Return a loaded value as JSONB."""
    return check_text_length(dump(value, canonical=True))


def part_at(kind: Type, text: str, path: Path, as_text: bool = False) -> str | None:
    """Return a part of a value of type `kind` as JSON or, with `as_text`, with a string unquoted and null as NULL."""
    value = follow(load(text), path)
    if value is MISSING or (as_text and value is None):
        return None
    if as_text and isinstance(value, str):
        return value
    if kind is JSON and isinstance(value, (dict, list, Decimal)):
        return json_paths.source_text(text, path)
    return dump(value, canonical=kind is JSONB)


def _sql_value(text: str, path: Path) -> Value:
    value = follow(load(text), path)
    if value is MISSING or value is None:
        return None
    return to_any(dump(value) if isinstance(value, (dict, list)) else value)


def _extract(text: str, *paths: str) -> Value:
    if len(paths) == 1:
        return _sql_value(text, sqlite_path(paths[0]))
    document = load(text)
    parts = (follow(document, sqlite_path(each)) for each in paced(paths))
    return to_any(check_text_length(dump([None if each is MISSING else each for each in parts])))


def _sqlite_type(text: str, path: str = "$") -> str | None:
    value = follow(load(text), sqlite_path(path))
    return to_text(value) if isinstance(value, bool) else _SQLITE_TYPES.get(type(value))


def _array_length(text: str, path: str = "$") -> int | None:
    value = follow(load(text), sqlite_path(path))
    return None if value is MISSING else len(value) if isinstance(value, list) else 0


def _contains(outer: Value, inner: Value) -> bool:
    allow_pause()
    if isinstance(inner, dict):
        return isinstance(outer, dict) and all(key in outer and _contains(outer[key], inner[key]) for key in inner)
    if isinstance(inner, list):
        return isinstance(outer, list) and all(any(_contains(each, part) for each in outer) for part in inner)
    return bool(outer == inner) and isinstance(outer, bool) is isinstance(inner, bool)


def _document_contains(outer_text: str, inner_text: str) -> bool:
    """Evaluate `@>`. At the top level only, an array also contains its scalar elements."""
    outer, inner = load(outer_text), load(inner_text)
    return _contains(outer, [inner] if isinstance(outer, list) and not isinstance(inner, (dict, list)) else inner)


def _has_keys(combine: Callable[[Iterable[bool]], bool], text: str, keys: Path) -> bool:
    value = load(text)
    return combine(key in (value if isinstance(value, (dict, list)) else [value]) for key in paced(keys))


def concatenate(*texts: str) -> str:
    """Evaluate `||` on JSONB, which merges two objects and otherwise joins arrays."""
    left, right = map(load, texts)
    if isinstance(left, dict) and isinstance(right, dict):
        return canonical(left | right)
    return canonical([part for each in (left, right) for part in (each if isinstance(each, list) else [each])])


def _remove(document: Value, path: Path) -> Value:
    parent = follow(document, path[:-1])
    if path and json_paths.has_slot(parent, key := json_paths.slot(parent, path[-1])):
        del parent[key]
    return document


def _remove_member(text: str, step: str | int) -> str:
    document = load(text)
    if isinstance(document, list) and isinstance(step, str):
        return canonical([each for each in document if each != step])
    return canonical(_remove(document, (step,)))


def _sqlite_remove(text: str, *paths: str) -> str | None:
    document = load(text)
    for each in paths:
        _remove(document, sqlite_path(each))
    return None if "$" in paths else dump(document)


def _sqlite_put(target: Value, path: Path, value: Value, insert: bool, replace: bool) -> Value:
    """Return `target`, which may be MISSING, with `value` at `path`. Missing parents are created."""
    if not path:
        return value if (insert if target is MISSING else replace) else target
    container = ({} if isinstance(path[0], str) else []) if target is MISSING else target
    key = json_paths.slot(container, path[0])
    exists = json_paths.has_slot(container, key)
    if key is MISSING or (not exists and isinstance(container, list) and key != len(container)):
        return target
    child = _sqlite_put(container[key] if exists else MISSING, path[1:], value, insert, replace)
    if child is MISSING:
        return target
    if isinstance(container, list) and not exists:
        return [*container, child]
    container[key] = child
    return container


def sqlite_set(insert: bool, replace: bool, text: str, *pairs: str) -> str:
    """Evaluate `json_set`, `json_insert` or `json_replace`. `pairs` alternates paths and JSON texts."""
    document = load(text)
    for path, value in zip(pairs[::2], pairs[1::2], strict=True):
        document = _sqlite_put(document, sqlite_path(path), load(value), insert, replace)
    return check_text_length(dump(document))


def _jsonb_set(text: str, keys: str, value: str, create: bool = True) -> str:
    document, path = load(text), text_array(keys)
    parent = follow(document, path[:-1])
    key = json_paths.slot(parent, path[-1]) if path else MISSING
    if json_paths.has_slot(parent, key) or (create and key is not MISSING and isinstance(parent, dict)):
        parent[key] = load(value)
    elif create and key is not MISSING:
        parent.insert(0 if key < 0 else len(parent), load(value))
    return canonical(document)


def _patch(target: Value, patch: Value) -> Value:
    """Apply a merge patch (RFC 7396)."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    merged |= {key: _patch(merged.get(key), value) for key, value in paced(patch.items())}
    return {key: value for key, value in merged.items() if patch.get(key, MISSING) is not None}


def _strip_nulls(value: Value) -> Value:
    allow_pause()
    if isinstance(value, dict):
        return {key: _strip_nulls(each) for key, each in value.items() if each is not None}
    return list(map(_strip_nulls, value)) if isinstance(value, list) else value


def from_sql(value: Value) -> str:
    """Return the JSON text of a SQL value that is not itself JSON. None becomes null."""
    if value is None:
        return json_text.NULL
    if isinstance(value, (int, float, Decimal)):
        return to_text(value)
    if isinstance(value, bytes):
        return json_text.quote("\\x" + value.hex())
    if isinstance(value, Array):
        return check_text_length(format_json(value, from_sql))
    if isinstance(value, datetime):
        return json_text.quote(value.isoformat())
    return check_text_length(json_text.quote(to_text(value)))


def member(key: str | None, value: str) -> str:
    """Return a member of an object, given its key and the JSON text of its value. Raises 22023 for a NULL key."""
    if key is None:
        raise SqlError("22023", "the key of a JSON object cannot be NULL")
    return f"{json_text.quote(key)} : {value}"


def _compact(text: str) -> str:
    return dump(load(text))


# How the text that PostgreSQL's JSON functions build is rewritten for its JSONB functions and for SQLite's functions.
STYLES: dict[str, tuple[Type, Callable[[str], str]]] = {
    "json": (JSON, json_text.to_json),
    "jsonb": (JSONB, json_text.to_jsonb),
    "sqlite": (JSON, _compact),
}


def assemble(style: str, brackets: str, *parts: str) -> str:
    """Join elements or members into an array or an object."""
    return STYLES[style][1](check_text_length(brackets[0] + ", ".join(parts) + brackets[1]))


def _extractors(names: str, to_path: Callable[..., Path], as_text: bool, steps: str) -> Iterator[Function]:
    def extract(kind: Type, text: str, *arguments: Value) -> str | None:
        return part_at(kind, text, to_path(*arguments), as_text)

    for kind, name, result in ((JSON, "json", "json"), (JSONB, "jsonb", "jsonb"), (TEXT, "text", "json")):
        yield in_argosy(names, f"{name} {steps}", "text" if as_text else result, partial(extract, kind), nullable=True)


def _text_steps(*keys: str) -> Path:
    return [TextStep(each) for each in keys]


def _arrow_value(text: str, step: str | int) -> Value:
    return _sql_value(text, json_paths.arrow_path(step))


# The binder chooses these two by rules of its own: `-` on JSONB, and `->>` as SQLite evaluates it.
SUBTRACT = tuple(in_argosy("-", "jsonb text/int8", "jsonb", _remove_member).overloads())
SQLITE_ARROW = tuple(in_argosy("->>", "json text/int8", "dynamic", _arrow_value, nullable=True).overloads())
FUNCTIONS = (
    *_extractors("->", json_paths.arrow_path, False, "text/int8"),
    *_extractors("->>", json_paths.arrow_path, True, "text/int8"),
    *_extractors("#>", text_array, False, "text"),
    *_extractors("#>>", text_array, True, "text"),
    in_argosy("#-", "jsonb text", "jsonb", lambda text, keys: canonical(_remove(load(text), text_array(keys)))),
    in_both("@>", "jsonb jsonb", "bool", _document_contains),
    in_both("<@", "jsonb jsonb", "bool", lambda inner, outer: _document_contains(outer, inner)),
    in_both("jsonb_exists", "jsonb text", "bool", lambda text, key: _has_keys(any, text, (key,))),
    in_argosy("jsonb_exists_any", "jsonb text", "bool", lambda text, keys: _has_keys(any, text, text_array(keys))),
    in_argosy("jsonb_exists_all", "jsonb text", "bool", lambda text, keys: _has_keys(all, text, text_array(keys))),
    in_argosy("jsonb_set", "jsonb text jsonb bool?", "jsonb", _jsonb_set),
    in_argosy("json", "json", "json", _compact),
    in_argosy("jsonb", "json", "jsonb", json_text.to_jsonb),
    in_argosy("json_valid", "text/json", "bool", json_text.is_valid),
    in_argosy("json_extract", "json text...", "dynamic", _extract, nullable=True),
    in_argosy("json_type", "json text?", "text", _sqlite_type, nullable=True),
    in_argosy("json_remove", "json text...", "json", _sqlite_remove, nullable=True),
    in_argosy("json_patch", "json json", "json", lambda a, b: check_text_length(dump(_patch(load(a), load(b))))),
    in_both("json_strip_nulls", "json", "json", lambda text: dump(_strip_nulls(load(text)))),
    in_both("jsonb_strip_nulls", "jsonb", "jsonb", lambda text: canonical(_strip_nulls(load(text)))),
    *_extractors("json_extract_path jsonb_extract_path", _text_steps, False, "text..."),
    *_extractors("json_extract_path_text jsonb_extract_path_text", _text_steps, True, "text..."),
    in_argosy("json_typeof jsonb_typeof", "json", "text", lambda text: _POSTGRES_TYPES.get(type(load(text)), "number")),
    in_argosy("json_array_length jsonb_array_length", "json text?", "int8", _array_length, nullable=True),
)
