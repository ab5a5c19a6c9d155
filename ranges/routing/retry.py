"""How a message goes on trying: whom it asks next, how long it waits, how long it pauses.

Owns these choices, for one message and among those of one router. Does not own the sending, nor what a refusal teaches.
Read next: ranges/routing/router.py.
"""

from collections.abc import Callable

from argosy.node.base.coroutine import LOCAL_NODE, Sleep

RPC_TIMEOUT_SECONDS_MAX = 4.0
RETRY_DELAY_SECONDS_MIN = 0.005
RETRY_DELAY_SECONDS_MAX = 0.1
# of the time for which a leader is missed already: a pause in an outage longer than a failover
OUTAGE_DELAY_FRACTION = 0.1
OUTAGE_DELAY_SECONDS_MAX = 0.5
OUTAGE_EXPIRY_SECONDS = 2.0  # in which nobody has missed a leader: who misses it then has met another outage
REDIRECTS_MAX = 4  # answers that nobody leads here, before group 0 is asked whether the replicas are others by now
ATTEMPTS_MIN = 2 * REDIRECTS_MAX  # for which a pause in an outage leaves time: to ask each replica, and group 0


class RetryState:
    """How one message goes on trying: who was silent, whom to ask next, how long to wait and to pause."""

    __slots__ = (
        "_delay",
        "_skipped_delay",
        "_used_fallback",
        "cursor",
        "redirect_count",
        "rng",
        "timeout",
        "timeout_count",
        "unresponsive",
    )

    def __init__(self, rng: Callable[[], float], timeout: float, unresponsive: set[int]) -> None:
        self.rng, self.timeout = rng, timeout
        self.cursor = -1
        self.timeout_count = self.redirect_count = 0
        self.unresponsive = unresponsive
        self._skipped_delay = self._used_fallback = False
        self._delay = RETRY_DELAY_SECONDS_MIN

    def next_node(
        self, hint: int, nodes: tuple[int, ...], fallback_nodes: Callable[[], tuple[int, ...]] | None = None
    ) -> int:
        """The leader, if there is a hint; else the nodes in turn. One who was silent is passed over once; where all
        were, and there are `spares`, it is the turn of whoever is at hand, then of one of those, whichever."""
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
        if fallback_nodes is not None and (known := fallback_nodes()):
            return known[int(self.rng() * len(known))]
        return hint or (nodes[self.cursor % len(nodes)] if nodes else LOCAL_NODE)

    def record_timeout(self, node: int) -> bool:
        """Nothing came from there in time; the next wait is longer, so that a slow leader is not taken for a dead one.

        True every second time: routes may be out of date.
        """
        self.unresponsive.add(node)
        self.timeout_count += 1
        self.timeout = min(self.timeout * 2, max(self.timeout, RPC_TIMEOUT_SECONDS_MAX))
        return self.timeout_count % 2 == 0

    def record_redirect(self) -> bool:
        """A replica there does not lead, or its range has moved on. True every few times: who leads may live where our
        descriptor knows nothing of."""
        self.redirect_count += 1
        return self.redirect_count % REDIRECTS_MAX == 0

    def try_skip_delay(self) -> bool:
        """Go on at once after a refusal that names another place? Not twice in a row: two may name each other."""
        self._skipped_delay = not self._skipped_delay
        return self._skipped_delay

    def next_delay(self) -> float:
        """About how many seconds pass before the next try: more each time."""
        self._skipped_delay = False
        self._delay = min(self._delay * 2, RETRY_DELAY_SECONDS_MAX)
        return self._delay


class Backoff:
    """The pauses of one router, each between half and one and a half times as long as is wanted.

    Where they can they end together: a hundred callers who wait for a leader then try again in one frame, and cost the
    nodes that are electing it one step. Those of different routers end apart, by chance.

    Who misses a group's leader pauses by how long it has been missed, by whomever: short pauses are for what is over at
    once. Else each of a thousand callers who come during an election would try four times in its first 70 ms, and all
    of them ten times a second for as long as an outage lasts.
    """

    __slots__ = ("_latest_wakeup", "_now", "_outages", "_rng")

    def __init__(self, rng: Callable[[], float], now: Callable[[], float]) -> None:
        self._rng, self._now = rng, now
        self._latest_wakeup = 0.0  # the latest end of all so far
        self._outages: dict[int, tuple[float, float]] = {}  # group -> when missed first, and last; in order of the last

    def end_outage(self, group_id: int) -> None:
        """A group's leader has answered."""
        self._outages.pop(group_id, None)

    def sleep(self, retry: RetryState, deadline: float, leaderless_group: int | None = None) -> Sleep:
        """The next pause of a message whose time ends at `until`; `missed` is the group whose leader it has not met."""
        now, delay = self._now(), retry.next_delay()
        if leaderless_group is not None:
            delay = max(delay, min(self._outage_delay(leaderless_group, now), (deadline - now) / ATTEMPTS_MIN))
        seconds = self._latest_wakeup - now
        if not 0.5 * delay <= seconds <= 1.5 * delay:
            seconds = delay * (0.5 + self._rng())
            self._latest_wakeup = max(self._latest_wakeup, now + seconds)
        # Surely beyond the end, if it goes that far: a copy that is sent without time for its answer stays open.
        return Sleep(min(seconds, max(0.0, deadline - now) + RETRY_DELAY_SECONDS_MIN))

    def _outage_delay(self, group_id: int, now: float) -> float:
        """About how long who misses this group's leader pauses, by how long it is missed."""
        outages = self._outages
        while outages and now - outages[oldest := next(iter(outages))][1] > OUTAGE_EXPIRY_SECONDS:
            del outages[oldest]  # it may have ended, and never answer
        first, _ = outages.pop(group_id, (now, now))
        outages[group_id] = first, now
        elapsed = now - first
        return min(elapsed, max(RETRY_DELAY_SECONDS_MAX, OUTAGE_DELAY_FRACTION * elapsed), OUTAGE_DELAY_SECONDS_MAX)
