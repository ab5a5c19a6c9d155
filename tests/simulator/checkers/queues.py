"""The checkers of work queues and of unique ids (rules D5 and D6 of `docs/internals/coordination.md#recipes`)."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from argosy.testing.checkers.history import Outcome, Violation


@dataclass(slots=True)
class Delivery:
    """One successful `take`. No other consumer may get the item before `hidden_until`."""

    number: int
    taken_at: float
    hidden_until: float
    acknowledged: bool = False


class QueueChecker:
    """Checks that every item is consumed exactly once, and that claims exclude each other. Values must be unique.

    It also checks that no item is early, and that an item becomes a dead letter after exactly `max_deliveries`. `takes`
    counts the calls that may have claimed an item, including those whose caller never saw it.
    """

    def __init__(self, max_deliveries: int = 1_000) -> None:
        self.takes = 0
        self.dead_letters: set[bytes] = set()
        self._max_deliveries = max_deliveries
        self._due: dict[bytes, float] = {}
        self._puts: dict[bytes, Outcome] = {}
        self._deliveries: defaultdict[bytes, list[Delivery]] = defaultdict(list)
        self._consumed: Counter[bytes] = Counter()
        self._maybe_consumed: set[bytes] = set()

    def record_put(self, value: bytes, outcome: Outcome) -> None:
        """Add a put."""
        self._puts[value] = outcome

    def record_due(self, value: bytes, due: float) -> None:
        """Add the earliest time at which an item may be delivered."""
        self._due[value] = due

    def check_delivery(self, value: bytes, number: int, now: float) -> None:
        """Raise `Violation` if an item is taken or popped too early or too often."""
        if now < self._due.get(value, now):
            raise Violation(f"queue item {value!r} was delivered at {now:.4f}, but is due at {self._due[value]:.4f}")
        if number > self._max_deliveries:
            raise Violation(f"queue item {value!r} had delivery {number} of at most {self._max_deliveries}")

    def record_delivery(self, value: bytes, delivery: Delivery) -> None:
        """Add a delivery, which the workload may still update."""
        self.check_delivery(value, delivery.number, delivery.taken_at)
        self._deliveries[value].append(delivery)

    def record_consumption(self, value: bytes, outcome: Outcome = Outcome.OK) -> None:
        """Add an acknowledgement or a pop."""
        if outcome is Outcome.OK:
            self._consumed[value] += 1
        elif outcome is Outcome.UNKNOWN:
            self._maybe_consumed.add(value)

    def check(self) -> None:
        """Raise `Violation`. The queue must have been drained."""
        for value in (*self._consumed, *self._deliveries):
            if self._puts.get(value, Outcome.FAILED) is Outcome.FAILED:
                raise Violation(f"queue item {value!r} was delivered, but its put had failed")
        for value, outcome in self._puts.items():
            if self._consumed[value] > 1:
                raise Violation(f"queue item {value!r} was consumed {self._consumed[value]} times")
            if outcome is Outcome.OK and not self._consumed[value] and value not in self._maybe_consumed:
                raise Violation(f"queue item {value!r} was lost")
        for value, deliveries in self._deliveries.items():
            for first, second in pairwise(sorted(deliveries, key=lambda each: each.number)):
                if first.number == second.number or second.taken_at < first.hidden_until:
                    raise Violation(f"queue item {value!r} was taken while it was claimed: {first}, {second}")
                if first.acknowledged:
                    raise Violation(f"queue item {value!r} was acknowledged under an old claim: {first}, {second}")
        unseen = self.takes - sum(map(len, self._deliveries.values()))
        missing = sum(self._max_deliveries - len(self._deliveries[value]) for value in self.dead_letters)
        if self.dead_letters and missing > unseen:
            raise Violation(f"the dead letters lack {missing} deliveries, but only {unseen} calls had no known result")


def check_ids(calls: Iterable[tuple[int, float, float]]) -> None:
    """Raise `Violation` unless the ids are unique and follow real time. Each call is (id, begin, end)."""
    latest_begin, previous = float("-inf"), None
    for number, begin, end in sorted(calls):
        if number == previous:
            raise Violation(f"id {number} was returned twice")
        if end < latest_begin:
            raise Violation(f"id {number} was returned at {end:.4f}, before the call for a lower id began")
        latest_begin, previous = max(latest_begin, begin), number
