"""The comparison of a cached object with a fresh one. It is stricter than `==`, and also compares compiled closures."""

import re
import struct
from dataclasses import fields, is_dataclass
from datetime import date, time, tzinfo
from enum import Enum
from functools import cached_property, partial
from operator import attrgetter, itemgetter, methodcaller
from types import BuiltinMethodType, FunctionType, MethodType, ModuleType

import regex

from argosy.sql.base.identity import value_identity
from argosy.sql.executor.spill.row_index import RowSet, ValueSet

SHOWN_CHARS_MAX = 300


def find_difference(cached: object, fresh: object, ignored: str | None = None) -> str:
    """Return where two objects differ, or an empty string. Parts with the name `ignored` do not count."""
    seen = {}  # It keeps the objects alive, so that their ids stay unique.
    pending = [("", cached, fresh)]
    while pending:
        path, left, right = pending.pop()
        if callable(left):  # One side may have a memoized function, and the other its audit.
            left = getattr(left, "__wrapped__", left)
            right = getattr(right, "__wrapped__", right)
        if left is right or (id(left), id(right)) in seen:
            continue
        seen[id(left), id(right)] = left, right
        if isinstance(left, RowSet | ValueSet) or isinstance(right, RowSet | ValueSet):  # Either one may have spilled.
            left, right = frozenset(left), frozenset(right)
        left_parts, right_parts = _parts(left), _parts(right)
        if type(left) is not type(right) or not _same_surface(left, right, left_parts, right_parts):
            return f"value{path} is {left!r:.{SHOWN_CHARS_MAX}}, but should be {right!r:.{SHOWN_CHARS_MAX}}"
        names = [name for name in left_parts or () if name != ignored]
        pending += [(f"{path}.{name}", left_parts[name], right_parts[name]) for name in names]
    return ""


def _same_surface(left, right, left_parts: dict | None, right_parts: dict | None) -> bool:
    if left_parts is not None and right_parts is not None:
        return left_parts.keys() == right_parts.keys()
    if isinstance(left, date | time | tzinfo | itemgetter | attrgetter | methodcaller):
        return repr(left) == repr(right)
    return value_identity(left) == value_identity(right)


def _parts(value) -> dict | None:
    """Return the parts of an object by name, or None if it is compared as a whole."""
    match value:
        case bytes() | str() | int() | None | type() | Enum() | ModuleType() | re.Pattern():
            return None
        case tuple() | list():
            public = {name: part for name, part in _attributes(value).items() if not name.startswith("_")}
            return dict(enumerate(value)) | public
        case dict():
            return dict(enumerate(value.items()))
        case set() | frozenset():
            return dict(enumerate(sorted(value, key=repr)))
        case FunctionType():
            return _function_parts(value)
        case MethodType() | BuiltinMethodType():
            return {"name": value.__name__, "self": value.__self__}
        case partial():
            return {"function": value.func, "arguments": value.args, "named": value.keywords}
        case BaseException():
            return {"text": str(value)}
        case regex.Pattern():
            return {"pattern": value.pattern, "flags": value.flags}
        case struct.Struct():
            return {"format": value.format}
    if is_dataclass(value):
        # `_latest` is the cache `kept-value-sets` inside compiled code, which has an audit of its own.
        return {each.name: getattr(value, each.name, None) for each in fields(value) if each.name != "_latest"}
    return _attributes(value) if type(value).__module__.startswith("argosy.") else None


def _function_parts(function: FunctionType) -> dict:
    code = function.__code__
    parts = {"code": code, "defaults": function.__defaults__}
    for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
        parts[name] = cell.cell_contents
    if "__name__" not in function.__globals__:  # Generated code has its constants there.
        parts["globals"] = function.__globals__
    return parts


def _attributes(value) -> dict:
    slots = [name for each in type(value).__mro__ for name in vars(each).get("__slots__", ()) if name[:2] != "__"]
    names = (*slots, *getattr(value, "__dict__", ()))
    eager = (name for name in names if not isinstance(getattr(type(value), name, None), cached_property | property))
    return {name: getattr(value, name, None) for name in eager}
