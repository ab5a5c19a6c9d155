"""The blocking driver: the calling threads take an engine's turns; a daemon thread only when something is due.

A client's connection is moved in the same way, without the daemon: nothing of it is due while nobody calls.

Owns the lock of the turns and who holds it. Does not own the turn (node/drivers/event_loop.py).

    driver = BlockingDriver(engine); driver.start()
    value = driver.run(flow)              # from any thread
    driver.close()

Flat combining: the thread that gets the lock leads. It begins for all that come meanwhile, takes turns until its
own flow has ended, and hands the lock to one that still waits. So a caller alone never changes threads, and takes no
turn for a flow that needs no wait.
"""

import sys
import threading
from collections import deque
from collections.abc import Callable
from typing import Any, Protocol, TypeVar

from argosy.node.base.clock import ClockPort
from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.base.errors import NodeError
from argosy.node.base.fork import fork_registry
from argosy.node.base.interrupts import defer_signals, find_frame, uninterruptible
from argosy.node.drivers.event_loop import CLOSED_MESSAGE
from argosy.node.transport.transport import Transport

SOLE_CALLER_SECONDS = 0.1  # without calls of another thread: then nobody is kept waiting if a caller writes the journal
STACK_HEADROOM_FRAMES = 100  # three times as many as a turn has ever taken
POLL_SECONDS = 0.005  # of the daemon, while callers take the turns; and callers take one at least so often
REENTRANT_CALL_MESSAGE = (
    "the database is used in the middle of one of its own calls, by a handler of signals or by what ends an object's "
    "life: have that set a flag, and do it after the call"
)
FORKED_MESSAGE = "this process was forked from the one that opened the database: open it, or connect, after the fork"
T = TypeVar("T")
COMBINER_WAIT_SECONDS_MAX = 1.0  # one wait of a leader


def _nested_tuple(depth: int) -> tuple[Any, ...]:
    return (_nested_tuple(depth - 1),) if depth else ()


_DEPTH_PROBE, _DEPTH_PROBE_COPY = _nested_tuple(STACK_HEADROOM_FRAMES), _nested_tuple(STACK_HEADROOM_FRAMES)


