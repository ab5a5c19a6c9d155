"""An in-memory view of the state store, and a standalone range on top of it."""

from bisect import bisect_left, insort
from collections.abc import Iterator, Sequence

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import CUT_BYTES, row_head
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.state_machine import RangeState, RangeStateMachine


class FakeView:
    """An in-memory `argosy.node.protocol.state_machine.View`.

    `row_iterations` counts the iterations over one key's rows, and `rows_iterated` the rows that they yielded.
    `rows_scanned` counts the rows that scans yielded.
    """

    def __init__(self) -> None:
        self.values: dict[tuple[bytes, bytes], bytes] = {}
        self.suffixes: dict[bytes, list[bytes]] = {}
        self.row_iterations = 0
        self.rows_iterated = 0
        self.rows_scanned = 0

    def get(self, prefix: bytes, suffix: bytes, cut: bool = False) -> bytes | None:
        value = self.values.get((prefix, suffix))
        return value[:CUT_BYTES] if cut and value else value

    def value_size(self, prefix: bytes, suffix: bytes) -> int:
        return len(self.values.get((prefix, suffix), b""))

    def rows(self, prefix: bytes, start: bytes = b"", cut: bool = False) -> Iterator[tuple[bytes, bytes]]:
        self.row_iterations += 1
        suffixes = self.suffixes.get(prefix, ())
        for index in range(bisect_left(suffixes, start), len(suffixes)):
            self.rows_iterated += 1
            yield suffixes[index], self.get(prefix, suffixes[index], cut)

    def first_row(self, prefix: bytes, cut: bool = False) -> tuple[bytes, bytes] | None:
        return next(self.rows(prefix, cut=cut), None)

    def get_many(self, prefixes: list[bytes], suffix: bytes) -> list[bytes | None]:
        return [self.get(each, suffix) for each in prefixes]

    def first_heads(self, prefixes: list[bytes]) -> list[bytes]:
        return [row_head(self.first_row(each)) for each in prefixes]

    def first_rows(
        self, start: bytes, end: bytes, reverse: bool = False, cut: bool = False
    ) -> Iterator[tuple[bytes, bytes, bytes]]:
        for prefix in sorted((each for each in self.suffixes if start <= each < end), reverse=reverse):
            self.rows_scanned += 1
            suffix = self.suffixes[prefix][0]
            yield prefix, suffix, self.get(prefix, suffix, cut)

    def scan(self, start: bytes, end: bytes, cut: bool = False) -> Iterator[tuple[bytes, bytes, bytes]]:
        for prefix in sorted(each for each in self.suffixes if start <= each < end):
            for suffix in list(self.suffixes[prefix]):
                self.rows_scanned += 1
                yield prefix, suffix, self.get(prefix, suffix, cut)

    def block_bounds(self, start: bytes, end: bytes, limit: int) -> list[bytes]:
        return []

    def segment_sizes(self, start: bytes, end: bytes, limit: int) -> list[tuple[bytes, int]]:
        return []

    def put(self, prefix: bytes, suffix: bytes, value: bytes) -> None:
        if (prefix, suffix) not in self.values:
            insort(self.suffixes.setdefault(prefix, []), suffix)
        self.values[prefix, suffix] = value

    def put_many(self, prefixes: list[bytes], suffix: bytes, values: Sequence[bytes | None]) -> None:
        for prefix, value in zip(prefixes, values, strict=True):
            if value is None:
                self.delete(prefix, suffix)
            else:
                self.put(prefix, suffix, value)

    def note_empty(self, start: bytes, end: bytes) -> None:
        assert not any(start <= prefix < end for prefix in self.suffixes)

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
    """Return an empty range that has no intent resolver and no timestamp oracle."""
    return RangeStateMachine(group_id, FakeView(), RangeState(start, end).pack(), no_resolver, no_timestamp)
