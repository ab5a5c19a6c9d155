"""Counts of what coroutines read, for EXPLAIN ANALYZE.

A meter watches ordinary requests and their replies, so reads without one pay nothing. Replies do not tell what a scan
has skipped. The meter therefore asks for that afterwards, for the spans that were covered.
"""

from collections import Counter
from dataclasses import dataclass, replace
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Send, Spawn, Wait
from argosy.node.base.spans import Span
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.protocol.replies import ComputeResponse, ReadResponse, ScanResponse, SpansResponse
from argosy.txn.requests.compute import ComputeRequest
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.skipped import CountSkipped, SkippedCounts
from argosy.txn.requests.spans import ScanSpans
from argosy.txn.requests.versioned import ProbeScan

PENDING_SPANS_MAX: Final = 16_384
CONCURRENT_COUNTS: Final = 32


@dataclass(slots=True)
class _Chain:
    """The number of consecutive round trips that have led to the present step of a coroutine."""

    length: int


class ReadMeter:
    """The keys that ranges have read for some coroutines, and their longest chain of round trips.

    With a `database`, which must have cluster version 12, the meter also counts what scans have skipped.
    """

    def __init__(self, database: KvDatabase | None = None) -> None:
        self.keys = self.round_trips = self.old_versions = self.deleted_keys = 0
        self._database = database
        self._pending = Counter[Span]()

    def measure[T](self, coroutine: Coro[T]) -> Coro[T]:
        """Wrap a coroutine. Coroutines that are wrapped before any of them runs count as concurrent."""
        return self._run(coroutine, _Chain(self.round_trips))

    def _run[T](self, coroutine: Coro[T], chain: _Chain) -> Coro[T]:
        value: object = None
        error: Exception | None = None
        try:
            if len(self._pending) > PENDING_SPANS_MAX:
                yield from self.count_skipped()
            while True:
                try:
                    instruction = coroutine.send(value) if error is None else coroutine.throw(error)
                except StopIteration as end:
                    result: T = end.value
                    return result
                error = None
                try:
                    value = yield from self._execute(instruction, chain)
                except Exception as raised:  # A part of a Gather has failed.
                    error = raised
        finally:
            error = None  # The error's traceback refers to this frame.
            coroutine.close()

    def _execute(self, instruction: object, chain: _Chain) -> Coro[object]:
        if isinstance(instruction, Gather):
            return (yield from self._gather(instruction, chain))
        if isinstance(instruction, Spawn):
            return (yield Spawn(self._run(instruction.coroutine, replace(chain)), instruction.is_awaited))
        reply = yield instruction
        if isinstance(instruction, Wait):  # It may have waited for a page that was read ahead.
            chain.length = self.round_trips
        elif isinstance(instruction, Send) and not isinstance(instruction.message, CountSkipped):
            chain.length += 1
            self.round_trips = max(self.round_trips, chain.length)
            self._count_keys(instruction.message, reply)
        return reply

    def _gather(self, gather: Gather, chain: _Chain) -> Coro[object]:
        branches = [replace(chain) for _ in gather.parts]
        parts = [
            self._execute(part, branch) if isinstance(part, Send) else self._run(part, branch)
            for part, branch in zip(gather.parts, branches, strict=True)
        ]
        results = yield Gather(tuple(parts))
        chain.length = max(each.length for each in (chain, *branches))
        return results

    def _count_keys(self, query: object, reply: object) -> None:
        match query, reply:
            case FollowerQuery(query=wrapped) | ProbeScan(query=wrapped), _:
                self._count_keys(wrapped, reply)
            case _, ReadResponse(values=values):
                self.keys += len(values)
            case ScanRequest(start=start, end=end, reverse=reverse), ScanResponse(rows=rows, resume_key=resume_key):
                self._count_span((resume_key or start, end) if reverse else (start, resume_key or end), len(rows))
            case ScanSpans() as scans, SpansResponse(pages=pages):
                for scan, page in zip(scans.scans(), pages, strict=False):
                    self._count_keys(scan, page)
            case ComputeRequest(start=start), ComputeResponse(covered_end=end, row_count=count):
                self._count_span((start, end), count)

    def _count_span(self, span: Span, keys: int) -> None:
        self.keys += keys
        if self._database is not None:
            self._pending[span] += 1

    def count_skipped(self) -> Coro[None]:
        """Bring `old_versions` and `deleted_keys` up to date. Raises Unavailable."""
        yield from Gather(tuple(self._count_pending() for _ in range(CONCURRENT_COUNTS)))

    def _count_pending(self) -> Coro[None]:
        database = self._database
        while database is not None and self._pending:
            (start, end), scans = self._pending.popitem()
            while start < end:
                result = yield from database.router.call(start, CountSkipped(start, end), database.timeout)
                if not isinstance(result.reply, SkippedCounts):
                    raise read_error(result)
                self.old_versions += scans * result.reply.old_versions
                self.deleted_keys += scans * result.reply.deleted_keys
                start = result.reply.covered_end
