"""The type objects and constructors of PEP 249. A type code is a SQL type name, such as `"INTEGER"` or `"TEXT"`."""

from datetime import date, datetime, time


class TypeObject:
    """A type object that compares equal to each of its type codes."""

    def __init__(self, *codes: str) -> None:
        self._codes = frozenset(codes)

    def __eq__(self, other: object) -> bool:
        return other in self._codes if isinstance(other, str) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._codes)


STRING = TypeObject("TEXT", "JSON", "JSONB")
BINARY = TypeObject("BLOB")
NUMBER = TypeObject("INTEGER", "REAL", "NUMERIC")
DATETIME = TypeObject("DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "INTERVAL")
ROWID = TypeObject()

Date = date
Time = time
Timestamp = datetime
Binary = bytes


def DateFromTicks(ticks: float) -> date:
    """Return the local date for a Unix time in seconds."""
    return date.fromtimestamp(ticks)


def TimeFromTicks(ticks: float) -> time:
    """Return the local time of day for a Unix time in seconds."""
    return datetime.fromtimestamp(ticks).time()


def TimestampFromTicks(ticks: float) -> datetime:
    """Return the naive local datetime for a Unix time in seconds."""
    return datetime.fromtimestamp(ticks)
