"""Enum types, which PostgreSQL connections create.

A value is its label, stored as TEXT. Its declared type (declared.py) holds the whole definition, so that writes,
comparisons and the protocol need no catalog. ALTER TYPE updates that copy in every descriptor.

A *reference* is such a declared type without labels. The parser makes one from a name, and a prepared statement keeps
one with the id, because it outlives changes of the type. sql_lite_frontend/planner/stored/enums.py resolves them.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from argosy.sql.base.errors import SqlError

ENUM = "ENUM "  # the start of the declared type
ENUM_SPELLING = "PG_ENUM"  # In Argosy's dialect, the type is written PG_ENUM('name').


@dataclass(frozen=True, slots=True)
class EnumType:
    """The descriptor of an enum type. `labels` is in sort order."""

    id: int
    name: str
    labels: tuple[str, ...]
    comment: str = ""

    @property
    def declared(self) -> str:
        """The declared type of its values."""
        return _declare(self.id, self.name, self.labels)


class DeclaredEnum(NamedTuple):
    """The parts of a declared type. A reference has no `labels`. One by name has the `id` 0, and its `location`."""

    id: int
    name: str
    labels: tuple[str, ...] | None
    location: int = -1


class UnresolvedTypeError(SqlError):
    """The signal that the binder has met a reference. A caller with the catalog resolves it and binds again."""


def _declare(*parts: object) -> str:
    # A parenthesis in a declared type would start its modifier.
    return ENUM + json.dumps(parts, ensure_ascii=False, separators=(",", ":")).replace("(", "\\u0028")


def is_enum(declared: str) -> bool:
    """Return whether a declared type is an enum type or a reference to one."""
    return declared.startswith(ENUM)


def is_reference(declared: str) -> bool:
    """Return whether a declared type still has to be looked up in the catalog."""
    return is_enum(declared) and parse_enum(declared).labels is None


@lru_cache(512)
def parse_enum(declared: str) -> DeclaredEnum:
    """Return the parts of an enum's declared type."""
    type_id, name, labels, *location = json.loads(declared.removeprefix(ENUM))
    return DeclaredEnum(type_id, name, labels if labels is None else tuple(labels), *location)


def enum_reference(name: str, location: int = -1, type_id: int = 0) -> str:
    """Return a reference to a type by its name or, if that is given, by its id."""
    return _declare(type_id, name, None, location)


def without_labels(declared: str) -> str:
    """Return a reference in place of an enum type, and any other declared type as it is."""
    if not is_enum(declared):
        return declared
    enum = parse_enum(declared)
    return enum_reference(enum.name, enum.location, enum.id)


def type_label(declared: str) -> str:
    """Return the short form of a declared type, for the names of operations in a plan."""
    return ENUM + parse_enum(declared).name if is_enum(declared) else declared


def unresolved_error(declared: str) -> UnresolvedTypeError:
    """Return the signal for a reference. It reaches the user only from a stored expression, which has no catalog."""
    enum = parse_enum(declared)
    message = f'a cast to type "{enum.name}" is not supported here'
    hint = "a constraint or an index can cast to the enum types of its table's columns, and a default to its column's"
    return UnresolvedTypeError("0A000", message, enum.location, hint)


@lru_cache(512)
def label_position(declared: str) -> Callable[[str], int]:
    """Return a function from a label to its position in the sort order. That function raises 22P02."""
    enum = parse_enum(declared)
    positions = {label: position for position, label in enumerate(enum.labels or ())}

    def find(label: str) -> int:
        if label not in positions:
            raise SqlError("22P02", f'invalid input value for enum {enum.name}: "{label[:80]}"')
        return positions[label]

    return find


def label_check(declared: str) -> Callable[[str], str]:
    """Return a function that returns a valid label and raises 22P02 for any other text. A reference accepts all."""
    labels, find = parse_enum(declared).labels, label_position(declared)
    return str if labels is None else lambda label: labels[find(label)]
