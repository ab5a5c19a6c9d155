"""Checks of the nodes' side of watches.

- A reply holds exactly the versions that its span ever gets up to its resolved timestamp, even if no client uses it
  (rule W2).
- A reply stays within its size limit.
- A node frees all subscriptions and trackers once all watches are closed (rules W4 and W6).
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from random import Random
from typing import Any

from argosy.node.protocol.state_machine import Request
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.txn.watch.limits import IDLE_SECONDS, WatchLimits, change_size
from argosy.txn.watch.messages import ChangesResponse, PollResponse, PollWatches
from tests.simulator.checkers.watches import ChangeLog

# With the last, no watch asks for progress during a run, so that a stall cannot heal that way.
PROGRESS_SECONDS = (0.5, 3600.0, 3600.0)


def random_watch_limits(seed: int) -> WatchLimits:
    """Return limits that are low enough in some runs to cut replies, page scans and evict from trackers."""
    rng, limits = Random(f"watch limits of {seed}"), WatchLimits()
    return replace(
        limits,
        reply_bytes=rng.choice((limits.reply_bytes, 700, 4_000)),
        page_keys=rng.choice((limits.page_keys, 8, 30)),
        tracker_bytes=rng.choice((limits.tracker_bytes, 600, 3_000)),
        progress_seconds=rng.choice(PROGRESS_SECONDS),
        overlap=rng.choice((limits.overlap, limits.overlap, 1)),
    )


class WatchReplyChecker:
    """A record of all replies to watch requests, from nodes that run with `limits`."""

    def __init__(self, limits: WatchLimits) -> None:
        self.limits = limits
        self._responses: list[ChangesResponse] = []

    def attach(self, store: Any) -> None:
        """Intercept the replies of a newly started `ObservedStore`."""
        reply = store.reply

        def recording_reply(request: Request, response: Any) -> None:
            if type(response) is PollResponse and type(request.message) is PollWatches:
                self._responses += [each for _, each in response.answers if type(each) is ChangesResponse]
            reply(request, response)

        store.reply = recording_reply

    def check(self, model: MvccModel) -> None:
        """Check every reply against the final versions."""
        if not self._responses:
            return
        log = ChangeLog(model.versions())
        for each in self._responses:
            previous = any(row[3] is not None for row in each.changes)
            log.check("a reply", (each.start, each.end), each.after, each.resolved, each.changes, previous)
            sizes = [change_size(*row[1:4]) for row in each.changes]
            if sum(sizes) - max(sizes, default=0) > self.limits.reply_bytes:
                raise Violation(f"a reply holds {sum(sizes)} bytes of changes, above {self.limits.reply_bytes}")


def check_watches_freed(nodes: Sequence[SimNode], advance: Callable[[float, Callable[[], bool]], bool]) -> None:
    """Check that no node keeps anything for watches, all of which must be closed."""

    def find_leaks() -> list[str]:
        counters = {node: node.store.hooks.services[PollWatches].counters for node in nodes if node.up}
        return [
            f"{node}: {each}"
            for node, each in counters.items()
            if each.subscriptions or each.requests or each.trackers or each.tracker_bytes
        ]

    if find_leaks() and not advance(3 * IDLE_SECONDS, lambda: not find_leaks()):
        raise Violation(f"all watches are closed, but nodes still hold some of their state: {find_leaks()}")
