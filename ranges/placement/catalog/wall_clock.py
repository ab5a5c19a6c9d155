"""The detection of steps of the wall clock, by comparison with the monotonic clock (rules O7 and O8)."""

from collections.abc import Callable
from math import inf
from typing import Final

# A smaller difference may only be the duration of the store's step. A sample's interval covers it.
STEP_SECONDS_MIN: Final = 1.0


class WatchedClock:
    """A node's wall clock. `stepped_ms` is the sum of the known steps, continued from the newest stored period."""

    def __init__(self, read: Callable[[], float] = float) -> None:
        self.read = read
        self._last_now = 0.0
        self._offset = -inf  # from the monotonic clock, at the last reading
        self._confirmed_offset = -inf  # A stall after `now` was read looks like a step forward, but only once.
        self._peak = -inf
        self._behind_leader_seconds = 0.0
        self.stepped_ms = 0
        self.has_unstored_step = False

    @property
    def is_watched(self) -> bool:
        """Whether steps are being measured, which begins when the node first hears from a leader or leads."""
        return self._offset > -inf

    def continue_from(self, stepped_ms: int, leader_time: float) -> None:
        """Adopt the steps that a leader has stored, and add the known difference from its clock.

        A late log entry makes this clock seem ahead. That direction therefore counts only as far as it was measured.
        """
        ahead_seconds = self.read() - leader_time
        ahead_ms = round(ahead_seconds * 1000) if self.is_watched and abs(ahead_seconds) > STEP_SECONDS_MIN else 0
        ahead_ms = min(ahead_ms, max(0, self.stepped_ms - stepped_ms))
        self.stepped_ms = stepped_ms + ahead_ms
        self.has_unstored_step = False
        self._peak = -inf
        self._behind_leader_seconds = max(0, -ahead_ms) / 1000

    def unstepped(self, now: float) -> float:
        """Return what this clock would have shown at `now` without its known steps. Call `latest` first."""
        return now + self._offset - self.stepped_ms / 1000

    def compare(self, asked_at: float, leader_unstepped: float) -> None:
        """Count it as a step forward if this clock is ahead of the leader's, which was read after `asked_at`."""
        ahead_seconds = self.unstepped(asked_at) - leader_unstepped  # A slow round trip only lowers this.
        if ahead_seconds > STEP_SECONDS_MIN:
            self.stepped_ms += round(ahead_seconds * 1000)

    def forget_peak(self) -> None:
        """Begin a new interval for `latest`, in which this node leads."""
        self._peak = -inf
        self._behind_leader_seconds = 0.0

    def latest(self, now: float) -> float:
        """Read the clock, and return the latest time that it or the leader's can have shown since `forget_peak`."""
        wall_time = self.read()
        expected = now + self._offset
        if STEP_SECONDS_MIN < abs(wall_time - expected) < inf:
            self.stepped_ms += round((wall_time - expected) * 1000)
            self.has_unstored_step = True
        reached = max(self._last_now + self._offset, now + self._confirmed_offset)
        self._peak = max(self._peak, reached + self._behind_leader_seconds)
        earlier_offset = self._offset if now > self._last_now else self._confirmed_offset
        self._offset = wall_time - now
        self._confirmed_offset = min(earlier_offset, self._offset)
        self._last_now = now
        return self._peak if self._peak > wall_time + STEP_SECONDS_MIN else wall_time
