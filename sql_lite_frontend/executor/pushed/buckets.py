"""The operators that combine the pushed scans of an index's buckets. The scans share their round trips."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Protocol

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.query.interleaving import interleave
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.descriptors import KeyEncoder
from argosy.sql.storage.key_encoding import MAX_BYTE


class BucketScan(Protocol):
    """An operator that scans one bucket forwards. It cannot derive from `Operator`, which is compiled."""

    exhausted: bool

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows, or None at the end."""
        ...

    @property
    def position(self) -> bytes:
        """The stored key below which all rows have been returned. The scan must not be exhausted."""
        ...


def _next_of_each(execution: ExecutionContext, scans: Sequence[Operator]) -> Coro[list[Rows]]:
    yield from execution.transaction.ensure_start_ts()
    batches = yield from interleave([each.next() for each in scans], is_shared=execution.runs > 1)
    return [each or [] for each in batches]


class UnorderedBuckets:
    """An operator for partial aggregates, which need no order."""

    def __init__(self, execution: ExecutionContext, scans: Sequence[Operator]) -> None:
        self._execution = execution
        self._scans = scans
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the output for the next part of each scan."""
        if self.exhausted:
            return None
        batches = yield from _next_of_each(self._execution, self._scans)
        self.exhausted = all(each.exhausted for each in self._scans)
        return [row for batch in batches for row in batch]


@dataclass(slots=True)
class _Input:
    """A scan, its rows that wait for other buckets, each with its logical key, and the size of its last batch."""

    scan: BucketScan
    waiting: list[tuple[bytes, Row]] = field(default_factory=list)
    batch_rows: int = 0


class MergedBuckets:
    """An operator that returns rows in the order of their logical keys, which `keys_of` computes."""

    def __init__(
        self, execution: ExecutionContext, scans: Sequence[BucketScan], buckets: Buckets, keys_of: KeyEncoder
    ) -> None:
        self._execution = execution
        self._inputs = [_Input(each) for each in scans]
        self._buckets = buckets
        self._keys_of = keys_of
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Continue the scans that are not far ahead, and return the rows that all of them have passed (rule H2)."""
        if self.exhausted:
            return None
        due = [each for each in self._inputs if 2 * len(each.waiting) <= each.batch_rows]
        batches = yield from _next_of_each(self._execution, [each.scan for each in due])
        for source, rows in zip(due, batches, strict=True):
            source.waiting += zip(self._keys_of(rows), rows, strict=True)
            source.batch_rows = len(rows)
        positions = [each.scan.position for each in self._inputs if not each.scan.exhausted]
        passed = min(map(self._buckets.logical_key, positions), default=MAX_BYTE)
        self.exhausted = not positions
        ready = [pair for each in self._inputs for pair in each.waiting if pair[0] < passed]
        for source in self._inputs:
            source.waiting = [pair for pair in source.waiting if pair[0] >= passed]
        return [row for _, row in sorted(ready, key=itemgetter(0))]
