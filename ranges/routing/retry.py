"""The router's retry policy: the choice of the next node, the RPC timeout, the backoff delay and the outcome."""

from collections.abc import Callable
from typing import Any

from argosy.node.base.codec import FastStruct, Message
from argosy.node.base.coroutine import LOCAL_NODE, Sleep

RPC_TIMEOUT_SECONDS_MAX = 4.0
RETRY_DELAY_SECONDS_MIN = 0.005
RETRY_DELAY_SECONDS_MAX = 0.1
# In an outage that outlasts a failover, the delay is this fraction of the outage's duration so far.
OUTAGE_DELAY_FRACTION = 0.1
OUTAGE_DELAY_SECONDS_MAX = 0.5
OUTAGE_EXPIRY_SECONDS = 2.0  # after this long without a failed attempt, the next failure starts a new outage
REDIRECTS_MAX = 4  # redirects before the placement driver is asked for a newer descriptor
# Outage delays leave time for this many attempts, enough to try each replica and the placement driver.
ATTEMPTS_MIN = 2 * REDIRECTS_MAX


class SendResult(FastStruct):
    """The outcome of all attempts to send one request.

    `reply` is the reply to the last attempt, or None if none arrived in time. `ambiguous` counts the attempts without a
    definite reply, each of which may still be executed at any later time. `range_version` is the largest version under
    which an attempt was sent.
    """

    reply: Any = None
    ambiguous: int = 0
    range_version: int = 0
    reason: str = ""  # for error messages: why the leader refused, such as a full disk or overload
    failure: Message | None = None  # the internal error that has ended the attempts of a node's router

    def with_reply(self, reply: Message) -> "SendResult":
        """Set the reply, and return this result."""
        self.reply = reply
        return self


class RetryState(FastStruct):
    """The retry state of one request: unresponsive nodes, the next node to try, and the current timeout and delay."""

    rng: Callable[[], float]
    timeout: float
    unresponsive: set[int]
    cursor: int = -1
    timeout_count: int = 0
    redirect_count: int = 0
    _skipped_delay: bool = False
    _used_fallback: bool = False
    _delay: float = RETRY_DELAY_SECONDS_MIN

    def next_node(
        self, hint: int, nodes: tuple[int, ...], fallback_nodes: Callable[[], tuple[int, ...]] | None = None
    ) -> int:
        """Return the node to try next: the leader `hint` if there is one, and otherwise each of `nodes` in turn.

        An unresponsive node is skipped once. If all are unresponsive and `fallback_nodes` is given, alternate between
        `LOCAL_NODE` and a random fallback node.
        """
        if hint and hint not in self.unresponsive:
            return hint
        self.unresponsive.discard(hint)
        for _ in nodes:
            self.cursor += 1
            node = nodes[self.cursor % len(nodes)]
            if node != hint and node not in self.unresponsive:
                return node
        self._used_fallback = fallback_nodes is not None and not self._used_fallback
        if self._used_fallback:
            return LOCAL_NODE
        self.unresponsive.clear()
        if fallback_nodes is not None and (fallbacks := fallback_nodes()):
            return fallbacks[int(self.rng() * len(fallbacks))]
        return hint or (nodes[self.cursor % len(nodes)] if nodes else LOCAL_NODE)

    def record_timeout(self, node: int) -> bool:
        """Record a timeout after which the next attempt goes to another node.

        Returns True every second time, when the route should be looked up again.
        """
        self.unresponsive.add(node)
        self.extend_timeout()
        return self.timeout_count % 2 == 0

    def extend_timeout(self) -> None:
        """Count a timeout, and double the next one so that a slow leader is not mistaken for a dead one."""
        self.timeout_count += 1
        self.timeout = min(self.timeout * 2, max(self.timeout, RPC_TIMEOUT_SECONDS_MAX))

    def record_hint(self, node: int, leader: int) -> None:
        """Record which leader a node has named, or 0 for none.

        A node that names none may be cut off from the leader, and would delay the next attempt as well. A leader that
        still has followers is worth another attempt, even if it has not responded.
        """
        if leader:
            self.unresponsive.discard(leader)
        else:
            self.unresponsive.add(node)

    def record_redirect(self) -> bool:
        """Record a redirect. Returns True every `REDIRECTS_MAX` times, when the route should be looked up again.

        The leader may be on a node that the cached descriptor does not list.
        """
        self.redirect_count += 1
        return self.redirect_count % REDIRECTS_MAX == 0

    def try_skip_delay(self) -> bool:
        """Return whether to follow a redirect at once. Never twice in a row, as two nodes may point to each other."""
        self._skipped_delay = not self._skipped_delay
        return self._skipped_delay

    def next_delay(self) -> float:
        """Return the nominal delay before the next attempt, in seconds. It doubles up to a maximum."""
        self._skipped_delay = False
        self._delay = min(self._delay * 2, RETRY_DELAY_SECONDS_MAX)
        return self._delay


class Backoff:
    """The retry delays of one router, jittered to between 0.5 and 1.5 times their nominal length.

    Delays of one router end at the same time where possible. A hundred callers waiting for a leader then retry in one
    frame, which costs the electing nodes one step. The jitter keeps different routers apart.

    The delay for a group without a leader grows with the duration of the outage, as seen by all callers of the router.
    Otherwise each of a thousand callers arriving during an election would try four times in its first 70 ms, and then
    ten times a second for the rest of the outage.
    """

    __slots__ = ("_latest_wakeup", "_now", "_rng", "outages")

    def __init__(self, rng: Callable[[], float], now: Callable[[], float]) -> None:
        self._rng, self._now = rng, now
        self._latest_wakeup = 0.0  # the latest end of any delay so far
        # Group id -> times of the first and the latest failure, ordered by the latest.
        self.outages: dict[int, tuple[float, float]] = {}

    def end_outage(self, group_id: int) -> None:
        """Record that the group's leader has answered."""
        self.outages.pop(group_id, None)

    def sleep(self, retry: RetryState, deadline: float, leaderless_group: int | None = None) -> Sleep:
        """Return the next delay of a request. `leaderless_group` is the group whose leader it failed to reach."""
        now, delay = self._now(), retry.next_delay()
        if leaderless_group is not None:
            delay = max(delay, min(self._outage_delay(leaderless_group, now), (deadline - now) / ATTEMPTS_MIN))
        seconds = self._latest_wakeup - now
        if not 0.5 * delay <= seconds <= 1.5 * delay:
            seconds = delay * (0.5 + self._rng())
            self._latest_wakeup = max(self._latest_wakeup, now + seconds)
        # A delay that nearly reaches the deadline ends safely after it. An attempt sent without time for its reply
        # would leave the outcome ambiguous.
        if now + seconds + min(delay, RETRY_DELAY_SECONDS_MAX) / 2 > deadline:
            seconds = max(0.0, deadline - now) + RETRY_DELAY_SECONDS_MIN
        return Sleep(seconds)

    def _outage_delay(self, group_id: int, now: float) -> float:
        """Record a failure to reach the group's leader, and return a delay based on the duration of the outage."""
        outages = self.outages
        while outages and now - outages[oldest := next(iter(outages))][1] > OUTAGE_EXPIRY_SECONDS:
            del outages[oldest]  # the group may be gone and never answer again
        first, _ = outages.pop(group_id, (now, now))
        outages[group_id] = first, now
        elapsed = now - first
        return min(elapsed, max(RETRY_DELAY_SECONDS_MAX, OUTAGE_DELAY_FRACTION * elapsed), OUTAGE_DELAY_SECONDS_MAX)
