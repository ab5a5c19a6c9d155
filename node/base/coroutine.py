"""Coroutines that wait for replies and timers, written as generators that an event loop steps. Sans-IO.

A coroutine yields an instruction and is resumed with its result:

    reply = yield Send(node, group_id, range_version, message, timeout)  # None if there is no reply
    yield Sleep(seconds)
    results = yield from Gather((coroutine, Send(...), ...))             # all results, in order
    yield Spawn(coroutine)                                               # starts it and continues at once
    was_set = yield from Wait(signal, timeout)                           # until another coroutine calls signal.set()

It calls other coroutines with `yield from`. To cancel a coroutine, close it between two steps. Later replies to it are
dropped, but requests that it has already sent may still be executed.

Coroutines use no sockets or clocks, so the same code runs on nodes and in clients, under trio, threads or the
simulator.
"""

import heapq
from collections.abc import Callable, Generator
from dataclasses import dataclass
from decimal import getcontext, setcontext
from functools import partial
from math import inf
from typing import Any

from argosy.node.base.decimals import OWN_CONTEXT
from argosy.node.base.errors import InternalError, PermissionDenied
from argosy.node.base.send import Send as Send

type Coro[T] = Generator[Any, Any, T]
DoneCallback = Callable[[Any, BaseException | None], None]
LOCAL_NODE = 0  # As `Send.node`, the node that runs the coroutine.
TIMER_SWEEP_MIN = 64  # The timer heap is not swept below this size.
INLINE_REPLIES_MAX = 64  # After so many local replies in a row, the next request takes the normal path.
LARGE_TRANSFER_BYTES = 4 << 10  # Smaller transfers do not extend timeouts.
BYTES_PER_SECOND_MIN = 8 << 20  # The lowest transfer rate expected of a node.
BUSY_SECONDS_MAX = 4.0  # The longest extension of a timeout, and so of mistaking a dead node for a busy one.


@dataclass(slots=True)
class Sleep:
    """An instruction to resume the coroutine after `seconds`."""

    seconds: float


