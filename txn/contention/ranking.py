"""A node's most contended keys, in bounded memory."""

from math import exp
from typing import Final

from argosy.txn.contention.messages import RANKED_KEYS_MAX, ContendedKey

AVERAGING_SECONDS: Final = 60.0  # the time constant of the moving averages
FORGET_SECONDS: Final = 600.0  # A key without contention for this long is no longer listed.
TURN_WEIGHT_SECONDS: Final = 0.001  # A turn ranks like this much waiting, since it may stand for a wasted attempt.


class _Totals:
    """Exponentially decaying sums of one key's turns and waiting time."""

    def __init__(self, now: float) -> None:
        self.turns = self.waited_seconds = 0.0
        self.updated_at = now

    def decay(self, now: float) -> float:
        return exp((self.updated_at - now) / AVERAGING_SECONDS)

    def score(self, now: float) -> float:
        return (self.waited_seconds + self.turns * TURN_WEIGHT_SECONDS) * self.decay(now)


class ContentionRanking:
    """The totals of at most RANKED_KEYS_MAX keys. A full table drops its lower half, which amortizes the sort."""

    def __init__(self) -> None:
        self.totals: dict[bytes, _Totals] = {}

    def record(self, key: bytes, turns: int, waited_seconds: float, now: float) -> None:
        """Add turns and waiting time to a key."""
        totals = self.totals.get(key)
        if totals is None:
            if len(self.totals) >= RANKED_KEYS_MAX:
                self.totals = dict(self._ranked(now)[: RANKED_KEYS_MAX // 2])
            totals = self.totals[key] = _Totals(now)
        decay = totals.decay(now)
        totals.turns = totals.turns * decay + turns
        totals.waited_seconds = totals.waited_seconds * decay + waited_seconds
        totals.updated_at = now

    def top(self, limit: int, now: float, waiting: dict[bytes, int]) -> tuple[ContendedKey, ...]:
        """Return the most contended keys. `waiting` has the present length of each queue."""
        rows = []
        for key, totals in self._ranked(now)[:limit]:
            scale = totals.decay(now) / AVERAGING_SECONDS
            rows.append(ContendedKey(key, totals.turns * scale, totals.waited_seconds * scale, waiting.get(key, 0)))
        return tuple(rows)

    def _ranked(self, now: float) -> list[tuple[bytes, _Totals]]:
        recent = [item for item in self.totals.items() if now - item[1].updated_at < FORGET_SECONDS]
        return sorted(recent, key=lambda item: -item[1].score(now))
