"""Flows: work that waits for replies, as generators that a loop steps. Sans-IO.

A flow yields a wish and is resumed with what came of it:

    reply = yield Send(node, group, span, body, seconds)   # the reply's bytes decoded; None is silence
    yield Sleep(seconds)
    replies = yield from Gather((flow, Send(…), …))         # all of them, in order
    yield Behind(flow)                                      # start it and go on at once

and calls others with `yield from`. Who wants a flow no longer closes it between two steps: it asks for nothing more,
and what still comes for it is dropped. What it has sent may be carried out all the same.
The same flows run on nodes and in clients, under trio, threads or the simulator: nothing in them knows a socket or a
clock. Read next: ranges/routing/router.py.
"""

import heapq
from collections.abc import Callable, Generator
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any, TypeVar

from argosy.node.base.codec import Dispatchable

T = TypeVar("T")
Coro = Generator[Any, Any, T]
DoneCallback = Callable[[Any, BaseException | None], None]
LOCAL_NODE = 0  # as the node of a Send: the node that runs the flow
TIMER_SWEEP_MIN = 64  # so few need no sweep
INLINE_REPLIES_MAX = 64  # answers in a row without a wait; who asks on goes the ordinary way
LARGE_TRANSFER_BYTES = 4 << 10  # at once; less takes no time worth counting
BYTES_PER_SECOND_MIN = 8 << 20  # that a node takes or answers, at least
BUSY_SECONDS_MAX = 4.0  # that a wait becomes longer by: for so long a dead node may be taken for a busy one


@dataclass(slots=True)
class Send:
    """Send one copy of a message to a group at a node; resumed with the reply, or None after `seconds`.

    Not frozen, and with an `__init__` in the open, either of which halves its price: there is one for each operation.
    """

    node: int
    group_id: int
    range_version: int
    message: Dispatchable
    timeout: float

    def __init__(self, node: int, group_id: int, range_version: int, message: Dispatchable, timeout: float) -> None:
        self.node, self.group_id, self.range_version, self.message, self.timeout = (
            node,
            group_id,
            range_version,
            message,
            timeout,
        )


@dataclass(slots=True)
class Sleep:
    """Resumed after so many seconds."""

    seconds: float


@dataclass(slots=True)
class Gather:
    """Run several flows, and single Sends, at once; resumed with the tuple of what came of them when all have ended.

    With `yield from` the flows are closed along with the one that waits for them.
    """

    parts: tuple[Coro[Any] | Send, ...]

    def __init__(self, parts: tuple[Coro[Any] | Send, ...]) -> None:
        self.parts = parts

    def __iter__(self) -> Coro[tuple[Any, ...]]:
        try:
            results: tuple[Any, ...] = yield self
            return results
        finally:
            for part in self.parts:
                if not isinstance(part, Send):
                    part.close()


@dataclass(frozen=True, slots=True)
class Spawn:
    """Start a flow that nobody waits for; resumed at once."""

    coroutine: Coro[Any]


class _GatherState:
    """A Gather on its way, and whose. The first exception wins, after all have ended. `waits`: its flow has been left
    waiting."""

    __slots__ = ("coroutine", "done", "error", "remaining", "results", "suspended")

    def __init__(self, coroutine: Coro[Any], done: DoneCallback, remaining: int) -> None:
        self.coroutine, self.done, self.remaining = coroutine, done, remaining
        self.results: list[Any] = [None] * remaining
        self.error: BaseException | None = None
        self.suspended = False


_SUSPENDED: Any = object()  # in place of what a flow goes on with: it goes on later