def _check_stack_headroom() -> None:
    """Raises RecursionError for a caller so deep in a recursion that a turn could meet the limit, and end half way.

    C functions add to the depth, and no frame shows it: to compare what is nested takes as much room, but ten times as
    long as a look at the stack, so who has few frames is spared it.
    """
    limit = sys.getrecursionlimit()
    try:
        sys._getframe(limit // 20)
        if _DEPTH_PROBE == _DEPTH_PROBE_COPY:
            sys._getframe(limit - STACK_HEADROOM_FRAMES)
    except ValueError:  # there is none
        return
    raise RecursionError("the database is used too deep in a recursion")


class _Call:
    """A flow that one thread wants run. `gate` is locked while the thread waits; `leads`: it was woken to take over;
    `given_up`: why it waits no more; `gone`: nobody serves it now; `over`: its thread has left the engine alone."""

    __slots__ = (
        "cancel_error",
        "coroutine",
        "dequeued",
        "error",
        "finished",
        "is_combiner",
        "returned",
        "started",
        "value",
        "wakeup",
    )

    def __init__(self, coroutine: Coro[Any]) -> None:
        self.coroutine = coroutine
        self.started = self.finished = self.is_combiner = self.dequeued = self.returned = False
        self.wakeup: threading.Lock | None = None
        self.value: Any = None
        self.error: BaseException | None = None
        self.cancel_error: BaseException | None = None

    def set_result(self, value: Any, error: BaseException | None) -> None:
        """The flow has ended, or the node."""
        self.value, self.error, self.finished = value, error, True


class Drivable(Protocol):
    """What the callers move: a node (node/drivers/event_loop.py:EventLoop), or a client's connection."""

    stop_reason: str | None
    write_inline: bool

    @property
    def clock(self) -> ClockPort:
        """Its clock."""
        ...

    @property
    def transport(self) -> Transport:
        """Its links, whose wait ends when something comes."""
        ...

    @property
    def wake_at(self) -> float:
        """When the next turn is due even if nothing becomes ready; 0 is now."""
        ...

    def spawn(self, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Run a flow as far as it goes without a wait. Has it left anything to the turns?"""
        ...

    def try_read(self, now: float, instruction: Send) -> Any:
        """The reply to a query, if it can be had at once; else None."""
        ...

    def run_once(self, timeout: float = 0.0) -> bool:
        """One turn; waits up to `seconds` for something to happen first. Whether anything happened."""
        ...

    def run_without_poll(self) -> bool:
        """A turn that does not look at sockets."""
        ...


class BlockingDriver:
    """Runs an engine for plain threads.

    1. Only the holder of `_lock` touches the engine. A waiting call is in `_coming` or `_waiting`, not in both.
    2. Who gives the lock up looks at `_coming` afterwards: no call stays without a leader.
    3. A caller that has been the only one for a while writes the journal itself (node/drivers/event_loop.py).
    4. While callers come, sockets and timers are looked at every NAP_SECONDS, though no flow needs it.
    """

    def __init__(self, loop: Drivable) -> None:
        self.loop = loop
        self._lock = threading.Lock()
        self._incoming: deque[_Call] = deque()
        self._waiting: list[_Call] = []
        self._closed = threading.Event()
        self._daemon_wake_at = 0.0
        self._last_caller = 0  # the thread that called last
        self._sole_caller_at = 0.0  # when no other one has called for long enough
        self._next_poll_at = 0.0  # when a caller that needs no turn takes one all the same
        self._daemon = threading.Thread(target=self._run_daemon, name="argosy node", daemon=True)
        fork_registry.add(self)

    def start(self) -> None:
        """Start the daemon thread."""
        self._daemon.start()

    @uninterruptible
    def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception. Raises `NodeError` if the node stops before its end."""
        defer_signals()
        _check_stack_headroom()
        call = _Call(coroutine)
        caller = threading.get_ident()
        if caller != self._last_caller:
            self._last_caller, self._sole_caller_at = caller, self.loop.clock.now() + SOLE_CALLER_SECONDS
        if self._lock.acquire(blocking=False):
            if self._incoming or not self._try_fast_path(call):
                self._combine(call)
        else:
            if self._is_reentrant():
                raise RuntimeError(REENTRANT_CALL_MESSAGE)
            wakeup = call.wakeup = threading.Lock()
            wakeup.acquire()
            self._incoming.append(call)
            if self._lock.acquire(blocking=False):  # the leader left before it could see the call
                self._combine(call)
            else:
                self._wait(call, wakeup)
                if call.is_combiner:
                    self._combine(call)
        call.returned = True
        if call.cancel_error is not None:
            raise call.cancel_error
        if call.error is not None:
            raise call.error
        value: T = call.value
        return value

    @uninterruptible
    def try_read(self, instruction: Send) -> Any:
        """The reply to a query, if it can be had at once; None where a flow has to ask."""
        defer_signals()
        _check_stack_headroom()
        if threading.get_ident() != self._last_caller or self._incoming or not self._lock.acquire(blocking=False):
            return None
        has_work = True
        try:
            now = self.loop.clock.now()
            reply = self.loop.try_read(now, instruction) if now < self._next_poll_at else None
            has_work = False
        finally:
            self._release_lock(has_work)
        return reply

    def cancel(self, call: _Call, error: BaseException) -> None:
        """Have a call wait no longer; `run` then raises this. Its flow ends; what that has sent may still happen."""
        call.cancel_error = error
        self.loop.transport.wake()

    def _wait(self, call: _Call, wakeup: threading.Lock) -> None:
        """Until the call is served or leads. An interrupt gives it up, and with it a lead that came meanwhile."""
        self.loop.transport.wake()
        try:
            wakeup.acquire()
        except BaseException as error:
            self.cancel(call, error)
            while not call.dequeued:  # the interrupt may have come before or after the gate opened
                wakeup.acquire(timeout=POLL_SECONDS)
            if call.is_combiner:
                call.coroutine.close()
                self._release_lock()
            raise

    def _is_reentrant(self) -> bool:
        """Does the caller's caller move the engine already?"""
        frame = find_frame(sys._getframe(2))
        while frame is not None and frame.f_locals["self"] is not self:
            frame = find_frame(frame.f_back)
        return frame is not None

    @uninterruptible
    def close(self, on_closed: Callable[[], None] = lambda: None) -> None:
        """No more turns: every waiting caller gets `NodeError`. `then` the engine's owner closes it.

        In the middle of a call, as when an object's life ends there, it is done by another thread, after the call.
        """
        self._closed.set()
        if self._is_reentrant():
            threading.Thread(target=self._shut_down, args=(on_closed,), name="argosy end").start()
        else:
            self._shut_down(on_closed)

    def _shut_down(self, on_closed: Callable[[], None]) -> None:
        self.loop.transport.wake()
        while self._daemon.is_alive():  # a leader's poll may take the wake that was meant for the daemon
            self.loop.transport.wake()
            self._daemon.join(POLL_SECONDS)
        with self._lock:
            self.loop.stop_reason = self.loop.stop_reason or CLOSED_MESSAGE
            self._fail_all()
        on_closed()

    def release_after_fork(self) -> None:
        """In a forked child no other thread holds the lock."""
        self._lock = threading.Lock()
        self.loop.stop_reason = FORKED_MESSAGE

    # -- leading ---------------------------------------------------------------------------------------------------

    def _try_fast_path(self, call: _Call) -> bool:
        """Holding the lock: begin the call, and give the lock up if nothing else is to be done. Is it so?"""
        try:
            if self._start_call(call) or self.loop.clock.now() >= self._next_poll_at:
                return False
        except BaseException:
            self._release_lock()
            raise
        self._release_lock(has_work=False)
        return True

    def _combine(self, own_call: _Call) -> None:
        """Holding the lock: serve `own`, and whoever waits meanwhile; then give the lock up."""
        try:
            if self._incoming:
                self._start_incoming()
            if own_call.wakeup is not None and own_call in self._waiting:
                self._waiting.remove(own_call)
            if not own_call.started:
                self._start_call(own_call)
            self._run_until_done(own_call)
        finally:
            self.loop.write_inline = False
            self._release_lock()

    def _start_call(self, call: _Call) -> bool:
        """What keeps a flow from beginning is told to the thread that wants it, never to the leader.

        Has the flow left anything to do?
        """
        call.started = True
        try:
            return self.loop.spawn(call.coroutine, call.set_result)
        except Exception as error:
            call.set_result(None, error)
            return True

    def _run_until_done(self, own_call: _Call) -> None:
        loop = self.loop
        if not own_call.finished:
            loop.write_inline = not self._waiting and loop.clock.now() >= self._sole_caller_at
            loop.run_without_poll()
        elif loop.stop_reason is None and loop.clock.now() >= self._next_poll_at:
            loop.run_once()
            self._next_poll_at = loop.clock.now() + POLL_SECONDS
        try:
            while not own_call.finished and own_call.cancel_error is None:
                if self._closed.is_set():
                    loop.stop_reason = loop.stop_reason or CLOSED_MESSAGE
                loop.run_once(0.0 if self._incoming else COMBINER_WAIT_SECONDS_MAX)
                if self._incoming or self._waiting:
                    self._start_incoming()
                    self._wake_finished()
        finally:
            own_call.coroutine.close()

    def _start_incoming(self) -> None:
        while self._incoming:
            call = self._incoming.popleft()
            if not call.started:
                self._waiting.append(call)
                self._start_call(call)

    def _wake_finished(self) -> None:
        """Let those go whose flow has ended, or who wait no longer."""
        for call in list(self._waiting):
            if call.finished or call.cancel_error is not None:
                call.coroutine.close()
                self._wake_caller(call)

    def _wake_caller(self, call: _Call) -> None:
        self._waiting.remove(call)
        assert call.wakeup is not None, "who waits has a gate"
        call.dequeued = True
        call.wakeup.release()

    def _release_lock(self, has_work: bool = True) -> None:
        """Hand the lock to one that waits; else release it, and look whether one came in between.

        Without anything `left` to do nobody waits, and nothing is due sooner than before.
        """
        while True:
            if has_work and self._hand_off_lock():
                return
            self._lock.release()
            if not self._incoming or not self._lock.acquire(blocking=False):
                return
            has_work = True

    def _hand_off_lock(self) -> bool:
        """Give the lock to one that waits; without one, see to it that the daemon wakes in time. Did one wait?"""
        loop = self.loop
        if loop.stop_reason is not None:
            self._fail_all()
        if self._incoming or self._waiting:
            self._start_incoming()
            self._wake_finished()
        if self._waiting:
            self._waiting[0].is_combiner = True
            self._wake_caller(self._waiting[0])
            return True
        if loop.stop_reason is not None or loop.wake_at < self._daemon_wake_at:
            loop.transport.wake()
        return False

    def _fail_all(self) -> None:
        """The node has stopped: nobody waits any longer."""
        reason = self.loop.stop_reason or "the node stopped"
        self._waiting += [call for call in self._incoming if not call.started]
        self._incoming.clear()
        for call in list(self._waiting):
            if not call.finished:
                call.set_result(None, NodeError(reason))
            self._wake_caller(call)

    # -- the daemon ------------------------------------------------------------------------------------------------

    @uninterruptible
    def _run_daemon(self) -> None:
        """Take turns when something is due and no caller does; while callers do, nap."""
        while not self._closed.is_set() and self.loop.stop_reason is None:
            if not self._lock.acquire(blocking=False):
                self._closed.wait(POLL_SECONDS)
                continue
            try:
                seconds = self._run_until_idle()
            except NodeError:
                return  # `stopped` says it to every caller
            finally:
                self._release_lock()
            self.loop.transport.wait(seconds)

    def _run_until_idle(self) -> float:
        """Until nothing is left to do or a caller comes; returns for how many seconds nothing is due."""
        loop = self.loop
        while not self._incoming and not self._closed.is_set() and loop.run_once():
            pass
        self._daemon_wake_at = wake_at = loop.wake_at
        return max(0.0, wake_at - loop.clock.now())
