"""The rate limit of a node's cluster events: a few lines per flush, with counts for the events that do not fit."""

from collections import Counter
from collections.abc import Callable
from enum import Enum
from typing import Any

LINES_PER_FLUSH_MAX = 5  # This includes the summary line.
SUMMARY_EVENT = "more events"


class Event(Enum):
    """The names of the events, from the most important to the least. Log parsers depend on these values."""

    NODE_JOINED = "node joined"
    NODE_STATE_CHANGED = "node changed state"
    NODE_RESTARTED = "node restarted"
    PD_LEADERSHIP_GAINED = "became placement driver leader"
    PD_LEADERSHIP_LOST = "stopped being placement driver leader"
    HOT_SPOT = "hot spot"
    RANGE_SPLIT = "range split"
    RANGE_MERGED = "range merged"
    REPLICA_MOVED = "replica moved"
    REPLICA_ADDED = "replica added"
    REPLICA_REMOVED = "replica removed"
    SNAPSHOT_RESTORED = "restored snapshot"
    REPLICA_DELETED = "deleted local replica"
    LEADERSHIP_GAINED = "became range leader"
    LEADERSHIP_LOST = "stopped being range leader"


class EventLog:
    """A buffer of the events since the last flush. It counts all of them, and keeps the first few of each kind.

    `log` needs the method `info`. Only `flush` calls it. `poll` runs before each flush, to add the events that no
    callback reports. `on_event` gets the name and fields of every event, without a rate limit.
    """

    def __init__(self, log: Any) -> None:
        self._log = log
        self.poll: Callable[[], None] = lambda: None
        self.on_event: Callable[[str, dict[str, object]], None] = lambda name, fields: None
        self._counts: Counter[Event] = Counter()
        self._kept: list[tuple[Event, dict[str, object]]] = []  # These are in the order in which they happened.
        self._replayed = 0

    def add(self, event: Event, **fields: object) -> None:
        """Record an event. Text in `fields` must already be escaped."""
        self.on_event(event.value, fields)
        self._counts[event] += 1
        if self._counts[event] <= LINES_PER_FLUSH_MAX:
            self._kept.append((event, fields))

    def add_replayed(self) -> None:
        """Count an event from before this node's start. It has probably been logged already, so it gets no line."""
        self._replayed += 1

    def flush(self) -> None:
        """Log the buffered events. Each one either gets a line of its own or is counted in a shared line."""
        self.poll()
        counts, kept, replayed = self._counts, self._kept, self._replayed
        self._counts, self._kept, self._replayed = Counter(), [], 0
        if replayed:
            self._log.info("replayed changes from before the restart", count=replayed)
        quotas = _line_quotas(counts, LINES_PER_FLUSH_MAX - bool(replayed))
        for event, fields in kept:
            if quotas[event]:
                quotas[event] -= 1
                counts[event] -= 1
                self._log.info(event.value, **fields)
        if counts.total():
            self._log.info(SUMMARY_EVENT, counts={event.value: counts[event] for event in Event if counts[event]})


def _line_quotas(counts: Counter[Event], lines: int) -> Counter[Event]:
    """Return how many events of each kind get a line of their own, if there are `lines` lines including the summary.

    The kinds that fit in full come first, so that a thousand splits do not hide the one move among them. The lines that
    remain show the first events of the other kinds. A few of many leadership changes would tell the reader nothing.
    """
    if counts.total() <= lines:
        return counts.copy()
    quotas: Counter[Event] = Counter()
    for event in Event:
        if quotas.total() + counts[event] < lines:
            quotas[event] = counts[event]
    for event in Event:
        if not quotas[event] and event not in (Event.LEADERSHIP_GAINED, Event.LEADERSHIP_LOST):
            quotas[event] = min(counts[event], lines - 1 - quotas.total())
    return quotas
