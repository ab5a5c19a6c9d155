"""The end of a wait, on the client's clock."""

from math import inf
from typing import Final

from argosy.ranges.routing.router import Router

# A long wait wakes this often to look at its lease. That sends no request.
WAKE_SECONDS: Final = 1.0


class Deadline:
    """The time `timeout` seconds from now, or never. Create it in a coroutine, because only a step sets the clock."""

    def __init__(self, router: Router, timeout: float | None) -> None:
        self._router = router
        self._at = inf if timeout is None else router.now() + timeout

    @property
    def remaining(self) -> float:
        """The seconds that are left, which may be infinite."""
        return max(0.0, self._at - self._router.now())

    @property
    def passed(self) -> bool:
        """Whether no time is left."""
        return self._router.now() >= self._at

    @property
    def next_wait(self) -> float:
        """The length of the next part of the wait."""
        return min(self.remaining, WAKE_SECONDS)
