"""The client's side of the recording of a trace."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from argosy.node.base.coroutine import Coro, Send
from argosy.node.protocol.recorder import Attempt, Recorder, Shares
from argosy.node.protocol.timing import Timing
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.replies import ReadConflict, TxnAborted

REQUESTS_MAX: Final = 1_000
SNAPSHOTS_MAX: Final = 64
KEY_BYTES_SHOWN: Final = 128
# These explain an abort, so their time is not counted as its cost.
_CAUSES_OF_ABORTS: Final = ("conflict", "lock", "leader", "silence")


@dataclass(frozen=True, slots=True)
class TracedRequest:
    """One attempt of a request. `start` counts from the start of its trace, and `causes` divides its `seconds`.

    `plane` is "control" for the placement driver, and otherwise "data". `range` is None unless the request is for one
    range. `failure` says why it had to be repeated or given up, or is empty. At a `depth` above 0, a node has sent it
    for the last request before it that has a lower depth. `key` is its first key, if the trace records keys, and
    `key_name` is that key in the notation of `argosy ranges`.
    """

    kind: str
    plane: str
    range: int | None
    node: int
    start: float
    seconds: float
    failure: str
    causes: Mapping[str, float]
    depth: int
    key: bytes | None
    key_name: str | None = None


class ClientRecorder(Recorder):
    """A recorder that also counts the time between calls, and the time of attempts that a conflict has wasted.

    It records keys only if it has a `format_key`, which names a range key.
    """

    working_cause = "client"
    requests_max = REQUESTS_MAX

    def __init__(self, router: Router, format_key: Callable[[bytes], str] | None) -> None:
        super().__init__(router.now if router.background is None else router.background.clock, router.local_node)
        self.cause = "program"
        self.conflicts = 0
        self._format_key = format_key
        self._calls = 0
        self._shares_before: dict[int, Shares] = {}  # at the first request of each recent snapshot, by its timestamp

    def follow[T](self, coroutine: Coro[T]) -> Coro[T]:
        """Run one call of the program."""
        self._calls += 1
        self.enter(self.working_cause)
        try:
            return (yield from self._run(coroutine))
        finally:
            self._calls -= 1
            self.enter(self.cause if self._calls else "program")

    def requests(self) -> list[TracedRequest]:
        """Return the kept requests in the order of their start, each followed by those that its node has sent."""
        return [
            TracedRequest(
                each.name, each.plane, each.group_id or None, each.node, each.start, each.seconds, each.failure,
                dict(each.causes), each.depth, *self._shown_key(None if each.depth else attempt.key),
            )
            for attempt in self.attempts
            for each in (attempt.request, *attempt.inner)
        ]  # fmt: skip

    def _shown_key(self, range_key: bytes | None) -> tuple[bytes | None, str | None]:
        if not range_key or self._format_key is None:
            return None, None
        return range_key[1:], self._format_key(range_key)

    def _end(self, attempt: Attempt, send: Send, reply: object, timing: Timing | None) -> None:
        before = dict(self.shares)
        super()._end(attempt, send, reply, timing)
        if self._format_key and (access := send.message.key_access()) is not None:
            keys = [key for key, _ in (*access.writes[:1], *access.spans[:1])] or access.reads
            attempt.key = keys[0][: 1 + KEY_BYTES_SHOWN] if keys else None  # The first byte is the keyspace.
        if isinstance(reply, (ReadConflict, TxnAborted)):
            self._count_conflict(self._shares_before.pop(getattr(send.message, "start_ts", 0), before))
        elif timestamp := getattr(reply, "read_ts", 0) or getattr(send.message, "read_ts", 0):
            self._shares_before.setdefault(timestamp, before)
            if len(self._shares_before) > SNAPSHOTS_MAX:
                del self._shares_before[next(iter(self._shares_before))]

    def _count_conflict(self, before: Shares) -> None:
        self.conflicts += 1
        for (cause, node), seconds in list(self.shares.items()):
            if cause not in _CAUSES_OF_ABORTS:
                wasted = max(0.0, seconds - before.get((cause, node), 0.0))
                self.shares[cause, node] -= wasted
                self.shares["conflict", 0] += wasted