class CoroutineRunner:
    """Runs flows. `send(copy, wish)` is how a Send leaves; it never answers from within. `answer(wish)` is the reply
    to a Send that needs not leave, None where it must.

    1. Each wait has a number, by which its reply or its time finds it, once. No number is ever used twice.
    2. Most waits end long before their time. A timer holds the number alone, so that all else of a wait is free again
       with its end; whenever the timers have doubled, those of waits that are over go.
    3. What a flow raises reaches its own `done`, or without one whoever moves these flows; never another flow.
    4. Where many bytes go to a node or come from it, its answers may take longer: who took that for silence would ask
       again, and have all of them sent once more.
    5. A sender that queues a request moves the start of its timeout (`start_timeout`). `on_silence(copy)` is called
       just before a wait ends without a reply.
    """

    def __init__(
        self, send: Callable[[int, Send], None], answer_locally: Callable[[Send], Any] = lambda instruction: None
    ) -> None:
        self._send = send
        self._answer_locally = answer_locally
        # A flow and its `done`, or a crowd and the place in it; the node, the seconds that it may take where that is
        # not busy, and when it is taken for lost in any case.
        self._waiting: dict[int, tuple[Any, Any, int, float, float]] = {}
        self._sleeping: dict[int, tuple[Coro[Any], DoneCallback]] = {}
        self._timers: list[tuple[float, int]] = []
        self._sweep_threshold = TIMER_SWEEP_MIN
        self._busy_until: dict[int, float] = {}  # until when a node is, with what is heavy
        self._timeout_starts: dict[int, float] = {}  # the start of the timeout, for the waits whose request was queued
        self.on_no_reply: Callable[[int], None] = lambda request_id: None
        self.last_wait_id = 0  # that have ever begun: the number of the last one
        self.now = 0.0
        self.wake_at = inf  # when `step` must be called next, by the caller's clock; infinity if nothing waits

    def __len__(self) -> int:
        return len(self._waiting)

    def _update_wake_at(self) -> None:
        """The wait whose time was to come first is over."""
        timers = self._timers
        while timers:
            self.wake_at, wait_id = timers[0]
            if wait_id in self._sleeping or wait_id in self._waiting:
                return
            heapq.heappop(timers)
        self.wake_at = inf

    def start(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Run a flow; `done(result, error)` is called at its end, maybe before this returns."""
        self._resume(coroutine, done or _raise_on_error, None)

    def step(self, now: float) -> None:
        """Time has come to `now`: resume what has waited long enough, with None.

        Who then sleeps again, be it for no time, sleeps until the next step: others have their turn between.
        """
        self.now = now
        timers, last = self._timers, self.last_wait_id
        while timers and timers[0][0] <= now and timers[0][1] <= last:
            _, wait_id = heapq.heappop(timers)
            sleeper = self._sleeping.pop(wait_id, None)
            if sleeper is not None:
                self._resume(sleeper[0], sleeper[1], None)
            elif wait_id in self._waiting:
                _, _, node, seconds, latest = self._waiting[wait_id]
                due = min(
                    max(self._busy_until.get(node, 0.0), self._timeout_starts.get(wait_id, 0.0)) + seconds, latest
                )
                if due > now:
                    heapq.heappush(timers, (due, wait_id))
                else:
                    self.on_no_reply(wait_id)
                    self.on_reply(wait_id, None)
        self._update_wake_at()

    def record_transfer(self, node: int, size: int) -> None:
        """So many bytes have come from a node, or go there now (4)."""
        if size >= LARGE_TRANSFER_BYTES:
            until = max(self._busy_until.get(node, 0.0), self.now) + size / BYTES_PER_SECOND_MIN
            self._busy_until[node] = min(until, self.now + BUSY_SECONDS_MAX)

    def note_busy(self, node: int, seconds: float = 0.0) -> None:
        """Restart the timeouts of the requests to a node after `seconds`, because the node is alive but slow."""
        self._busy_until[node] = max(self._busy_until.get(node, 0.0), self.now + seconds)

    def start_timeout(self, request_id: int, at: float) -> None:
        """Count the timeout of a request from `at`. Until then the request has not left, so `lost` spares it."""
        row = self._waiting.get(request_id)
        if row is None:
            return
        # its timer may have moved beyond the new timeout
        if request_id in self._timeout_starts and at < self._timeout_starts[request_id]:
            heapq.heappush(self._timers, (at + row[3], request_id))
            self.wake_at = min(self.wake_at, at + row[3])
        self._timeout_starts[request_id] = at

    def is_abandoned(self, request_id: int) -> bool:
        """Return whether the flow that sent a request has ended or was closed. A compiled flow does not reveal that."""
        row = self._waiting.get(request_id)
        if row is None:
            return True
        coroutine = row[0].coroutine if type(row[0]) is _GatherState else row[0]
        return getattr(coroutine, "gi_frame", coroutine) is None

    def on_reply(self, request_id: int, reply: Any) -> None:
        """The reply to a copy has come; dropped if nobody waits for it any more."""
        row = self._waiting.pop(request_id, None)
        if row is None:
            return
        if self._timeout_starts:
            self._timeout_starts.pop(request_id, None)
        if self._timers and self._timers[0][1] == request_id:
            self._update_wake_at()
        waiter, continuation, _, _, _ = row
        if type(waiter) is _GatherState:
            self._on_part_done(waiter, continuation, reply, None)
        else:
            self._resume(waiter, continuation, reply)

    def on_disconnect(self, node: int) -> None:
        """The link to a node is gone: everything under way to it is silence."""
        for request_id in [request_id for request_id, row in self._waiting.items() if row[2] == node]:
            if self._timeout_starts.get(request_id, 0.0) > self.now:
                continue
            self.on_no_reply(request_id)
            self.on_reply(request_id, None)

    def _resume(self, coroutine: Coro[Any], done: DoneCallback, value: Any, error: BaseException | None = None) -> None:
        """Go on until the flow waits or ends. What it has arranged, and who is told of its end, runs outside of it."""
        remaining = INLINE_REPLIES_MAX
        while True:
            try:
                instruction = coroutine.send(value) if error is None else coroutine.throw(error)
            except StopIteration as end:
                value, error = end.value, None
                break
            except Exception as raised:
                value, error = None, raised
                break
            remaining -= 1
            error = None
            if type(instruction) is Send:
                value = self._answer_locally(instruction) if remaining > 0 else None
                if value is None:
                    self._send_request(coroutine, done, instruction)
                    return
                continue
            if type(instruction) is Sleep:
                self._sleeping[self._start_timer(instruction.seconds)] = coroutine, done
                return
            value = self._dispatch(coroutine, done, instruction)
            if value is _SUSPENDED:
                return
            if type(value) is _GatherState:
                value, error = tuple(value.results), value.error
        done(value, error)

    def _dispatch(self, coroutine: Coro[Any], done: DoneCallback, instruction: Any) -> Any:
        """Set any other wish up; what the flow goes on with (a complete crowd: its results or error), or `_WAITS`."""
        match instruction:
            case Gather():
                return self._start_gather(_GatherState(coroutine, done, len(instruction.parts)), instruction.parts)
            case Spawn():
                self.start(instruction.coroutine)
                return None
        failed = _GatherState(coroutine, done, 0)
        failed.error = AssertionError(f"a flow yielded {instruction!r}, which is no wish")
        return failed

    def _send_request(self, waiter: Any, continuation: Any, instruction: Send) -> None:
        seconds = instruction.timeout
        request_id = self._start_timer(seconds)
        self._waiting[request_id] = (
            waiter,
            continuation,
            instruction.node,
            seconds,
            self.now + seconds + BUSY_SECONDS_MAX,
        )
        self._send(request_id, instruction)

    def _start_timer(self, seconds: float) -> int:
        """That of a new wait, whose time is over after so many seconds."""
        if len(self._timers) >= self._sweep_threshold:
            self._sweep_timers()
        self.last_wait_id += 1
        at = self.now + seconds
        heapq.heappush(self._timers, (at, self.last_wait_id))
        if at < self.wake_at:
            self.wake_at = at
        return self.last_wait_id

    def _sweep_timers(self) -> None:
        timers, waiting, sleeping = self._timers, self._waiting, self._sleeping
        timers[:] = [row for row in timers if row[1] in waiting or row[1] in sleeping]
        heapq.heapify(timers)
        self._sweep_threshold = max(TIMER_SWEEP_MIN, 2 * len(timers))

    def _start_gather(self, gather: _GatherState, parts: tuple[Coro[Any] | Send, ...]) -> Any:
        for index, part in enumerate(parts):
            if not isinstance(part, Send):
                self.start(part, partial(self._on_part_done, gather, index))
            elif (reply := self._answer_locally(part)) is not None:
                self._on_part_done(gather, index, reply, None)
            else:
                self._send_request(gather, index, part)
        gather.suspended = gather.remaining > 0
        return _SUSPENDED if gather.suspended else gather  # no deeper stack, however many in a row need not wait

    def _on_part_done(self, gather: _GatherState, index: int, value: Any, error: BaseException | None) -> None:
        """One of a crowd has: the last one resumes the flow that waits for all."""
        gather.results[index] = value
        gather.error = gather.error or error
        gather.remaining -= 1
        if not gather.remaining and gather.suspended:
            self._resume(gather.coroutine, gather.done, tuple(gather.results), gather.error)


def _raise_on_error(_: Any, error: BaseException | None) -> None:
    if error is not None:
        raise error