@dataclass(slots=True)
class Gather:
    """An instruction to run coroutines and Sends concurrently. The result is the tuple of their results.

    When it is used with `yield from`, closing the waiting coroutine also closes the parts.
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
    """An instruction to start a coroutine in the background and continue at once."""

    coroutine: Coro[Any]
    is_awaited: bool = False  # The caller needs its result, so it belongs to the caller's trace.


class Signal:
    """A flag on which coroutines wait with `Wait`. It stays set until it is cleared, like `threading.Event`.

    Set it only from a coroutine or during a step, because only then does the driver notice that a waiter is due.
    """

    __slots__ = ("is_set", "waits")

    def __init__(self) -> None:
        self.is_set = False
        self.waits: dict[Wait, None] = {}

    def set(self) -> None:
        """Set the flag and wake all waiters. They resume after the caller has yielded, never inside this call."""
        self.is_set = True
        if self.waits:
            waits, self.waits = self.waits, {}
            for wait in waits:
                if wait.runner is not None:
                    wait.runner.wake(wait)

    def clear(self) -> None:
        """Clear the flag. Waiters that were already woken still resume with True."""
        self.is_set = False


class Wait:
    """An instruction to wait until `signal` is set. The result is True, or False after `timeout` (None: no limit).

    Prefer `yield from` to `yield`: closing the coroutine then frees the wait at once, and not only when it ends.
    """

    __slots__ = ("runner", "signal", "timeout", "wait_id", "woken")

    def __init__(self, signal: Signal, timeout: float | None = None) -> None:
        self.signal, self.timeout = signal, timeout
        self.runner: CoroutineRunner | None = None  # It is set only while the wait is in progress.
        self.wait_id = 0
        self.woken = False

    def __iter__(self) -> Coro[bool]:
        try:
            was_set: bool = yield self
            return was_set
        finally:
            runner = self.runner
            if runner is not None:
                runner.wake(self)  # The closed coroutine ends when it is resumed, which also ends a Gather around it.


class _GatherState:
    """A Gather in progress, and the coroutine that yielded it.

    The first exception is raised after all parts have finished. `suspended` is set if the parts did not all finish at
    once, so that the last one has to resume the coroutine.
    """

    __slots__ = ("coroutine", "done", "error", "remaining", "results", "suspended")

    def __init__(self, coroutine: Coro[Any], done: DoneCallback, remaining: int) -> None:
        self.coroutine, self.done, self.remaining = coroutine, done, remaining
        self.results: list[Any] = [None] * remaining
        self.error: BaseException | None = None
        self.suspended = False

    def take_error(self) -> BaseException | None:
        """Return the error and forget it, because its traceback refers to this object."""
        error = self.error
        self.error = None
        return error


_SUSPENDED: Any = sentinel("_SUSPENDED")  # The result of an instruction that completes later.


class CoroutineRunner:
    """The scheduler of coroutines.

    `send(request_id, instruction)` transmits a Send, and must not deliver the reply before it returns. If it
    raises, as for a message that cannot be encoded, the exception is raised in the coroutine that yielded the Send.
    `answer_locally(instruction)` returns the reply to a Send that needs no transmission, or None.

    1. Each wait has a unique id, and is completed once, by its reply or its timer.
    2. Most waits end long before their timeout. A timer holds only the id, so the rest of a wait is freed when it ends.
       Timers of finished waits are removed whenever the heap has doubled.
    3. A coroutine's exception goes to its `done` callback or else to `on_background_done`, which by default raises
       it in the runner's caller. It never reaches another coroutine.
    4. Large transfers to or from a node extend the timeouts of its requests. Otherwise the callers would retry, and
       send all those bytes again.
    5. A sender that queues a request moves the start of its timeout (`start_timeout`). `on_no_reply(request_id)` is
       called just before a wait ends without a reply.
    6. A coroutine whose signal is set resumes in the next `step`. An owner that can resume it sooner sets `on_woken`,
       which gets the id to pass to `resume_woken` once no coroutine is running.
    7. `margin(node)` extends the timeouts of the requests to a node that is short of CPU (node/base/pauses.py).
       Otherwise its replies would keep arriving just after their callers have given up.
    8. The owner records in `answered_at` when each node last sent a reply. A disconnect or silence removes the entry.
    """

    def __init__(self, send: Callable[[int, Send], None], answer_locally: Callable[[Send], Any] | None = None) -> None:
        self._send = send
        self._answer_locally = answer_locally
        # Each value holds a coroutine and its `done` callback (or a `_GatherState` and the part's index), the request,
        # and the final deadline.
        self._waiting: dict[int, tuple[Any, Any, Send, float]] = {}
        self._sleeping: dict[int, tuple[Coro[Any], DoneCallback]] = {}
        self._signal_waits: dict[int, Wait] = {}  # The sleepers that wait for a signal.
        self._timers: list[tuple[float, int]] = []
        self._sweep_threshold = TIMER_SWEEP_MIN
        self._busy_until: dict[int, float] = {}  # The estimated end of each node's large transfers.
        self._timeout_starts: dict[int, float] = {}  # The start of the timeout, for requests that were queued.
        self.traced: dict[int, Callable[..., None]] = {}  # The `on_timing` of the traced requests in flight.
        self.answered_at: dict[int, float] = {}
        self.on_no_reply: Callable[[int], None] = lambda request_id: None
        self.on_woken: Callable[[int], None] = lambda wait_id: None
        self.on_background_done: DoneCallback = _raise_on_error  # for a coroutine that has no `done` of its own
        self.margin: Callable[[int], float] = lambda node: 0.0
        self.last_wait_id = 0  # The id of the latest wait, which is also the number of waits so far.
        self.now = 0.0
        self.wake_at = inf  # The time at which `step` is due, or inf if nothing waits.

    def __len__(self) -> int:
        return len(self._waiting)

    def _update_wake_at(self) -> None:
        """Discard the earliest timers whose waits have ended, and set `wake_at` from the next one."""
        timers = self._timers
        while timers:
            self.wake_at, wait_id = timers[0]
            if wait_id in self._sleeping or wait_id in self._waiting:
                return
            heapq.heappop(timers)
        self.wake_at = inf

    def start(self, coroutine: Coro[Any], done: DoneCallback | None = None) -> None:
        """Start a coroutine. `done(result, error)` is called when it ends, possibly before this method returns."""
        self._resume(coroutine, done or self.on_background_done, None)

    def step(self, now: float) -> None:
        """Advance the clock, and resume the coroutines whose timers have expired with None.

        A coroutine that then sleeps again, even for zero seconds, waits until the next step, so it cannot starve
        others.
        """
        self.now = now
        timers, last_wait_id = self._timers, self.last_wait_id
        while timers and timers[0][0] <= now and timers[0][1] <= last_wait_id:
            _, wait_id = heapq.heappop(timers)
            sleeper = self._sleeping.pop(wait_id, None)
            if sleeper is not None:
                self._resume(sleeper[0], sleeper[1], self._end_wait(wait_id) if self._signal_waits else None)
            elif wait_id in self._waiting:
                _, _, request, deadline = self._waiting[wait_id]
                node, seconds = request.node, request.timeout
                start = max(self._busy_until.get(node, 0.0), self._timeout_starts.get(wait_id, 0.0))
                margin = self.margin(node)
                if margin:
                    start = max(start, deadline - BUSY_SECONDS_MAX - seconds + margin)
                due = min(start + seconds, deadline)
                if due > now:
                    heapq.heappush(timers, (due, wait_id))
                else:
                    self.on_no_reply(wait_id)
                    self.on_reply(wait_id, None)
        self._update_wake_at()

    def wake(self, wait: Wait) -> None:
        """Make the coroutine of a `Wait` due at once, with the result True."""
        if wait.woken:
            return
        wait.woken = True
        wait.signal.waits.pop(wait, None)
        sleeper = self._sleeping.pop(wait.wait_id)
        del self._signal_waits[wait.wait_id]
        wait.wait_id = self._start_timer(0.0)
        self._sleeping[wait.wait_id], self._signal_waits[wait.wait_id] = sleeper, wait
        self.on_woken(wait.wait_id)

    def resume_woken(self, wait_id: int, _: object = None) -> None:
        """Resume a woken coroutine, unless a step has done so."""
        sleeper = self._sleeping.pop(wait_id, None)
        if sleeper is not None:
            self._update_wake_at()
            self._resume(sleeper[0], sleeper[1], self._end_wait(wait_id))

    def _start_wait(self, coroutine: Coro[Any], done: DoneCallback, wait: Wait) -> Any:
        """Execute a Wait. Returns True if its signal is already set, and otherwise `_SUSPENDED`."""
        if wait.signal.is_set:
            return True
        wait.runner, wait.woken = self, False
        wait.wait_id = self._start_timer(inf if wait.timeout is None else max(0.0, wait.timeout))
        self._sleeping[wait.wait_id], self._signal_waits[wait.wait_id] = (coroutine, done), wait
        wait.signal.waits[wait] = None
        return _SUSPENDED

    def _end_wait(self, wait_id: int) -> bool | None:
        """Return the result for a sleeper whose timer has expired: None for a Sleep, and a bool for a Wait."""
        wait = self._signal_waits.pop(wait_id, None)
        if wait is None:
            return None
        wait.runner = None
        wait.signal.waits.pop(wait, None)
        return wait.woken

    def record_transfer(self, node: int, size: int) -> None:
        """Extend a node's timeouts for `size` bytes that were sent to it or received from it."""
        if size >= LARGE_TRANSFER_BYTES:
            until = max(self._busy_until.get(node, 0.0), self.now) + size / BYTES_PER_SECOND_MIN
            self._busy_until[node] = min(until, self.now + BUSY_SECONDS_MAX)

    def note_busy(self, node: int, seconds: float = 0.0) -> None:
        """Restart the timeouts of the requests to a node after `seconds`, because the node is alive but slow."""
        self._busy_until[node] = max(self._busy_until.get(node, 0.0), self.now + seconds)

    def start_timeout(self, request_id: int, at: float) -> None:
        """Count the timeout of a request from `at`. Until then the request is unsent, so `on_disconnect` spares it."""
        row = self._waiting.get(request_id)
        if row is None:
            return
        # The existing timer may be later than the new timeout.
        if request_id in self._timeout_starts and at < self._timeout_starts[request_id]:
            heapq.heappush(self._timers, (at + row[2].timeout, request_id))
            self.wake_at = min(self.wake_at, at + row[2].timeout)
        self._timeout_starts[request_id] = at

    def is_abandoned(self, request_id: int) -> bool:
        """Return whether the coroutine of a request has ended or was closed. Compiled ones never show that."""
        row = self._waiting.get(request_id)
        if row is None:
            return True
        coroutine = row[0].coroutine if type(row[0]) is _GatherState else row[0]
        return getattr(coroutine, "gi_frame", coroutine) is None

    def on_reply(self, request_id: int, reply: Any) -> None:
        """Deliver the reply to a request. It is dropped if the wait has already ended."""
        row = self._waiting.pop(request_id, None)
        if row is None:
            return
        if self.traced:
            self.traced.pop(request_id, None)
        if self._timeout_starts:
            self._timeout_starts.pop(request_id, None)
        if self._timers and self._timers[0][1] == request_id:
            self._update_wake_at()
        waiter, continuation, _, _ = row
        if type(waiter) is _GatherState:
            self._on_part_done(waiter, continuation, reply, None)
        else:
            self._resume(waiter, continuation, reply)

    def on_timing(self, request_id: int, timing: object) -> None:
        """Deliver the `Timing` of a traced request, unless its wait has ended."""
        if request_id in self.traced:
            self.traced[request_id](timing)

    def on_disconnect(self, node: int) -> None:
        """End all requests in flight to a disconnected node without a reply."""
        self._give_up(node, lambda request: True)

    def on_silence(self, node: int, is_impatient: Callable[[Send], bool]) -> None:
        """End the impatient requests to a node that has stopped responding, unless it is known to be busy."""
        if self._busy_until.get(node, 0.0) <= self.now:
            self._give_up(node, is_impatient)

    def _give_up(self, node: int, is_chosen: Callable[[Send], bool]) -> None:
        self.answered_at.pop(node, None)
        for request_id in [each for each, row in self._waiting.items() if row[2].node == node and is_chosen(row[2])]:
            if self._timeout_starts.get(request_id, 0.0) > self.now:
                continue
            self.on_no_reply(request_id)
            self.on_reply(request_id, None)

    def _resume(self, coroutine: Coro[Any], done: DoneCallback, value: Any, error: BaseException | None = None) -> None:
        """Run a coroutine until it waits or ends. Its instructions and `done` run outside its exception handling."""
        remaining = INLINE_REPLIES_MAX
        host_context = getcontext()
        has_ended = False  # mypyc cannot compile a `break` through `finally`.
        while True:
            try:
                setcontext(OWN_CONTEXT)
                instruction = coroutine.send(value) if error is None else coroutine.throw(error)
            except StopIteration as end:
                value, error = end.value, None
                has_ended = True
            except Exception as raised:
                value, error = None, raised
                has_ended = True
            finally:
                setcontext(host_context)
            if has_ended:
                break
            remaining -= 1
            error = None
            if type(instruction) is Send:
                value = (
                    self._answer_locally(instruction) if self._answer_locally is not None and remaining > 0 else None
                )
                if value is None and (error := self._send_request(coroutine, done, instruction)) is None:
                    return
                continue
            if type(instruction) is Sleep:
                self._sleeping[self._start_timer(instruction.seconds)] = coroutine, done
                return
            value = self._dispatch(coroutine, done, instruction)
            if value is _SUSPENDED:
                return
            if type(value) is _GatherState:
                value, error = tuple(value.results), value.take_error()
        done(value, error)
        error = None  # The error's traceback refers to this frame.

    def _dispatch(self, coroutine: Coro[Any], done: DoneCallback, instruction: Any) -> Any:
        """Execute a Gather, Spawn or Wait. Returns `_SUSPENDED`, the result, or a finished `_GatherState`."""
        match instruction:
            case Gather():
                return self._start_gather(_GatherState(coroutine, done, len(instruction.parts)), instruction.parts)
            case Spawn():
                self.start(instruction.coroutine)
                return None
            case Wait():
                return self._start_wait(coroutine, done, instruction)
        failed = _GatherState(coroutine, done, 0)
        failed.error = AssertionError(f"coroutine yielded {instruction!r}, which is not an instruction")
        return failed

    def _send_request(self, waiter: Any, continuation: Any, instruction: Send) -> Exception | None:
        """Send a request and start the wait for its reply. Returns the error if it could not be sent."""
        seconds = instruction.timeout
        request_id = self._start_timer(seconds)
        self._waiting[request_id] = waiter, continuation, instruction, self.now + seconds + BUSY_SECONDS_MAX
        try:
            self._send(request_id, instruction)
        except Exception as error:
            del self._waiting[request_id]
            return error
        if instruction.on_timing is not None:
            self.traced[request_id] = instruction.on_timing
        return None

    def _start_timer(self, seconds: float) -> int:
        """Start the timer of a new wait, and return the wait's id."""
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
            elif self._answer_locally is not None and (reply := self._answer_locally(part)) is not None:
                self._on_part_done(gather, index, reply, None)
            elif (error := self._send_request(gather, index, part)) is not None:
                self._on_part_done(gather, index, None, error)
        gather.suspended = gather.remaining > 0
        # Returning instead of resuming keeps the stack flat when many Gathers in a row finish at once.
        return _SUSPENDED if gather.suspended else gather

    def _on_part_done(self, gather: _GatherState, index: int, value: Any, error: BaseException | None) -> None:
        """Record the result of one part of a Gather. The last part resumes the waiting coroutine."""
        gather.results[index] = value
        gather.error = gather.error or error
        error = None  # The traceback of a later error may refer to this frame.
        gather.remaining -= 1
        if not gather.remaining and gather.suspended:
            self._resume(gather.coroutine, gather.done, tuple(gather.results), gather.take_error())


def report_error(error: Exception) -> Spawn:
    """Return an instruction that treats `error` as the failure of a background coroutine, and continues if it may.

    Background work that many callers depend on yields this instead of ending. A gateway then logs the error.
    """
    return Spawn(_fail(error))


def _fail(error: Exception) -> Coro[None]:
    yield from ()
    raise error


def _raise_on_error(_: Any, error: BaseException | None) -> None:
    # A client's background work ends when its user loses a role, or a node reports a bug. The application's next call
    # gets the same error.
    if error is not None and not isinstance(error, (PermissionDenied, InternalError)):
        raise error
