"""Flows: work that waits for replies, as generators that a loop steps. Sans-IO.

A flow yields a wish and is resumed with what came of it:

    reply = yield Send(node, group, span, body, seconds)   # the reply's bytes decoded; None is silence
    yield Sleep(seconds)
    replies = yield from Gather((flow, Send(…), …))         # all of them, in order
    yield Behind(flow)                                      # start it and go on at once

and calls others with `yield from`. Who wants a flow no longer closes it between two steps: it asks for nothing more,
and what still comes for it is dropped. What it has sent may be carried out all the same.
The same flows run on nodes and in clients, under trio, threads or the simulator: nothing in them knows a socket or a
clock. Read next: ranges/router.py.
"""

import heapq
from collections.abc import Callable, Generator
from dataclasses import dataclass
from functools import partial
from math import inf
from typing import Any, TypeVar

from node.codec import Dispatchable

T = TypeVar("T")
Flow = Generator[Any, Any, T]
Done = Callable[[Any, BaseException | None], None]
HERE = 0  # as the node of a Send: the node that runs the flow
TIMERS_MIN = 64  # so few need no sweep
AT_ONCE_MAX = 64  # answers in a row without a wait; who asks on goes the ordinary way
HEAVY_BYTES = 4 << 10  # at once; less takes no time worth counting
BYTES_PER_SECOND = 8 << 20  # that a node takes or answers, at least
BUSY_SECONDS_MAX = 4.0  # that a wait becomes longer by: for so long a dead node may be taken for a busy one


@dataclass(slots=True)
class Send:
    """Send one copy of a message to a group at a node; resumed with the reply, or None after `seconds`.

    Not frozen, and with an `__init__` in the open, either of which halves its price: there is one for each operation.
    """

    node: int
    group: int
    span: int
    message: Dispatchable
    seconds: float

    def __init__(self, node: int, group: int, span: int, message: Dispatchable, seconds: float) -> None:
        self.node, self.group, self.span, self.message, self.seconds = node, group, span, message, seconds


@dataclass(slots=True)
class Sleep:
    """Resumed after so many seconds."""

    seconds: float


@dataclass(slots=True)
class Gather:
    """Run several flows, and single Sends, at once; resumed with the tuple of what came of them when all have ended.

    With `yield from` the flows are closed along with the one that waits for them.
    """

    parts: tuple[Flow[Any] | Send, ...]

    def __init__(self, parts: tuple[Flow[Any] | Send, ...]) -> None:
        self.parts = parts

    def __iter__(self) -> Flow[tuple[Any, ...]]:
        try:
            results: tuple[Any, ...] = yield self
            return results
        finally:
            for part in self.parts:
                if not isinstance(part, Send):
                    part.close()


@dataclass(frozen=True, slots=True)
class Behind:
    """Start a flow that nobody waits for; resumed at once."""

    flow: Flow[Any]


class _Crowd:
    """A Gather on its way, and whose. The first exception wins, after all have ended. `waits`: its flow has been left
    waiting."""

    __slots__ = ("done", "error", "flow", "left", "results", "waits")

    def __init__(self, flow: Flow[Any], done: Done, left: int) -> None:
        self.flow, self.done, self.left = flow, done, left
        self.results: list[Any] = [None] * left
        self.error: BaseException | None = None
        self.waits = False


_WAITS: Any = object()  # in place of what a flow goes on with: it goes on later


