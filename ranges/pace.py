"""How a message goes on trying: whom it asks next, how long it waits, how long it pauses.

Owns these choices, for one message and among those of one router. Does not own the sending, nor what a refusal teaches.
Read next: ranges/router.py.
"""

from collections.abc import Callable

from node.flow import HERE, Sleep

TRY_SECONDS_MAX = 4.0
PAUSE_SECONDS_MIN = 0.005
PAUSE_SECONDS_MAX = 0.1
OUTAGE_SHARE = 0.1  # of the time for which a leader is missed already: a pause in an outage longer than a failover
OUTAGE_PAUSE_SECONDS_MAX = 0.5
FORGET_SECONDS = 2.0  # in which nobody has missed a leader: who misses it then has met another outage
REFUSALS_MAX = 4  # answers that nobody leads here, before group 0 is asked whether the replicas are others by now
TRIES_MIN = 2 * REFUSALS_MAX  # for which a pause in an outage leaves time: to ask each replica, and group 0


class Pace:
    """How one message goes on trying: who was silent, whom to ask next, how long to wait and to pause."""

    __slots__ = ("_jumped", "_pause", "_spared", "chance", "place", "refusals", "seconds", "silences", "silent")

    def __init__(self, chance: Callable[[], float], seconds: float, silent: set[int]) -> None:
        self.chance, self.seconds = chance, seconds
        self.place = -1
        self.silences = self.refusals = 0
        self.silent = silent
        self._jumped = self._spared = False
        self._pause = PAUSE_SECONDS_MIN

    def next_node(self, hint: int, nodes: tuple[int, ...], spares: Callable[[], tuple[int, ...]] | None = None) -> int:
        """The leader, if there is a hint; else the nodes in turn. One who was silent is passed over once; where all
        were, and there are `spares`, it is the turn of whoever is at hand, then of one of those, whichever."""
        if hint and hint not in self.silent:
            return hint
        self.silent.discard(hint)
        for _ in nodes:
            self.place += 1
            node = nodes[self.place % len(nodes)]
            if node != hint and node not in self.silent:
                return node
        self._spared = spares is not None and not self._spared
        if self._spared:
            return HERE
        self.silent.clear()
        if spares is not None and (known := spares()):
            return known[int(self.chance() * len(known))]
        return hint or (nodes[self.place % len(nodes)] if nodes else HERE)

    def was_silent(self, node: int) -> bool:
        """Nothing came from there in time; the next wait is longer, so that a slow leader is not taken for a dead one.

        True every second time: routes may be out of date.
        """
        self.silent.add(node)
        self.silences += 1
        self.seconds = min(self.seconds * 2, max(self.seconds, TRY_SECONDS_MAX))
        return self.silences % 2 == 0

    def was_refused(self) -> bool:
        """A replica there does not lead, or its range has moved on. True every few times: who leads may live where our
        descriptor knows nothing of."""
        self.refusals += 1
        return self.refusals % REFUSALS_MAX == 0

    def may_jump(self) -> bool:
        """Go on at once after a refusal that names another place? Not twice in a row: two may name each other."""
        self._jumped = not self._jumped
        return self._jumped

    def pause(self) -> float:
        """About how many seconds pass before the next try: more each time."""
        self._jumped = False
        self._pause = min(self._pause * 2, PAUSE_SECONDS_MAX)
        return self._pause


class Pauses:
    """The pauses of one router, each between half and one and a half times as long as is wanted.

    Where they can they end together: a hundred callers who wait for a leader then try again in one frame, and cost the
    nodes that are electing it one step. Those of different routers end apart, by chance.

    Who misses a group's leader pauses by how long it has been missed, by whomever: short pauses are for what is over at
    once. Else each of a thousand callers who come during an election would try four times in its first 70 ms, and all
    of them ten times a second for as long as an outage lasts.
    """

    __slots__ = ("_chance", "_missed", "_now", "_until")

    def __init__(self, chance: Callable[[], float], now: Callable[[], float]) -> None:
        self._chance, self._now = chance, now
        self._until = 0.0  # the latest end of all so far
        self._missed: dict[int, tuple[float, float]] = {}  # group -> when missed first, and last; in order of the last

    def found(self, group: int) -> None:
        """A group's leader has answered."""
        self._missed.pop(group, None)

    def sleep(self, pace: Pace, until: float, missed: int | None = None) -> Sleep:
        """The next pause of a message whose time ends at `until`; `missed` is the group whose leader it has not met."""
        now, wanted = self._now(), pace.pause()
        if missed is not None:
            wanted = max(wanted, min(self._in_outage(missed, now), (until - now) / TRIES_MIN))
        seconds = self._until - now
        if not 0.5 * wanted <= seconds <= 1.5 * wanted:
            seconds = wanted * (0.5 + self._chance())
            self._until = max(self._until, now + seconds)
        # Surely beyond the end, if it goes that far: a copy that is sent without time for its answer stays open.
        return Sleep(min(seconds, max(0.0, until - now) + PAUSE_SECONDS_MIN))

    def _in_outage(self, group: int, now: float) -> float:
        """About how long who misses this group's leader pauses, by how long it is missed."""
        missed = self._missed
        while missed and now - missed[oldest := next(iter(missed))][1] > FORGET_SECONDS:
            del missed[oldest]  # it may have ended, and never answer
        first, _ = missed.pop(group, (now, now))
        missed[group] = first, now
        passed = now - first
        return min(passed, max(PAUSE_SECONDS_MAX, OUTAGE_SHARE * passed), OUTAGE_PAUSE_SECONDS_MAX)
