"""The rules by which a node decides that a gateway is hung or keeps stopping. This module does no I/O."""

from collections import deque
from math import inf
from typing import Final, NamedTuple

HEARTBEAT_SECONDS: Final = 0.5
POLL_SECONDS: Final = 1.0  # the supervisor's wait for a heartbeat
SILENT_SECONDS: Final = 5.0  # A gateway without a heartbeat for this long is reported.
HUNG_SECONDS_MIN: Final = 30.0
HUNG_SECONDS_MAX: Final = 480.0
HANG_MEMORY_SECONDS: Final = 1_800.0  # After this long without a hang, the limit is HUNG_SECONDS_MIN again.
RESTART_SECONDS_MIN: Final = 0.1
RESTART_SECONDS_MAX: Final = 10.0  # A process that has run for this long resets the backoff.
UNSTABLE_EXITS: Final = 3  # A gateway with this many exits in the window is reported, even while it runs.
UNSTABLE_WINDOW_SECONDS: Final = 120.0


class CpuUsage(NamedTuple):
    """The CPU time that a process has used, and whether one of its threads is running or waits for a core."""

    seconds: float
    is_runnable: bool


class Watchdog:
    """The health of one gateway, across its processes.

    1. Silence is counted in polls, not read from the clock. A pause of the whole node therefore counts as one poll.
    2. A runnable process is charged only the CPU time that it got. Starvation is then no hang, but an endless loop is.
    3. Each hang doubles the limit, so that work that is merely too slow for it succeeds in the end.
    4. A process that is busy with its start is not silent. Its port holds the connections that arrive meanwhile.
    """

    def __init__(self) -> None:
        self.exits = self.hangs = 0
        self._is_down = False  # A process has exited, and its successor has sent no heartbeat yet.
        self._is_starting = False
        self._exit_times: deque[float] = deque([-inf] * UNSTABLE_EXITS, maxlen=UNSTABLE_EXITS)
        self._exit_reason = ""
        self._started_at = self._hung_at = -inf
        self._pause = 0.0
        self._silent_seconds = self._charged_seconds = 0.0
        self._cpu_seconds: float | None = None  # at the previous poll of this silence
        self._limit = HUNG_SECONDS_MIN

    @property
    def is_silent(self) -> bool:
        """Whether the running process has missed enough heartbeats to be reported."""
        return self._silent_seconds >= SILENT_SECONDS

    def on_start(self, now: float) -> None:
        """Record the start of a process."""
        self._started_at = now
        self._is_starting = True

    def on_heartbeat(self) -> None:
        """Record that the process runs its event loop."""
        self._is_down = self._is_starting = False
        self._end_silence()

    def on_silence(self, now: float, usage: CpuUsage | None) -> bool:
        """Record a poll without a heartbeat. Returns True if the process must be killed. `usage` is None if unknown."""
        charge = POLL_SECONDS
        if usage is not None:
            if usage.is_runnable:
                charge = 0.0 if self._cpu_seconds is None else min(charge, usage.seconds - self._cpu_seconds)
            self._cpu_seconds = usage.seconds
        if not (self._is_starting and usage is not None and usage.is_runnable):
            self._silent_seconds += POLL_SECONDS
        self._charged_seconds += charge
        if now - self._hung_at > HANG_MEMORY_SECONDS:
            self._limit = HUNG_SECONDS_MIN
        if self._charged_seconds < self._limit:
            return False
        self.hangs += 1
        self._hung_at, self._limit = now, min(2 * self._limit, HUNG_SECONDS_MAX)
        return True

    def on_exit(self, now: float, reason: str) -> float:
        """Record the end of a process, or a failure to start one. Returns the seconds to wait before the next start."""
        self.exits += 1
        self._is_down, self._exit_reason = True, reason
        self._exit_times.append(now)
        self._end_silence()
        previous = 0.0 if now - self._started_at >= RESTART_SECONDS_MAX else self._pause
        self._pause = min(max(2 * previous, RESTART_SECONDS_MIN), RESTART_SECONDS_MAX)
        return self._pause

    def problem(self, now: float) -> str:
        """Return what is wrong as the predicate of a sentence, or an empty string."""
        if self.is_silent:
            return f"has not responded for {self._silent_seconds:.0f} s"
        if now - self._exit_times[0] < UNSTABLE_WINDOW_SECONDS:
            return f"keeps stopping ({self._exit_reason})"
        return f"has stopped ({self._exit_reason}) and is being restarted" if self._is_down else ""

    def _end_silence(self) -> None:
        self._silent_seconds = self._charged_seconds = 0.0
        self._cpu_seconds = None