class Flows:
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

    def __init__(self, send: Callable[[int, Send], None], answer: Callable[[Send], Any] = lambda wish: None) -> None:
        self._send = send
        self._answer = answer
        # A flow and its `done`, or a crowd and the place in it; the node, the seconds that it may take where that is
        # not busy, and when it is taken for lost in any case.
        self._waiting: dict[int, tuple[Any, Any, int, float, float]] = {}
        self._sleeping: dict[int, tuple[Flow[Any], Done]] = {}
        self._timers: list[tuple[float, int]] = []
        self._timers_max = TIMERS_MIN
        self._busy: dict[int, float] = {}  # until when a node is, with what is heavy
        self._starts: dict[int, float] = {}  # the start of the timeout, for the waits whose request was queued
        self.on_silence: Callable[[int], None] = lambda copy: None
        self.waits = 0  # that have ever begun: the number of the last one
        self.now = 0.0
        self.wake_at = inf  # when `step` must be called next, by the caller's clock; infinity if nothing waits

    def __len__(self) -> int:
        return len(self._waiting)

    def _find_first(self) -> None:
        """The wait whose time was to come first is over."""
        timers = self._timers
        while timers:
            self.wake_at, number = timers[0]
            if number in self._sleeping or number in self._waiting:
                return
            heapq.heappop(timers)
        self.wake_at = inf

    def start(self, flow: Flow[Any], done: Done | None = None) -> None:
        """Run a flow; `done(result, error)` is called at its end, maybe before this returns."""
        self._resume(flow, done or _raise, None)

    def step(self, now: float) -> None:
        """Time has come to `now`: resume what has waited long enough, with None.

        Who then sleeps again, be it for no time, sleeps until the next step: others have their turn between.
        """
        self.now = now
        timers, last = self._timers, self.waits
        while timers and timers[0][0] <= now and timers[0][1] <= last:
            _, number = heapq.heappop(timers)
            sleeper = self._sleeping.pop(number, None)
            if sleeper is not None:
                self._resume(sleeper[0], sleeper[1], None)
            elif number in self._waiting:
                _, _, node, seconds, latest = self._waiting[number]
                due = min(max(self._busy.get(node, 0.0), self._starts.get(number, 0.0)) + seconds, latest)
                if due > now:
                    heapq.heappush(timers, (due, number))
                else:
                    self.on_silence(number)
                    self.replied(number, None)
        self._find_first()

    def weigh(self, node: int, size: int) -> None:
        """So many bytes have come from a node, or go there now (4)."""
        if size >= HEAVY_BYTES:
            until = max(self._busy.get(node, 0.0), self.now) + size / BYTES_PER_SECOND
            self._busy[node] = min(until, self.now + BUSY_SECONDS_MAX)

    def note_busy(self, node: int, seconds: float = 0.0) -> None:
        """Restart the timeouts of the requests to a node after `seconds`, because the node is alive but slow."""
        self._busy[node] = max(self._busy.get(node, 0.0), self.now + seconds)

    def start_timeout(self, copy: int, at: float) -> None:
        """Count the timeout of a request from `at`. Until then the request has not left, so `lost` spares it."""
        row = self._waiting.get(copy)
        if row is None:
            return
        if copy in self._starts and at < self._starts[copy]:  # its timer may have moved beyond the new timeout
            heapq.heappush(self._timers, (at + row[3], copy))
            self.wake_at = min(self.wake_at, at + row[3])
        self._starts[copy] = at

    def is_abandoned(self, copy: int) -> bool:
        """Return whether the flow that sent a request has ended or was closed. A compiled flow does not reveal that."""
        row = self._waiting.get(copy)
        if row is None:
            return True
        flow = row[0].flow if type(row[0]) is _Crowd else row[0]
        return getattr(flow, "gi_frame", flow) is None

    def replied(self, copy: int, reply: Any) -> None:
        """The reply to a copy has come; dropped if nobody waits for it any more."""
        row = self._waiting.pop(copy, None)
        if row is None:
            return
        if self._starts:
            self._starts.pop(copy, None)
        if self._timers and self._timers[0][1] == copy:
            self._find_first()
        who, then, _, _, _ = row
        if type(who) is _Crowd:
            self._ended(who, then, reply, None)
        else:
            self._resume(who, then, reply)

    def lost(self, node: int) -> None:
        """The link to a node is gone: everything under way to it is silence."""
        for copy in [copy for copy, row in self._waiting.items() if row[2] == node]:
            if self._starts.get(copy, 0.0) > self.now:
                continue
            self.on_silence(copy)
            self.replied(copy, None)

    def _resume(self, flow: Flow[Any], done: Done, value: Any, error: BaseException | None = None) -> None:
        """Go on until the flow waits or ends. What it has arranged, and who is told of its end, runs outside of it."""
        left = AT_ONCE_MAX
        while True:
            try:
                wish = flow.send(value) if error is None else flow.throw(error)
            except StopIteration as end:
                value, error = end.value, None
                break
            except Exception as raised:
                value, error = None, raised
                break
            left -= 1
            error = None
            if type(wish) is Send:
                value = self._answer(wish) if left > 0 else None
                if value is None:
                    self._ask(flow, done, wish)
                    return
                continue
            if type(wish) is Sleep:
                self._sleeping[self._number(wish.seconds)] = flow, done
                return
            value = self._arrange(flow, done, wish)
            if value is _WAITS:
                return
            if type(value) is _Crowd:
                value, error = tuple(value.results), value.error
        done(value, error)

    def _arrange(self, flow: Flow[Any], done: Done, wish: Any) -> Any:
        """Set any other wish up; what the flow goes on with (a complete crowd: its results or error), or `_WAITS`."""
        match wish:
            case Gather():
                return self._gather(_Crowd(flow, done, len(wish.parts)), wish.parts)
            case Behind():
                self.start(wish.flow)
                return None
        wrong = _Crowd(flow, done, 0)
        wrong.error = AssertionError(f"a flow yielded {wish!r}, which is no wish")
        return wrong

    def _ask(self, who: Any, then: Any, wish: Send) -> None:
        seconds = wish.seconds
        copy = self._number(seconds)
        self._waiting[copy] = who, then, wish.node, seconds, self.now + seconds + BUSY_SECONDS_MAX
        self._send(copy, wish)

    def _number(self, seconds: float) -> int:
        """That of a new wait, whose time is over after so many seconds."""
        if len(self._timers) >= self._timers_max:
            self._sweep()
        self.waits += 1
        at = self.now + seconds
        heapq.heappush(self._timers, (at, self.waits))
        if at < self.wake_at:
            self.wake_at = at
        return self.waits

    def _sweep(self) -> None:
        timers, waiting, sleeping = self._timers, self._waiting, self._sleeping
        timers[:] = [row for row in timers if row[1] in waiting or row[1] in sleeping]
        heapq.heapify(timers)
        self._timers_max = max(TIMERS_MIN, 2 * len(timers))

    def _gather(self, crowd: _Crowd, parts: tuple[Flow[Any] | Send, ...]) -> Any:
        for place, part in enumerate(parts):
            if not isinstance(part, Send):
                self.start(part, partial(self._ended, crowd, place))
            elif (reply := self._answer(part)) is not None:
                self._ended(crowd, place, reply, None)
            else:
                self._ask(crowd, place, part)
        crowd.waits = crowd.left > 0
        return _WAITS if crowd.waits else crowd  # no deeper stack, however many in a row need not wait

    def _ended(self, crowd: _Crowd, place: int, value: Any, error: BaseException | None) -> None:
        """One of a crowd has: the last one resumes the flow that waits for all."""
        crowd.results[place] = value
        crowd.error = crowd.error or error
        crowd.left -= 1
        if not crowd.left and crowd.waits:
            self._resume(crowd.flow, crowd.done, tuple(crowd.results), crowd.error)


def _raise(_: Any, error: BaseException | None) -> None:
    if error is not None:
        raise error
