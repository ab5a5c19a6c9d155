"""Checkers for grow-only sets and counters.

Both bound each read from below by the operations that had definitely taken effect before it, and from above by those
that had begun. They do not check the order of concurrent reads, as the linearizability checker does.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import accumulate, pairwise

from argosy.testing.checkers.history import INFINITY, Operation, Outcome, Violation


@dataclass(frozen=True, slots=True)
class SetAdd(Operation):
    """An insertion into a set. No other operation adds the same element."""

    key: bytes
    element: int

    def describe(self) -> str:
        """Describe the set and the element."""
        return f"added {self.element} to {self.key.decode(errors='replace')}"


@dataclass(frozen=True, slots=True)
class SetRead(Operation):
    """An atomic read of all elements of a set."""

    key: bytes
    elements: frozenset[int]

    def describe(self) -> str:
        """Describe the set and the number of elements."""
        return f"read {len(self.elements)} elements of {self.key.decode(errors='replace')}"


class SetChecker:
    """A checker of grow-only sets. The last read of each set must begin after all adds have ended."""

    def __init__(self) -> None:
        self._adds: dict[bytes, dict[int, SetAdd]] = {}
        self._reads: dict[bytes, list[SetRead]] = {}

    def record(self, operation: SetAdd | SetRead) -> None:
        """Record a finished operation. Failed reads are ignored."""
        if isinstance(operation, SetAdd):
            self._adds.setdefault(operation.key, {})[operation.element] = operation
        elif operation.outcome is Outcome.OK:
            self._reads.setdefault(operation.key, []).append(operation)

    def check(self) -> None:
        """Raise `Violation` if an element was lost, or was read without having been added."""
        for key, reads in sorted(self._reads.items()):
            adds = self._adds.get(key, {})
            # The time from which each element must be visible.
            visible_since = {element: add.effective_end for element, add in adds.items()}
            for read in reads:
                self._check_elements_were_added(read, adds)
                for element in read.elements:
                    visible_since[element] = min(visible_since[element], read.end)
            self._check_lost(reads, adds, visible_since)

    def _check_elements_were_added(self, read: SetRead, adds: dict[int, SetAdd]) -> None:
        for element in read.elements:
            add = adds.get(element)
            if add is None:
                raise Violation(f"garbage read: no operation added {element}\n  {read}")
            if add.outcome is Outcome.FAILED or add.begin > read.end:
                raise Violation(f"{element} was read, but its add had failed or not yet begun:\n  {read}\n  {add}")

    def _check_lost(self, reads: Iterable[SetRead], adds: dict[int, SetAdd], visible_since: dict[int, float]) -> None:
        moments = sorted((moment, element) for element, moment in visible_since.items() if moment < INFINITY)
        expected: set[int] = set()
        index = 0
        for read in sorted(reads, key=lambda read: read.begin):
            while index < len(moments) and moments[index][0] < read.begin:
                expected.add(moments[index][1])
                index += 1
            lost = expected - read.elements
            if lost:
                element = min(lost)
                raise Violation(
                    f"{element} was lost after it became visible at {visible_since[element]:.4f}:\n  "
                    f"{adds[element]}\n  {read}"
                )


@dataclass(frozen=True, slots=True)
class CounterIncrement(Operation):
    """An increment by a positive `amount`. `new_value` is the result, or None if it is unknown."""

    key: bytes
    amount: int
    new_value: int | None

    def describe(self) -> str:
        """Describe the counter, the amount and the result."""
        return f"added {self.amount} to {self.key.decode(errors='replace')}, giving {self.new_value}"


@dataclass(frozen=True, slots=True)
class CounterRead(Operation):
    """A read of a counter."""

    key: bytes
    value: int

    def describe(self) -> str:
        """Describe the counter and its value."""
        return f"read {self.key.decode(errors='replace')}={self.value}"


class CounterChecker:
    """A checker of counters, all of which start at 0."""

    def __init__(self) -> None:
        self._increments: dict[bytes, list[CounterIncrement]] = {}
        self._reads: dict[bytes, list[CounterRead]] = {}

    def record(self, operation: CounterIncrement | CounterRead) -> None:
        """Record a finished operation. Failed operations are ignored."""
        if isinstance(operation, CounterIncrement) and operation.outcome is not Outcome.FAILED:
            self._increments.setdefault(operation.key, []).append(operation)
        elif isinstance(operation, CounterRead) and operation.outcome is Outcome.OK:
            self._reads.setdefault(operation.key, []).append(operation)

    def check(self) -> None:
        """Raise `Violation` if an increment was lost, applied twice, or observed out of real-time order."""
        for key in sorted(self._increments.keys() | self._reads.keys()):
            increments, reads = self._increments.get(key, []), self._reads.get(key, [])
            self._check_lost_increments(increments)
            observations: list[tuple[Operation, int, int]] = [(each, each.value, 0) for each in reads]
            for each in increments:
                if each.outcome is Outcome.OK and each.new_value is not None:
                    observations.append((each, each.new_value, each.amount))
            self._check_bounds(increments, observations)
            self._check_monotonic(observations)

    def _check_lost_increments(self, increments: Iterable[CounterIncrement]) -> None:
        """Check that the value intervals of acknowledged increments do not overlap."""
        known = [
            (each.new_value, each) for each in increments if each.outcome is Outcome.OK and each.new_value is not None
        ]
        known.sort(key=lambda row: row[0])
        for (reached, first), (after, second) in pairwise(known):
            if after - second.amount < reached:
                raise Violation(f"one of these increments was lost:\n  {first}\n  {second}")

    def _check_bounds(
        self, increments: Iterable[CounterIncrement], observations: Iterable[tuple[Operation, int, int]]
    ) -> None:
        """Check that each value includes its own and all earlier acknowledged increments, and none that began later."""
        ended = sorted((each.effective_end, each.amount) for each in increments if each.effective_end < INFINITY)
        begun = sorted((each.begin, each.amount) for each in increments)
        lower_sums = [0, *accumulate(amount for _, amount in ended)]
        upper_sums = [0, *accumulate(amount for _, amount in begun)]
        for operation, value, own in observations:
            low = lower_sums[bisect_left(ended, (operation.begin,))] + own
            high = upper_sums[bisect_right(begun, (operation.end, INFINITY))]
            if not low <= value <= high:
                raise Violation(f"counter value {value} is outside the possible range {low} … {high}:\n  {operation}")

    def _check_monotonic(self, observations: Iterable[tuple[Operation, int, int]]) -> None:
        """Check that an operation never sees a lower value than one that ended before it began."""
        rows = list(observations)
        by_end = sorted(rows, key=lambda row: row[0].end)
        index = 0
        top: tuple[Operation | None, int] = None, 0
        for operation, value, _ in sorted(rows, key=lambda row: row[0].begin):
            while index < len(by_end) and by_end[index][0].end < operation.begin:
                if by_end[index][1] > top[1]:
                    top = by_end[index][:2]
                index += 1
            if value < top[1]:
                raise Violation(f"a counter decreased from {top[1]} to {value}:\n  {top[0]}\n  {operation}")
