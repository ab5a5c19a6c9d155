"""The check that a value reads back unchanged. It compares objects field by field, because `==` may ignore some."""

import reprlib
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import fields, is_dataclass
from datetime import time
from functools import lru_cache
from numbers import Number
from operator import attrgetter
from typing import Any

import msgspec

from argosy.node.base.dates import datetime, hide_date_classes

__dir__ = hide_date_classes(globals())

COMMON_SCALARS = frozenset((str, int, float, bool, bytes, type(None)))
TYPES_MAX = 1_024  # in each cache of facts about types
_UNSET = sentinel("<unset>")


def is_model(kind: object) -> bool:
    """Return whether a class is a model of pydantic, which need not be installed."""
    return hasattr(kind, "model_validate_json") and hasattr(kind, "model_fields")


def require_equal(read: object, written: object) -> None:
    """Raise ValueError unless `is_equal`."""
    if not is_equal(read, written):
        raise ValueError(f"it would read back changed, as {reprlib.repr(read)}")


def is_equal(read: Any, written: Any) -> bool:
    """Return whether `read` has all that `written` has. A container or a scalar may have become its base type."""
    kind: Any = type(written)
    if kind in COMMON_SCALARS and read == written:
        return True
    if (get_fields := _field_getter(kind)) is not None:
        return type(read) is kind and _are_equal(get_fields(read), get_fields(written))
    if isinstance(written, (list, tuple)):
        return isinstance(read, list if isinstance(written, list) else tuple) and _are_equal(read, written)
    if isinstance(read, (dict, frozendict)) and isinstance(written, (dict, Mapping)):
        if read.keys() == written.keys():
            return _are_equal(list(map(read.__getitem__, written)), list(written.values()))
        return _are_equal(list(read.items()), list(written.items()))  # A key such as NaN does not equal its copy.
    if isinstance(read, (set, frozenset)) and isinstance(written, Set):
        copies = {each: each for each in read}
        return _are_equal([copies[each] for each in written] if read == written else list(read), list(written))
    if isinstance(written, time) and written.tzinfo is not None and written.utcoffset() is None:
        return isinstance(read, time) and read.tzinfo == written.tzinfo and read == written  # `==` ignores such a zone.
    try:
        if read == written:
            return True
    except ArithmeticError:  # A signalling NaN raises this.
        pass
    # A NaN equals nothing, and a time in a repeated hour equals no time of another zone.
    return isinstance(read, (Number, datetime)) and isinstance(written, type(read)) and str(read) == str(written)


def _are_equal(read: Any, written: Any) -> bool:
    if len(read) != len(written):
        return False
    for ours, theirs in zip(read, written):  # noqa: B905 - a keyword argument would double its cost
        if not (type(theirs) in COMMON_SCALARS and ours == theirs) and not is_equal(ours, theirs):
            return False
    return True


@lru_cache(TYPES_MAX)
def _field_getter(kind: Any) -> Callable[[Any], Sequence[object]] | None:
    """Return the function that lists all fields of an instance, or None for a class without fields."""
    if is_dataclass(kind):
        names, may_be_unset = [each.name for each in fields(kind)], not all(each.init for each in fields(kind))
    elif hasattr(kind, "__attrs_attrs__"):
        names, may_be_unset = [each.name for each in kind.__attrs_attrs__], True
    elif is_model(kind):
        names, may_be_unset = [*kind.model_fields, "__pydantic_extra__", "__pydantic_private__"], True
    else:
        return msgspec.structs.astuple if issubclass(kind, msgspec.Struct) else None
    if may_be_unset or len(names) < 2:
        return lambda value: [getattr(value, each, _UNSET) for each in names]
    return attrgetter(*names)
