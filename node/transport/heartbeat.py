"""Failure detection for connections, by missed heartbeats. Nodes and clients share it, and it does no I/O.

A connection is watched from the moment something is sent on it until any bytes come back. An idle connection therefore
costs nothing, and a node never watches a client, which may leave its socket unread between calls. Each beat without
incoming bytes is a missed heartbeat:

    PROBE_AFTER    Every further beat sends a probe, which the peer answers at once.
    SUSPECT_AFTER  The connection is suspect. Most requests in flight are given up, and new ones go through a third
                   node. It stays open, because the peer may only be paused or busy. It is closed as soon as TCP also
                   reports that nothing is acknowledged: the kernel of a paused or busy peer still acknowledges, and a
                   partition does not.
    CLOSE_AFTER    The connection is closed in any case. This covers TCP proxies, and systems without such a report.

Beats are counted instead of seconds, so a pause of this process counts as one beat however long it lasts. A peer
that is known to pause becomes suspect later by its margin (node/base/pauses.py), because a detour would not help.
"""

from collections.abc import Callable
from math import inf
from typing import Final, NamedTuple

HEARTBEAT_INTERVAL_SECONDS: Final = 0.15
PROBE_AFTER: Final = 2
# The first beat may come at once, so this is 0.6 to 0.75 s: less than the first timeout of a request.
SUSPECT_AFTER: Final = 5
CLOSE_AFTER: Final = 67  # About 10 s, the deadline of a request.
# The payloads of heartbeats that need no answer. A probe carries the number of missed beats instead.
ALIVE: Final = 0  # The answer to a probe.
RECEIVING: Final = 1  # A large frame is still arriving, so its sender should keep waiting for the reply.

assert RECEIVING < PROBE_AFTER, "a probe must differ from the other heartbeats"


def reason_to_close(missed: int, unacknowledged: bool) -> str:
    """Return why a connection with so many missed beats must be closed, or an empty string if it stays open."""
    if missed >= SUSPECT_AFTER and unacknowledged:
        return "heartbeats are not answered and packets are not acknowledged: check the network and its firewalls"
    if missed >= CLOSE_AFTER:
        return f"heartbeats have not been answered for {CLOSE_AFTER * HEARTBEAT_INTERVAL_SECONDS:.0f} s"
    return ""


class _ProbeSeries(NamedTuple):
    """A series of probes with rising counts: when the first and the latest arrived, and the latest count."""

    first_at: float
    latest_at: float
    missed: int


class FailureDetector:
    """The missed heartbeats of all connections of one process.

    `suspects` holds the connections that have missed at least SUSPECT_AFTER beats, and those that work in one direction
    only. The transport closes a connection when it is asked to send a probe for which `reason_to_close` gives a reason.
    `on_suspect` is called with each connection that has become suspect.
    """

    def __init__(self) -> None:
        self.suspects: set[int] = set()
        self.wake_at = inf  # The time at which `tick` is due.
        self.margin: Callable[[int], float] = lambda conn_id: 0.0
        self.on_suspect: Callable[[int], None] = lambda conn_id: None
        self._missed: dict[int, int] = {}
        self._receiving: set[int] = set()
        self._probes: dict[int, _ProbeSeries] = {}

    def watch(self, conn_id: int, now: float) -> None:
        """Watch a connection until something arrives on it."""
        if conn_id not in self._missed:
            self._missed[conn_id] = 0
            if self.wake_at > now + HEARTBEAT_INTERVAL_SECONDS:
                self.wake_at = now + HEARTBEAT_INTERVAL_SECONDS

    def clear(self, conn_id: int) -> float:
        """Stop watching a connection, because a frame has arrived on it or it is closed.

        Returns for how long its probes have had no answer, not counting the pauses of this process.
        """
        missed = self._missed.pop(conn_id, 0)
        if missed >= SUSPECT_AFTER and not self._is_one_way(conn_id):
            self.suspects.discard(conn_id)
        if self._receiving:
            self._receiving.discard(conn_id)
        return (missed - PROBE_AFTER) * HEARTBEAT_INTERVAL_SECONDS if missed > PROBE_AFTER else 0.0

    def on_probe(self, conn_id: int, missed: int, now: float) -> None:
        """Record a probe from another node. If its count keeps rising despite the answers, the peer receives nothing.

        The probes that pile up during a pause of this process arrive together, so they do not look like that.
        """
        last = self._probes.get(conn_id)
        self._probes[conn_id] = _ProbeSeries(
            now if last is None or missed <= last.missed else last.first_at, now, missed
        )
        # By the next beat, a request may have timed out and been sent this way again.
        if conn_id not in self.suspects and self._is_one_way(conn_id):
            self.suspects.add(conn_id)
            self.on_suspect(conn_id)
        self.wake_at = min(self.wake_at, now + HEARTBEAT_INTERVAL_SECONDS)

    def _is_one_way(self, conn_id: int) -> bool:
        probes = self._probes.get(conn_id)
        return (
            probes is not None
            and probes.latest_at - probes.first_at > (SUSPECT_AFTER - PROBE_AFTER) * HEARTBEAT_INTERVAL_SECONDS
        )

    def on_partial_frame(self, conn_id: int, now: float) -> None:
        """Count part of a frame as a sign of life, and send one back with the next beat.

        The peer's probes are queued behind that frame, so they cannot be answered in time on a slow network.
        """
        self.clear(conn_id)
        self._receiving.add(conn_id)
        self.wake_at = min(self.wake_at, now + HEARTBEAT_INTERVAL_SECONDS)

    def wake_by(self, at: float) -> None:
        """Schedule a beat at `at` if none is scheduled, for a caller that shares this timer."""
        if self.wake_at == inf:
            self.wake_at = at

    def tick(self, now: float) -> list[tuple[int, int]]:
        """Count a missed beat for each watched connection. Returns the heartbeats to send, as (conn_id, payload)."""
        heartbeats = [(conn_id, RECEIVING) for conn_id in sorted(self._receiving)]
        self._receiving.clear()
        for conn_id in self._missed:
            self._missed[conn_id] = missed = self._missed[conn_id] + 1
            if missed >= PROBE_AFTER:
                heartbeats.append((conn_id, missed))
        for conn_id in [
            conn_id
            for conn_id, probes in self._probes.items()
            if now - probes.latest_at > 2 * HEARTBEAT_INTERVAL_SECONDS
        ]:
            del self._probes[conn_id]
        earlier = self.suspects
        self.suspects = {
            conn_id
            for conn_id, missed in self._missed.items()
            if missed >= SUSPECT_AFTER and (missed - SUSPECT_AFTER) * HEARTBEAT_INTERVAL_SECONDS >= self.margin(conn_id)
        }
        self.suspects.update([conn_id for conn_id in self._probes if self._is_one_way(conn_id)])
        self.wake_at = now + HEARTBEAT_INTERVAL_SECONDS if self._missed or self._probes else inf
        for conn_id in sorted(self.suspects - earlier):
            self.on_suspect(conn_id)
        return heartbeats
