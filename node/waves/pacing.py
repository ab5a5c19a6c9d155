"""Waves, in which a saturated node replicates the commands of all its groups together.

A frame, a sync and a request for timestamps cost about as much for one command as for twenty. Commands for many ranges
rarely share them by chance, and the less so the more partners the node has. The rules WV1 to WV5 are in
docs/internals/waves.md.
"""

from collections.abc import Callable, Iterable
from math import inf
from typing import Final

from argosy.node.base.config import BATCH_WAIT_FRACTION
from argosy.node.protocol.state_machine import Request
from argosy.node.replica.context import StoreContext
from argosy.node.replica.replica import Replica
from argosy.node.waves.first_followers import FirstFollowers
from argosy.node.waves.saturation import WAVE_STEPS_MAX, SaturationMeter

WAVE_LATENCIES_MAX: Final = 2.0
WAVE_SECONDS_MAX: Final = 0.5


class Waves:
    """The wave that is in flight, and the wait for the next one.

    1. `awaited` is empty between waves. `replies` holds (connection, request id, body), and is empty then too.
    2. After `advance` or `start`, no command and no reply waits beyond `deadline`.
    """

    def __init__(
        self, store: StoreContext, meter: SaturationMeter, send_reply: Callable[[int, int, bytes], None]
    ) -> None:
        self._store = store
        self._send_reply = send_reply
        self.meter = meter
        self.first_followers = FirstFollowers(store.identity.node)
        self.awaited: list[Replica] = []
        self.replies: list[tuple[int, int, bytes]] = []
        self.deadline = inf
        self._unstamped: Request | None = None
        self._expected_count = 0
        self._started_at = -inf
        self._wait_until = -inf
        self._last_step = 0

    def start(self, group_ids: Iterable[int], unstamped: Request | None) -> None:
        """Begin a wave with the groups that have just got their commands. `unstamped` waits for a timestamp."""
        assert not self.awaited and not self.replies, "the previous wave must have ended"
        store = self._store
        self._expected_count = 0
        replicas = filter(None, map(store.replicas.by_group.get, group_ids))
        if self.meter.idle_until <= store.now:  # Without a wave, nothing would notice a late follower.
            for replica in replicas:
                if replica.raft.leader_state is not None:
                    replica.raft.leader_state.end_deferral()
            return
        self.awaited = self.first_followers.assign(replicas, store.now, may_defer=not self.meter.gather_seconds)
        self._unstamped = unstamped
        self._started_at = store.now
        self._wait_until = store.now + min(WAVE_LATENCIES_MAX * self.meter.latency, WAVE_SECONDS_MAX)
        self._last_step = store.steps + WAVE_STEPS_MAX
        self.deadline = min(self._wait_until, self.meter.idle_until)

    def advance(self, queued: int) -> bool:
        """End the wave if it is complete or late, and return whether the `queued` commands must still wait."""
        store = self._store
        self.meter.update_credit(store.now)
        self.deadline = min(self._wait_until, self.meter.idle_until) if store.steps < self._last_step else store.now
        if self.awaited:
            if self._unstamped is None or self._unstamped.ts:
                self.awaited = [each for each in self.awaited if each.queues is not None and each.queues.proposed]
            if self.awaited and store.now < self.deadline:
                return True
            self._expected_count = queued + len(self.replies)
            self.end()
        return queued < self._expected_count and store.now < self.deadline

    def end(self) -> None:
        """Send the held replies, and let the groups that are still in flight turn to their other followers."""
        store = self._store
        for replica in self.awaited:
            if replica.raft.leader_state is not None:
                self.first_followers.on_late(replica.raft.leader_state)
                store.schedule(replica)
        for conn_id, request_id, body in self.replies:
            self._send_reply(conn_id, request_id, body)
        self.awaited = []
        self.replies = []
        self._unstamped = None
        self._wait_until = min(self.deadline, store.now + BATCH_WAIT_FRACTION * (store.now - self._started_at))
        self.deadline = self._wait_until
