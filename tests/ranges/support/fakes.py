"""A view over a dict and a sorted list, for tests of what lives above the node's state; and a range alone over one."""

from bisect import bisect_left, insort
from collections.abc import Iterator

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine


class FakeView:
    """`argosy.node.protocol.state_machine.View` in memory.

    `walks` counts walks over one key's rows, `stepped` the rows that these gave, `scanned` those that scans gave.
    """

    def __init__(self) -> None:
        self.values: dict[tuple[bytes, bytes], bytes] = {}
        self.suffixes: dict[bytes, list[bytes]] = {}
        self.row_iterations = 0
        self.rows_iterated = 0
        self.rows_scanned = 0

    def get(self, prefix: bytes, suffix: bytes) -> bytes | None:
        return self.values.get((prefix, suffix))

    def rows(self, prefix: bytes, start: bytes = b"") -> Iterator[tuple[bytes, bytes]]:
        self.row_iterations += 1
        suffixes = self.suffixes.get(prefix, ())
        for index in range(bisect_left(suffixes, start), len(suffixes)):
            self.rows_iterated += 1
            yield suffixes[index], self.values[prefix, suffixes[index]]

    def first_row(self, prefix: bytes) -> tuple[bytes, bytes] | None:
        return next(self.rows(prefix), None)

    def scan(self, start: bytes, end: bytes, reverse: bool = False) -> Iterator[tuple[bytes, bytes, bytes]]:
        heads = [head for head in sorted(self.suffixes) if start <= head < end]
        for head in reversed(heads) if reverse else heads:
            for tail in list(self.suffixes[head]):
                self.rows_scanned += 1
                yield head, tail, self.values[head, tail]

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        if (prefix, suffix) not in self.values:
            insort(self.suffixes.setdefault(prefix, []), suffix)
        self.values[prefix, suffix] = value

    def delete(self, prefix: bytes, suffix: bytes) -> None:
        if self.values.pop((prefix, suffix), None) is not None:
            suffixes = self.suffixes[prefix]
            suffixes.remove(suffix)
            if not suffixes:
                del self.suffixes[prefix]


def no_resolver(intent: Intent) -> Coro[None]:
    return
    yield


def no_timestamp() -> Coro[int | None]:
    return None
    yield


def standalone_range(start: bytes = b"\x01", end: bytes = b"\xff", group_id: int = 1) -> RangeStateMachine:
    """An empty range to which nobody else answers."""
    return RangeStateMachine(group_id, FakeView(), RangeState(start, end).pack(), no_resolver, no_timestamp)
