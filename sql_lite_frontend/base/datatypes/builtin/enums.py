"""Enum types, which PostgreSQL connections create.

A value is its label, stored as TEXT. Its type holds the whole definition, so that writes, comparisons and the protocol
need no catalog. ALTER TYPE updates that copy in every descriptor.

A *reference* is such a type without labels, and can stand for any type that a user has defined.
The parser makes one from a name, and a prepared statement keeps one with
the id, because it outlives changes of the type. sql_lite_frontend/planner/stored/enums.py resolves them.
"""

from dataclasses import dataclass
from functools import cached_property

from argosy.sql.base.datatypes.builtin.text import Text
from argosy.sql.base.datatypes.definition import Converter, SortKey, UserType
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, Typed

ENUM_ORDER = "enum_order"  # the operation that gives the position of a label
ENUM_SPELLING = "PG_ENUM"  # In Argosy's dialect, the type is written PG_ENUM('name') or PG_ENUM('schema', 'name').


class UnresolvedTypeError(SqlError):
    """The signal that the binder has met a reference. A caller with the catalog resolves it and binds again."""


@dataclass(frozen=True)
class Enumeration(Text, UserType):
    """An enum type with its labels in sort order, or a reference. One by name has the `id` 0, and its `location`."""

    id: int
    name: str
    labels: tuple[str, ...] | None = None
    location: int = -1
    is_qualified: bool = False  # whether the search path has no say in what the reference means

    category = "E"

    def __hash__(self) -> int:
        return hash(self.id)  # The labels may be many.

    def __str__(self) -> str:
        return f"ENUM {self.name}"

    @cached_property
    def _positions(self) -> dict[str, int]:
        return {label: position for position, label in enumerate(self.labels or ())}

    def position(self, label: str) -> int:
        """Return the position of a label in the sort order. Raises 22P02."""
        if (position := self._positions.get(label)) is None:
            raise SqlError("22P02", f'invalid input value for enum {self.name}: "{label[:80]}"')
        return position

    def fit(self, column: str | None) -> Converter:
        labels, find = self.labels, self.position
        return str if labels is None else lambda label: labels[find(label)]

    def sort_key(self) -> SortKey:
        label = (self.labels or ()).__getitem__
        return SortKey(ENUM_ORDER, Type.INTEGER, self.position, f"label of {self.name}", label)

    def unresolved(self) -> UnresolvedTypeError:
        """Return the signal for a reference. Only a stored expression, which has no catalog, shows it to the user."""
        message = f'a cast to type "{self.name}" is not supported here'
        hint = "a constraint or an index can cast to the enum types of its table's columns, "
        return UnresolvedTypeError("0A000", message, self.location, hint + "and a default to its column's")


@dataclass(frozen=True, slots=True)
class EnumType:
    """The descriptor of an enum type. `labels` is in sort order."""

    id: int
    name: str
    labels: tuple[str, ...]
    comment: str = ""

    @property
    def declared(self) -> Enumeration:
        """The type of its values."""
        return Enumeration(self.id, self.name, self.labels)


def enum_of(typed: Typed) -> Enumeration | None:
    """Return the enum type of a value or of an array's elements, which may be a reference, or None."""
    return typed.declared if isinstance(typed.declared, Enumeration) else None


def reference_of(typed: Typed) -> Enumeration | None:
    """Return the declared type if it still has to be looked up in the catalog."""
    enum = enum_of(typed)
    return enum if enum and enum.labels is None else None
