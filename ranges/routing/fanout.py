"""The way to send work to many ranges: grouped by range, in parallel within bounds, and with the results in order.

A node does nothing else while it admits or applies a batch, and batches that arrive together may run in one step. If
that step is too long, the node's liveness support expires and leases are lost.

The caller's `process` handles one piece of the work. If it returns MOVED, the piece is grouped again, so `process` must
have a deadline. If it raises, no further piece is begun, and the error is raised once the others have ended. A reader
that may stop early uses `txn/client/reads/read_ahead.py` instead.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.node.base.spans import Span
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.range_cache import KeyRoute
from argosy.ranges.routing.router import MOVED, Router, write_timeout

BATCH_BYTES_MAX = 1 << 20  # per request; a larger item is sent alone
KEY_COST_BYTES = 1 << 10  # added to each item's size to account for the work per key
KEYS_IN_FLIGHT = 2_048  # approximate limit per caller, for writes
FULL_BATCHES_IN_FLIGHT = 16  # the limit on the size that a caller has in flight, in batches of the largest size
BATCHES_IN_FLIGHT = 64  # limit per caller, for batches with few keys
LONG_SPANS_IN_FLIGHT = 8  # for spans that take several requests, because a node queues only a few long queries
KEYS_QUEUED_MAX = 6 * KEYS_IN_FLIGHT  # allows for other callers' keys queued ahead of a batch
# How long the first batch may be postponed. This is well below the time for which waiters tolerate a missing primary.
FIRST_BATCH_DELAY_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Resume:
    """The result of a `process` that has handled its span only below `key`."""

    key: bytes


def send_to_leaders(routes: Sequence[KeyRoute], messages: Sequence[Any], timeout: float) -> Gather:
    """Return an instruction that sends each message once to its range's leader, in parallel and without retries."""
    sends = []
    for (descriptor, node, _), message in zip(routes, messages, strict=True):
        sends.append(Send(node, descriptor.group_id, descriptor.range_version, message, timeout))
    return Gather(tuple(sends))


