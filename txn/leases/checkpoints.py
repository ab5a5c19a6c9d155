"""The stored deadlines of TTL leases, and the clocks by which a node tells how much of them is left (E8 and E9).

A checkpoint is an unversioned row under the key of the lease's record. No split can separate the two, and no
transaction conflicts with it.
"""

from collections.abc import Callable, Sequence
from math import ceil, floor
from struct import Struct
from typing import Final, NamedTuple

from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.leases.records import record_range_key

CLOCKS_MAX: Final = 1_024  # other clocks whose latest reading a node remembers
WALL_SECONDS_MIN: Final = 1.6e9  # A wall clock that shows a time before September 2020 has not been set.
_CHECKPOINT: Final = Struct(">QQQQ")


class Reading(NamedTuple):
    """One moment on a node's two clocks. `clock_id` names the node and the boot from which `boot_ms` counts."""

    clock_id: int
    boot_ms: int
    wall_ms: int

    def ms_until(self, deadline: float) -> int:
        """Return the milliseconds until a time on the boot clock, but at least 1."""
        return max(1, ceil(deadline * 1000) - self.boot_ms)


class Checkpoint(NamedTuple):
    """The time from a reading beyond which nothing has been promised to a lease's holder."""

    reading: Reading
    remaining_ms: int

    @property
    def wall_deadline(self) -> float:
        """The end of that time on the reading's wall clock."""
        return (self.reading.wall_ms + self.remaining_ms) / 1000


class LeaseClocks:
    """A node's clocks, and what it knows of others. `is_alone` returns whether it is embedded and has no peer."""

    def __init__(
        self,
        clock_id: int,
        started_at: float,
        now: Callable[[], float],
        wall_clock: Callable[[], float],
        is_alone: Callable[[], bool],
    ) -> None:
        self.now = now
        self.is_alone = is_alone
        self._clock_id = clock_id
        self._wall_clock = wall_clock
        self._wall_offset = wall_clock() - started_at  # `now` stands still during a step, unlike the wall clock.
        self._seen: dict[int, tuple[int, float]] = {}  # a clock's latest reading, and when this node has learned of it

    def read(self) -> Reading:
        """Return the present moment."""
        return Reading(self._clock_id, floor(self.now() * 1000), max(0, ceil(self._wall_clock() * 1000)))

    def observe(self, clock_id: int, boot_ms: int) -> None:
        """Note that a clock has passed this time."""
        self._seen.pop(clock_id, None)
        self._seen[clock_id] = boot_ms, self.now()
        if len(self._seen) > CLOCKS_MAX:
            del self._seen[next(iter(self._seen))]

    def is_own(self, reading: Reading) -> bool:
        """Return whether a reading is from this node's running boot clock. A restored virtual machine sets it back."""
        return reading.clock_id == self._clock_id and reading.boot_ms <= self.now() * 1000

    def seconds_since(self, reading: Reading) -> float:
        """Return a time that has surely passed since a reading (rule E9)."""
        if self.is_own(reading):
            return self.now() - reading.boot_ms / 1000
        if self.is_alone():
            wall_seconds = reading.wall_ms / 1000
            return max(0.0, self.now() + self._wall_offset - wall_seconds) if wall_seconds >= WALL_SECONDS_MIN else 0.0
        seen_ms, seen_at = self._seen.get(reading.clock_id, (-1, 0.0))
        if seen_ms < reading.boot_ms:
            return 0.0
        return (seen_ms - reading.boot_ms) / 1000 + self.now() - seen_at

    def outlasts(self, checkpoint: Checkpoint, seconds: float) -> bool:
        """Return whether a checkpoint counts on the running boot clock, and has more than `seconds` left."""
        reading = checkpoint.reading
        return self.is_own(reading) and self.seconds_since(reading) + seconds < checkpoint.remaining_ms / 1000


def stored_checkpoint(machine: RangeStateMachine, lease_id: int) -> Checkpoint | None:
    """Return the checkpoint of a lease, if it has one."""
    value = machine.mvcc.get_deadline(record_range_key(lease_id))
    return None if value is None else unpack_checkpoint(value)


def unpack_checkpoint(row: bytes) -> Checkpoint:
    """Decode the checkpoint at the end of a deadline row."""
    *reading, remaining_ms = _CHECKPOINT.unpack_from(row, -_CHECKPOINT.size)
    return Checkpoint(Reading(*reading), remaining_ms)


def store_checkpoint(machine: RangeStateMachine, lease_id: int, checkpoint: Checkpoint | None) -> None:
    """Replace or erase the checkpoint of a lease, while an entry is applied."""
    value = None
    if checkpoint is not None:
        machine.leader_observer.on_clock_reading(checkpoint.reading.clock_id, checkpoint.reading.boot_ms)
        value = _CHECKPOINT.pack(*checkpoint.reading, checkpoint.remaining_ms)
    machine.mvcc.set_deadline(record_range_key(lease_id), value)


def checkpoints_in(header: Sequence[int]) -> list[Checkpoint]:
    """Decode the numbers of an entry header: a reading, and then the remaining time of each lease."""
    clock_id, boot_ms, wall_ms, *remaining = header
    reading = Reading(clock_id, boot_ms, wall_ms)
    return [Checkpoint(reading, remaining_ms) for remaining_ms in remaining]
