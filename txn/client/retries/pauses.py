"""The client's side of write pauses, which let an etcd transaction win against the writers of many keys (rule G4).

No failure here reaches the application. An attempt that cannot get its pause runs without it.
"""

from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.node.base.errors import RequestRejected
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.spill.spans import coalesce_spans
from argosy.txn.evaluation.pauses import PAUSE_SECONDS_MAX
from argosy.txn.requests.etcd import PauseWrites

FAILURES_BEFORE_PAUSE: Final = 2
FIRST_PAUSE_SECONDS: Final = 0.025  # It doubles with each further failure.
PAUSED_SPANS_MAX: Final = 8
PAUSED_RANGES_MAX: Final = 16  # for each span


def pause_writers(router: Router, failed: TxnState, retry: TxnState, failures: int) -> Coro[None]:
    """Delay the writes in what the failed attempt has read, unless turns on single keys are enough for that."""
    spans = [span for span in failed.reads.spans if span[0][:1] == ETCD_SPACE]
    keys = [key for key in failed.reads.keys if key[:1] == ETCD_SPACE]
    if failures < FAILURES_BEFORE_PAUSE or not (spans or len(keys) > PAUSED_SPANS_MAX):
        return
    yield from retry.run_before_snapshot(None)  # The wait for turns must not use up the pause.
    seconds = min(FIRST_PAUSE_SECONDS * 2.0 ** min(failures - FAILURES_BEFORE_PAUSE, 16), PAUSE_SECONDS_MAX)
    paused = coalesce_spans(spans + [(key, key + b"\x00") for key in keys], PAUSED_SPANS_MAX)
    yield from Gather(tuple([_pause(router, PauseWrites(*span, failed.priority, seconds)) for span in paused]))


def _pause(router: Router, message: PauseWrites) -> Coro[None]:
    for _ in range(PAUSED_RANGES_MAX):
        try:
            yield from router.call(message.start, message, RPC_TIMEOUT_SECONDS)
        except RequestRejected:  # A pause needs write access to its whole span, unlike the transaction itself.
            return
        descriptor = router.range_cache.find(message.start)
        if descriptor is None or descriptor.end >= message.end:
            return
        message = message.replace(start=descriptor.end)
