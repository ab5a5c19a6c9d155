"""Division of multi-key work into per-range batches of bounded size and concurrency.

A node does nothing else while it admits or applies a batch, and batches that arrive together may run in one step. If
that step is too long, the node's liveness support expires and leases are lost.
"""

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.routing.range_cache import KeyRoute
from argosy.ranges.routing.router import Router, write_timeout

BATCH_BYTES_MAX = 1 << 20  # per request; a larger item is sent alone
KEY_COST_BYTES = 1 << 10  # added to each item's size to account for the work per key
KEYS_IN_FLIGHT = 2_048  # approximate limit per caller
BATCHES_IN_FLIGHT = 64  # limit per caller, for batches with few keys
KEYS_QUEUED_MAX = 6 * KEYS_IN_FLIGHT  # allows for other callers' keys queued ahead of a batch
# How long the first batch may be postponed. This is well below the time for which waiters tolerate a missing primary.
FIRST_BATCH_DELAY_SECONDS = 1.0

T = TypeVar("T")
R = TypeVar("R")


def send_to_leaders(routes: Sequence[KeyRoute], messages: Sequence[Any], timeout: float) -> Gather:
    """Return an instruction that sends each message once to its range's leader, in parallel and without retries."""
    sends = []
    for (descriptor, node, _), message in zip(routes, messages, strict=True):
        sends.append(Send(node, descriptor.group_id, descriptor.range_version, message, timeout))
    return Gather(tuple(sends))


def run_in_batches(
    router: Router,
    items: Sequence[T],
    key: Callable[[T], bytes],
    size: Callable[[T], int],
    process: Callable[[tuple[T, ...]], Coro[R]],
) -> Coro[list[R]]:
    """Split `items`, which are sorted by key, into per-range batches, and return the result of `process` for each.

    `size` must include `KEY_COST_BYTES`. Adjacent batches run one after another in the same lane, so that concurrent
    batches mostly go to different ranges.
    """
    batches = yield from router.batch_by_range(items, key, size, BATCH_BYTES_MAX)
    lane_count = min(BATCHES_IN_FLIGHT, KEYS_IN_FLIGHT * len(batches) // max(1, len(items)))
    lane_length = max(1, -(-len(batches) // max(1, lane_count)))
    lanes = [batches[offset : offset + lane_length] for offset in range(0, len(batches), lane_length)]
    lane_results = yield from Gather(tuple(_run_sequentially(router, each, process) for each in lanes))
    return [each for results in lane_results for each in results]


def _run_sequentially(
    router: Router, batches: Sequence[tuple[T, ...]], process: Callable[[tuple[T, ...]], Coro[R]]
) -> Coro[list[R]]:
    """Process batches in reverse order, and return the results in the original order.

    The first batch goes last because it holds the keys that others wait for, such as a transaction's primary or the SQL
    catalog. After `FIRST_BATCH_DELAY_SECONDS` the order switches to ascending, because a request that meets an intent
    and finds no primary for too long aborts the transaction.
    """
    results: dict[int, R] = {}
    remaining, deadline = list(range(len(batches))), router.now() + FIRST_BATCH_DELAY_SECONDS
    while remaining:
        index = remaining.pop(-1 if router.now() < deadline else 0)
        results[index] = yield from process(batches[index])
    return [results[index] for index in range(len(batches))]


def batch_timeout(key_count: int) -> float:
    """Return the RPC timeout, in seconds, for one batch of an operation on `key_count` keys."""
    return write_timeout(min(key_count, KEYS_QUEUED_MAX))