def for_keys[T, R](
    router: Router,
    items: Sequence[T],
    key: Callable[[T], bytes],
    size: Callable[[T], int],
    process: Callable[[tuple[T, ...]], Coro[R | EpochNotMatch]],
    size_max: int | None = None,
) -> Coro[list[R]]:
    """Divide `items`, which are sorted by key, into batches for one range each, and return their results.

    Work that needs no log entry passes the `size_max` of a batch, in the unit of `size`. For writes, `size` counts
    bytes and includes `KEY_COST_BYTES`.
    """
    batch_size = size_max or BATCH_BYTES_MAX
    while len(batches := (yield from router.batch_by_range(items, key, size, batch_size))) == 1:
        result = yield from process(batches[0])
        if not isinstance(result, EpochNotMatch):
            return [result]

    width = BATCHES_IN_FLIGHT
    if len(batches) > FULL_BATCHES_IN_FLIGHT:
        width = min(width, FULL_BATCHES_IN_FLIGHT * batch_size * len(batches) // sum(map(size, items)))
    if size_max is None and items:
        width = min(width, KEYS_IN_FLIGHT * len(batches) // len(items))
    run = partial(_run_batch, router, key, size, process, size_max)
    return (yield from _run_in_lanes(router, batches, run, width))


def _run_batch[T, R](
    router: Router,
    key: Callable[[T], bytes],
    size: Callable[[T], int],
    process: Callable[[tuple[T, ...]], Coro[R | EpochNotMatch]],
    size_max: int | None,
    batch: tuple[T, ...],
) -> Coro[list[R]]:
    result = yield from process(batch)
    if isinstance(result, EpochNotMatch):
        return (yield from for_keys(router, batch, key, size, process, size_max))
    return [result]


def for_spans[R](
    router: Router,
    spans: Sequence[Span],
    process: Callable[[bytes, bytes], Coro[R | Resume | EpochNotMatch]],
    timeout: float,
) -> Coro[list[R | None]]:
    """Divide `spans` into pieces for one range each, and return their results.

    When `process` begins, its piece lies in one range of the range cache. The result is None for a piece whose range
    could not be looked up within `timeout`.
    """
    while len(pieces := (yield from _split_spans(router, spans, timeout))) == 1:
        start, end = pieces[0]
        if router.range_cache.find(start) is None:
            return [None]
        result = yield from process(start, end)
        if isinstance(result, Resume):
            spans = [(result.key, end)]
        elif not isinstance(result, EpochNotMatch):
            return [result]

    begin = partial(_begin_piece, router, process)
    finish = partial(_finish_piece, router, process, timeout)
    results: dict[int, list[R | None]] = {}
    rests: dict[int, Span] = {}
    for index, result in enumerate((yield from _run_in_lanes(router, pieces, begin, BATCHES_IN_FLIGHT))):
        if isinstance(result, Resume):
            rests[index] = result.key, pieces[index][1]
        elif isinstance(result, EpochNotMatch):
            rests[index] = pieces[index]
        else:
            results[index] = [result]
    finished = yield from _run_in_lanes(router, list(rests.values()), finish, LONG_SPANS_IN_FLIGHT)
    results.update(zip(rests, finished, strict=True))
    return [result for index in range(len(pieces)) for result in results[index]]


def _begin_piece[R](
    router: Router, process: Callable[[bytes, bytes], Coro[R | Resume | EpochNotMatch]], piece: Span
) -> Coro[list[R | Resume | EpochNotMatch]]:
    start, end = piece
    descriptor = router.range_cache.find(start)
    return [MOVED if descriptor is None or descriptor.end < end else (yield from process(start, end))]


def _finish_piece[R](
    router: Router, process: Callable[[bytes, bytes], Coro[R | Resume | EpochNotMatch]], timeout: float, rest: Span
) -> Coro[list[list[R | None]]]:
    return [(yield from for_spans(router, [rest], process, timeout))]


def _split_spans(router: Router, spans: Sequence[Span], timeout: float) -> Coro[list[Span]]:
    """Cut spans at the boundaries of ranges, as far as those can be looked up in time."""
    pieces: list[Span] = []
    deadline = router.now() + timeout
    for start, end in spans:
        while start < end:
            descriptor = router.range_cache.find(start)
            if descriptor is None:
                descriptor = yield from router.locate(start, deadline - router.now())
            last = end if descriptor is None else min(end, descriptor.end)
            pieces.append((start, last))
            start = last
    return pieces


def _run_in_lanes[T, R](
    router: Router, pieces: Sequence[T], run: Callable[[T], Coro[list[R]]], width: int
) -> Coro[list[R]]:
    """Run up to `width` pieces at once. Adjacent ones share a lane, so concurrent ones mostly go to different ranges.

    A lane runs its first piece last, because the first keys are those that others wait for, such as a transaction's
    primary or the SQL catalog. After `FIRST_BATCH_DELAY_SECONDS` the order switches to ascending, because a request
    that meets an intent and finds no primary for too long aborts the transaction.
    """
    if not pieces:
        return []
    results: dict[int, list[R]] = {}
    ascending_at = router.now() + FIRST_BATCH_DELAY_SECONDS
    length = -(-len(pieces) // max(1, width))
    lanes = [list(range(first, min(first + length, len(pieces)))) for first in range(0, len(pieces), length)]
    run_lane = partial(_run_lane, router, pieces, run, ascending_at, lanes, results)
    yield from Gather(tuple(map(run_lane, lanes)))
    return [result for index in range(len(pieces)) for result in results[index]]


def _run_lane[T, R](
    router: Router,
    pieces: Sequence[T],
    run: Callable[[T], Coro[list[R]]],
    ascending_at: float,
    lanes: list[list[int]],
    results: dict[int, list[R]],
    lane: list[int],
) -> Coro[None]:
    """Run the pieces whose indexes are in `lane`, and add their results. A failure empties all lanes."""
    try:
        while lane:
            index = lane.pop(-1 if router.now() < ascending_at else 0)
            results[index] = yield from run(pieces[index])
    except Exception:
        for each in lanes:
            each.clear()
        raise


def batch_timeout(key_count: int) -> float:
    """Return the RPC timeout, in seconds, for one batch of an operation on `key_count` keys."""
    return write_timeout(min(key_count, KEYS_QUEUED_MAX))
