"""The recording of a traced operation, in its client and on each node that serves one of its requests. Sans-IO."""

from collections import defaultdict
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

from argosy.node.base.codec import replace_fields
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send, Sleep, Spawn, Wait
from argosy.node.protocol.timing import (
    FAILURES,
    KEY_LOCKED,
    REPORTED_REQUESTS_MAX,
    UNFINISHED,
    TimedRequest,
    Timing,
    kind_name,
)

Shares = dict[tuple[str, int], float]  # seconds, by cause and node
SLOW_REPLY_SECONDS: Final = 0.1  # A cause that delays a reply this long also explains the timeouts before it.
# The recorders of the present thread or task. The key is the `run` method of a runner, which its handles share.
RECORDERS: ContextVar[Mapping[object, "Recorder"]] = ContextVar("recorders", default=frozendict())


@dataclass(slots=True)
class Attempt:
    """A request that was sent, and those that its node has sent for it."""

    request: TimedRequest
    inner: tuple[TimedRequest, ...] = ()
    key: bytes | None = None


class Recorder:
    """The requests of one operation, and the division of its time into causes.

    1. Each moment is counted once. It goes to the program or the coroutine that runs, else to the requests in flight,
       else to a pause or to `cause`. The time of requests is unassigned until one ends, which takes at most its own
       duration and divides that as its node has reported.
    2. Only the first requests are kept, but `shares` covers all.
    """

    working_cause = "node"
    requests_max = REPORTED_REQUESTS_MAX

    def __init__(self, now: Callable[[], float], node: int, started_at: float | None = None) -> None:
        self.now = now
        self.node = node
        self.started_at = started_at
        self.seconds = 0.0
        self.cause = self.working_cause
        self.shares: Shares = defaultdict(float)
        self.attempts: list[Attempt] = []
        self.omitted = 0
        self.is_closed = False
        self._kept = self._in_flight = 0
        self._unassigned = 0.0
        self._backoff: tuple[str, int] | None = None  # the share of a pause after the last failure
        self._pauses: list[tuple[str, int] | None] = []  # the backoff of each pause in progress, if it has one
        self._silent_nodes: dict[int, set[int]] = {}  # by group

    def enter(self, cause: str) -> None:
        """Count the time from now on for `cause`."""
        self._advance(self.now())
        self.cause = cause

    def _advance(self, now: float, has_worked: bool = False) -> None:
        if self.is_closed:
            return
        if self.started_at is None:
            self.started_at = now
        elapsed = max(0.0, now - self.started_at - self.seconds)
        self.seconds += elapsed
        if has_worked:
            self.shares[self.working_cause, self.node] += elapsed
        elif self._in_flight and self.cause != "program":
            self._unassigned += elapsed
        elif self._pauses and self.cause == self.working_cause:
            self.shares[next(filter(None, self._pauses), ("wait", self.node))] += elapsed
        else:
            self.shares[self.cause, self.node] += elapsed

    def close(self) -> None:
        """End the recording. The coroutines that still run are no longer traced."""
        self.is_closed = True
        share = self.working_cause, self.node
        for attempt in self.attempts:
            if attempt.request.failure == UNFINISHED:
                attempt.request = attempt.request.replace(seconds=self.seconds - attempt.request.start)
                share = "silence", attempt.request.node
        self.shares[share] += self._unassigned

    def report(self) -> Timing:
        """End the recording on a node, and return its result."""
        self.enter(self.working_cause)
        self.close()
        shares = tuple((cause, node, seconds) for (cause, node), seconds in self.shares.items() if seconds)
        requests = tuple(each for attempt in self.attempts for each in (attempt.request, *attempt.inner))
        return Timing(self.node, shares, requests, self.omitted)

    def follow[T](self, coroutine: Coro[T]) -> Coro[T]:
        """Run a coroutine, and record its requests and those of the coroutines that it waits for."""
        return self._run(coroutine)

    def _run[T](self, coroutine: Coro[T]) -> Coro[T]:
        value: object = None
        error: Exception | None = None
        try:
            while True:
                self._advance(self.now())
                try:
                    instruction = coroutine.send(value) if error is None else coroutine.throw(error)
                except StopIteration as end:
                    result: T = end.value
                    return result
                finally:
                    self._advance(self.now(), has_worked=True)
                error = None
                try:
                    value = yield from self._execute(instruction, coroutine)
                except Exception as raised:
                    error = raised
        finally:
            error = None  # The error's traceback refers to this frame.
            coroutine.close()

    def _execute(self, instruction: object, owner: Coro[object]) -> Coro[object]:
        if self.is_closed:
            return (yield instruction)
        match instruction:
            case Send():
                return (yield from self._send(instruction))
            case Gather():
                return (yield from self._gather(instruction, owner))
            case Spawn(is_awaited=True):
                return (yield Spawn(self._run(instruction.coroutine), is_awaited=True))
            case Sleep(seconds=seconds) if seconds:
                return (yield from self._pause(instruction, self._backoff))
            case Wait():
                return (yield from self._pause(instruction, None))
        return (yield instruction)

    def _pause(self, instruction: Sleep | Wait, share: tuple[str, int] | None) -> Coro[object]:
        self._pauses.append(share)
        try:
            return (yield instruction)
        finally:
            self._advance(self.now())
            self._pauses.remove(share)

    def _gather(self, gather: Gather, owner: Coro[object]) -> Coro[object]:
        parts = tuple(self._send(each) if isinstance(each, Send) else self._run(each) for each in gather.parts)
        try:
            return (yield Gather(parts))
        except GeneratorExit:
            owner.close()  # The owner decides which parts end with it. Their queued requests must not be sent.
            for original, part in zip(gather.parts, parts, strict=True):
                if isinstance(original, Send) or getattr(original, "gi_frame", original) is None:
                    part.close()
            raise

    def _send(self, send: Send) -> Coro[object]:
        attempt = self._begin(send, self.now())
        timings: list[Timing] = []  # A client sends a request again that an overloaded node has rejected.
        reply = None
        try:
            reply = yield replace_fields(send, on_timing=timings.append)
            return reply
        finally:
            if not self.is_closed:
                self._end(attempt, send, reply, timings[-1] if timings else None)

    def _begin(self, send: Send, now: float) -> Attempt:
        self._advance(now)
        self._in_flight += 1
        # The services of every node, such as the coordinator, are addressed to the placement driver's group too.
        is_node_service = send.message.kind == "service" and ".placement." not in type(send.message).__module__
        plane = "control" if send.group_id == PD_GROUP_ID and not is_node_service else "data"
        node = self.node if send.node == LOCAL_NODE else send.node
        request = TimedRequest(kind_name(type(send.message)), plane, send.group_id, node, self.seconds)
        attempt = Attempt(request)
        if self._take_room(1):
            self.attempts.append(attempt)
        return attempt

    def _take_room(self, wanted: int) -> int:
        count = min(wanted, self.requests_max - self._kept)
        self._kept += count
        self.omitted += wanted - count
        return count

    def _end(self, attempt: Attempt, send: Send, reply: object, timing: Timing | None) -> None:
        self._advance(self.now())
        self._in_flight -= 1
        failure, cause = FAILURES.get(type(reply).__name__, ("", ""))
        if cause == "conflict" and timing and any(each.failure == KEY_LOCKED for each in timing.requests):
            cause = "lock"  # A coordinator aborts at a held lock, so the client waits for it between its attempts.
        node = attempt.request.node or (timing.node if timing else 0)
        request = attempt.request.replace(node=node, seconds=self.seconds - attempt.request.start, failure=failure)
        shares = self._divide(request, cause, timing)
        attempt.request = request.replace(causes=tuple(by_cause(shares).items()))
        taken = min(self._unassigned, request.seconds)
        self._unassigned -= taken
        total = sum(shares.values())
        for share, seconds in shares.items():
            self.shares[share] += seconds and taken * seconds / total
        self._note_outcome(request, cause, shares)
        if timing is not None:
            # Clocks are not compared. The two directions of the network are taken to be equally fast.
            arrival = request.start + max(0.0, request.seconds - sum(each for _, _, each in timing.shares)) / 2
            inner = timing.requests[: self._take_room(len(timing.requests))]
            attempt.inner = tuple(each.replace(start=arrival + each.start, depth=each.depth + 1) for each in inner)
            self.omitted += timing.omitted

    def _divide(self, request: TimedRequest, failure_cause: str, timing: Timing | None) -> Shares:
        is_local = request.node == self.node != 0
        if failure_cause in ("leader", "routing") or (failure_cause and timing is None):
            return {(failure_cause, request.node): request.seconds}
        if request.plane == "control":
            return {("timestamp" if "timestamp" in request.name else "control", request.node): request.seconds}
        if timing is None and not is_local and request.failure != "refused":  # A refusal can precede the recording.
            return {("request", request.node): request.seconds}
        shares = defaultdict(float, {(cause, node): each for cause, node, each in (timing.shares if timing else ())})
        rest = max(0.0, request.seconds - sum(shares.values()))
        shares["node" if is_local else "network", request.node] += rest
        return shares

    def _note_outcome(self, request: TimedRequest, failure_cause: str, shares: Shares) -> None:
        """Note the cause of the next pause, and explain the timeouts at a group that has now answered."""
        if failure_cause:
            self._backoff = failure_cause, request.node
        elif request.group_id != PD_GROUP_ID:
            self._backoff = None
        if request.group_id == PD_GROUP_ID and request.plane == "data":  # The service of a node has no leader.
            return
        if failure_cause == "silence":
            self._silent_nodes.setdefault(request.group_id, set()).add(request.node)
        elif not failure_cause:
            for node in self._silent_nodes.pop(request.group_id, ()):
                share = max(shares, key=shares.__getitem__) if node == request.node else ("leader", node)
                if node != request.node or shares[share] >= SLOW_REPLY_SECONDS:
                    silence = self.shares.pop(("silence", node), 0.0)
                    self.shares[share] += silence


def by_cause(shares: Shares) -> dict[str, float]:
    """Return the seconds of each cause that has any, summed over the nodes."""
    totals: dict[str, float] = {}
    for (cause, _), seconds in list(shares.items()):
        if seconds > 0:
            totals[cause] = totals.get(cause, 0.0) + seconds
    return totals
