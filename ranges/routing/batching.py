"""Many keys at once, without holding up the nodes that take them.

Owns how large one message with many keys is, and how many of them are under way at once: a node does nothing else while
it takes or applies one, all that come to it together may be one step, and its promises to others lapse if that is long.
Does not own the messages. Read next: ranges/routing/router.py.
"""

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from argosy.node.base.coroutine import Coro, Gather, Send
from argosy.ranges.routing.range_cache import KeyRoute
from argosy.ranges.routing.router import Router, write_timeout

BATCH_BYTES_MAX = 1 << 20  # of one message; a single larger item travels alone
KEY_COST_BYTES = 1 << 10  # that a key counts for beside its own: it is as much work
KEYS_IN_FLIGHT = 2_048  # about, that one caller has under way
BATCHES_IN_FLIGHT = 64  # likewise, where each has few keys
KEYS_QUEUED_MAX = 6 * KEYS_IN_FLIGHT  # those of some other callers, which may come before a piece
# until the first of many pieces is sent before others; well before anybody loses his patience
FIRST_BATCH_DELAY_SECONDS = 1.0

T = TypeVar("T")
R = TypeVar("R")


def send_to_leaders(routes: Sequence[KeyRoute], messages: Sequence[Any], timeout: float) -> Gather:
    """One copy of its message to whoever leads each range, all at once and no further layer; `yield` the replies."""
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
    """Cut items that ascend by key into pieces of one range each, and do the work for each; what came of them.

    `size` has KEY_BYTES in it. Neighbours follow one another, so that those under way are mostly for several ranges.
    """
    batches = yield from router.batch_by_range(items, key, size, BATCH_BYTES_MAX)
    lanes = min(BATCHES_IN_FLIGHT, KEYS_IN_FLIGHT * len(batches) // max(1, len(items)))
    length = max(1, -(-len(batches) // max(1, lanes)))
    lines = [batches[at : at + length] for at in range(0, len(batches), length)]
    rows = yield from Gather(tuple(_run_sequentially(router, each, process) for each in lines))
    return [each for row in rows for each in row]


def _run_sequentially(
    router: Router, batches: Sequence[tuple[T, ...]], process: Callable[[tuple[T, ...]], Coro[R]]
) -> Coro[list[R]]:
    """The first piece last: it has what others wait for, an attempt's primary, the catalog of tables.

    But not later than FIRST_SECONDS: who meets another key, and finds no primary for long, aborts the attempt.
    """
    done: dict[int, R] = {}
    left, deadline = list(range(len(batches))), router.now() + FIRST_BATCH_DELAY_SECONDS
    while left:
        index = left.pop(-1 if router.now() < deadline else 0)
        done[index] = yield from process(batches[index])
    return [done[index] for index in range(len(batches))]


def batch_timeout(key_count: int) -> float:
    """Seconds for one copy of a piece, of so many keys in all."""
    return write_timeout(min(key_count, KEYS_QUEUED_MAX))
