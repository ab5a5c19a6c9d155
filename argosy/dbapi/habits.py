"""The parts of sqlite3's interface that go beyond PEP 249: rows with names, scripts, and attributes."""

import sys
from collections.abc import Callable, Iterator
from typing import Self, SupportsIndex

from argosy.dbapi.errors import NotSupportedError, translate_error
from argosy.sql.base.rows import Value
lazy from argosy.dbapi.base import CursorBase
lazy from argosy.sql.shell.console.splitter import read_lines, split_statements

RowFactory = Callable[..., Value]  # It takes the cursor and a tuple.
# sqlite3's ways to begin a transaction. They are all serializable here.
ISOLATION_LEVELS = ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE")


class Row(tuple[Value, ...]):
    """A `row_factory` whose rows also give a value for the name of its column, in either case."""

    _names: list[str]

    def __new__(cls, cursor: "CursorBase", values: tuple[Value, ...]) -> Self:
        """Return a row of the cursor's result."""
        row = super().__new__(cls, values)
        row._names = [column[0] for column in cursor.description or ()]
        return row

    def __reduce__(self) -> tuple[object, ...]:
        """Let `copy` and `pickle` create a row without a cursor."""
        return tuple.__new__, (type(self), tuple(self)), vars(self)

    def keys(self) -> list[str]:
        """Return the names of the columns."""
        return list(self._names)

    def __getitem__(self, key: str | SupportsIndex | slice) -> Value:
        if not isinstance(key, str):
            return super().__getitem__(key)
        if key in self._names:
            return self[self._names.index(key)]
        for name, value in zip(self._names, self, strict=True):
            if name.lower() == key.lower():
                return value
        raise IndexError(f"the result has no column {key!r}")


def usable_factory(factory: RowFactory) -> RowFactory:
    """Return `Row` in place of `sqlite3.Row`, which accepts only the cursors of sqlite3."""
    return Row if factory is getattr(sys.modules.get("sqlite3"), "Row", None) else factory


def check_isolation_level(level: object) -> None:
    """Raise NotSupportedError unless sqlite3 accepts the value."""
    if level is not None and not (isinstance(level, str) and level.upper() in ISOLATION_LEVELS):
        message = f"isolation_level must be None or one of {ISOLATION_LEVELS}, not {level!r}"
        raise NotSupportedError(message, "0A000", hint="choose a level with SET default_transaction_isolation")


def script_statements(script: str) -> Iterator[str]:
    """Yield the statements of a script."""
    for statement in split_statements(read_lines(script)):
        if statement.error is not None:
            raise translate_error(statement.error)
        yield statement.text


class Unsupported:
    """An attribute that another driver acts on. Assigning it raises an error, unless the value changes nothing."""

    def __init__(self, hint: str, *harmless: object) -> None:
        self._hint = hint
        self._harmless = harmless

    def __set_name__(self, _: type, name: str) -> None:
        self._message = f"the attribute {name} is not supported"

    def __get__(self, connection: object, _: object = None) -> Self:
        if connection is None:
            return self
        raise AttributeError(f"{self._message}; {self._hint}")

    def __set__(self, _: object, value: object) -> None:
        if value not in self._harmless:
            raise NotSupportedError(self._message, "0A000", hint=self._hint)
