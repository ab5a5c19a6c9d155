"""The inputs of functions that do not depend on their arguments alone: the clock and a source of randomness.

A plan is cached and shared, so it cannot hold these. Each execution passes an `Environment` as an internal parameter,
which also keeps such calls out of constant folding. The simulator supplies its own sources and stays deterministic.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, tzinfo
from typing import NamedTuple
from uuid import UUID

from argosy.node.base.records import Record
from argosy.sql.base.rows import Row, Value
lazy from argosy.sql.functions.limits import check_length


def no_offset(seconds: float) -> int:
    """Return the `local_offset` of a host whose time zone is UTC."""
    return 0


class FixedValue(NamedTuple):
    """A call that its statement need not repeat while the session's count of `unsteady_calls` stays the same."""

    arguments: Row
    unsteady_calls: int
    result: Value


@dataclass(frozen=True, slots=True)
class Environment:
    """The environment of one execution of a statement. Times are seconds since the Unix epoch.

    `transaction_time` is the same for all statements of a transaction. `clock` returns the present time, and
    `random_bytes` returns the given number of random bytes. `session` calls `nextval` and its like by name, if the
    statement calls any of them. `zone` is the setting TimeZone. `fixed_values` has the result of each `Slot` so far.
    While a subquery `runs_ahead` of its branch, it must not be the first to use a value that waits for a row.
    """

    transaction_time: float
    statement_time: float
    clock: Callable[[], float]
    random_bytes: Callable[[int], bytes]
    session: Callable[..., Value] | None = None
    zone: tzinfo = UTC
    fixed_values: dict[int, FixedValue] = field(default_factory=dict, compare=False)
    runs_ahead: bool = False
    local_offset: Callable[[float], int] | None = None  # that of the host, for a session without a zone of its own


class Sources(Record):
    """A clock in seconds since the Unix epoch, and a function that returns a given number of random bytes.

    `local_offset` returns the seconds by which the host's time zone is ahead of UTC at a time.
    """

    clock: Callable[[], float]
    random_bytes: Callable[[int], bytes]
    local_offset: Callable[[float], int] = no_offset

    def environment(self, transaction_time: float | None = None, zone: tzinfo | None = None) -> Environment:
        """Return the environment of a statement that starts now. By default, its transaction starts with it."""
        now = self.clock()
        started = now if transaction_time is None else transaction_time
        host_offset = self.local_offset if zone is None else None
        return Environment(started, now, self.clock, self.random_bytes, None, zone or UTC, local_offset=host_offset)


def present_time(environment: Environment) -> float:
    """Read the clock."""
    return environment.clock()


def random_blob(environment: Environment, count: int) -> bytes:
    """Return `count` random bytes, or one byte if `count` is less, as SQLite does."""
    check_length(count)
    return environment.random_bytes(max(count, 1))


def random_uuid(environment: Environment) -> UUID:
    """Return a random UUID of version 4."""
    return UUID(bytes=environment.random_bytes(16), version=4)


def ordered_uuid(environment: Environment) -> UUID:
    """Return a UUID of version 7 with the present time, to a 4,096th of a millisecond (RFC 9562, method 3)."""
    milliseconds, fraction = divmod(int(environment.clock() * 4_096_000), 4_096)
    head = milliseconds << 16 | 7 << 12 | fraction
    return UUID(int=head << 64 | 0b10 << 62 | int.from_bytes(environment.random_bytes(8)) >> 2)


def random_fraction(environment: Environment) -> float:
    """Return a random number that is at least 0 and less than 1."""
    return (int.from_bytes(environment.random_bytes(7)) >> 3) / (1 << 53)
