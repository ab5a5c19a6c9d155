"""The graph of which sessions wait for which, in which the placement driver's leader finds deadlocks (rule N6)."""

from math import inf
from typing import Final, NamedTuple

WAITS_MAX: Final = 65_536
FORGET_SECONDS: Final = 5.0  # A wait that was not reported again for this long has ended.


class _Wait(NamedTuple):
    """The last report of one wait. `blockers` maps each party to the time of the first report that named it."""

    wait_id: int
    reported_at: float
    confirmed_at: float  # the time of the report before, after which the party has seen its blockers again
    blockers: dict[bytes, float]


class WaitGraph:
    """The waits by party, in the order of their last report.

    No one reports the end of a wait. A cycle therefore counts only if all its edges are known to have existed at one
    time: each was seen again after the last of them had appeared. A report can arrive late, so it shows only that its
    edges outlasted the party's report before.
    """

    def __init__(self) -> None:
        self._waits: dict[bytes, _Wait] = {}

    def report(self, party: bytes, wait_id: int, blockers: tuple[bytes, ...], now: float) -> tuple[bytes, ...]:
        """Record a wait. If it is part of a deadlock, forget it and return the cycle, so that only one member fails."""
        waits = self._waits
        while waits and (len(waits) > WAITS_MAX or now - next(iter(waits.values())).reported_at > FORGET_SECONDS):
            del waits[next(iter(waits))]
        earlier = waits.pop(party, None)
        if earlier is None or earlier.wait_id != wait_id:
            earlier = _Wait(wait_id, -inf, -inf, {})
        # A party blocks itself only with a lock of an earlier transaction whose release was lost. That lock expires.
        since = {each: earlier.blockers.get(each, now) for each in blockers if each != party}
        waits[party] = _Wait(wait_id, reported_at=now, confirmed_at=earlier.reported_at, blockers=since)
        cycle = self._find_cycle(party, now)
        if cycle:
            del waits[party]
        return cycle

    def _find_cycle(self, party: bytes, now: float) -> tuple[bytes, ...]:
        """Search for a path back to `party`. Each path carries the interval in which all its edges existed."""
        pending: list[tuple[tuple[bytes, ...], float, float]] = [((party,), -inf, now)]
        visited = {party}
        while pending:
            path, earliest, latest = pending.pop()
            wait = self._waits.get(path[-1])
            if wait is None:
                continue
            latest = min(latest, wait.confirmed_at)
            for blocker, since in wait.blockers.items():
                if max(earliest, since) > latest:
                    continue
                if blocker == party:
                    return path
                if blocker not in visited:
                    visited.add(blocker)
                    pending.append(((*path, blocker), max(earliest, since), latest))
        return ()
