"""An asyncio event loop whose clock is the simulation's, and which runs the cluster where another would wait for I/O.

asyncio runs ready callbacks in order, so a program is deterministic once these sources of variation are gone:

- Sockets, subprocesses and signal handlers are refused.
- A function for a worker thread runs to its end while the loop stands still.
- Tasks and futures hash by their order of creation, because `TaskGroup`, `asyncio.wait` and others keep them in sets.
- `asyncio.as_completed` starts its coroutines in the order in which they were given.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Iterator
from concurrent.futures import Executor
from contextlib import contextmanager, suppress
from contextvars import Context, copy_context
from functools import partial
from itertools import count
from typing import NoReturn

from argosy.testing.controls import CALL_SECONDS_MAX, ReadyCluster

THREAD_SECONDS_MAX = 30.0  # real seconds for which the loop waits for a worker thread
# After this many iterations without a wait, this much time passes. A loop that polls with `sleep(0)` then ends.
BUSY_ITERATIONS, BUSY_SECONDS = 100, 0.001
TIME_SLICE_SECONDS_MAX = 1.0  # simulated seconds between two chances for another thread's error to be raised
SHOWN_TASKS_MAX = 10
REFUSED_METHODS = (
    *("create_connection", "create_server", "create_unix_connection", "create_unix_server", "connect_accepted_socket"),
    *("create_datagram_endpoint", "getaddrinfo", "getnameinfo", "add_reader", "add_writer", "add_signal_handler"),
    *("sock_accept", "sock_connect", "sock_recv", "sock_recv_into", "sock_recvfrom", "sock_recvfrom_into"),
    *("sock_sendall", "sock_sendto", "sock_sendfile", "connect_read_pipe", "connect_write_pipe"),
    *("subprocess_exec", "subprocess_shell"),
)
THREAD_MESSAGE = (
    "another thread called into the simulated event loop, which would make the run depend on real time; use a task "
    "instead, or asyncio.to_thread with a function that does not need the loop"
)


class OrderedFuture[T](asyncio.Future[T]):
    """A future whose place in a set does not depend on its address."""

    def __init__(self, loop: "SimulatedLoop") -> None:
        self._serial = next(loop.serials)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._serial


class OrderedTask[T](asyncio.Task[T]):
    """A task whose place in a set does not depend on its address."""

    def __init__(self, loop: "SimulatedLoop", coroutine: Coroutine[object, object, T], **options: object) -> None:
        self.serial = next(loop.serials)
        super().__init__(coroutine, loop=loop, **options)  # type: ignore[arg-type]  # They vary by Python version.

    def __hash__(self) -> int:
        return self.serial


class SimulatedLoop(asyncio.BaseEventLoop):
    """The event loop of one simulated cluster. It is its own selector.

    1. The cluster is frozen while any callback is ready, and stops as soon as one of its events makes one ready.
    2. After the simulation has failed, time still passes for timers, so that tasks can finish their cleanup.
    """

    _ready: deque[asyncio.Handle]

    def __init__(self, ready_cluster: ReadyCluster) -> None:
        super().__init__()
        self.serials = count()
        self._cluster, self._world = ready_cluster, ready_cluster.world
        self._selector = self
        self._clock_resolution = 1e-9  # the same on every machine
        self._thread = threading.current_thread()
        self._worker: threading.Thread | None = None
        self._thread_error: RuntimeError | None = None
        self._busy_iterations = 0
        self.set_task_factory(OrderedTask)  # type: ignore[arg-type]  # The loop that it gets is this one.
        for name in REFUSED_METHODS:
            setattr(self, name, partial(_refuse, name))

    def time(self) -> float:
        """Return the simulated time."""
        return self._world.now

    def create_future[T](self) -> asyncio.Future[T]:
        """Return a new future."""
        return OrderedFuture(self)

    def select(self, timeout: float | None) -> tuple[()]:
        """Run the cluster until a callback is ready, or for `timeout` seconds, after which a timer is due.

        Raises RuntimeError if there is no timer and nothing wakes any task, or if another thread has used the loop.
        """
        if timeout == 0:
            self._busy_iterations += 1
            if self._busy_iterations % BUSY_ITERATIONS == 0 and not self._cluster.has_failed:
                self._cluster.advance(BUSY_SECONDS)
        else:
            self._busy_iterations = 0
            self._wait(self._world.now + (CALL_SECONDS_MAX if timeout is None else timeout))
        error, self._thread_error = self._thread_error, None
        if error is not None:
            raise error
        if timeout is None and not self._ready:
            raise self._deadlock_error()
        return ()

    def _wait(self, end: float) -> None:
        world, ready = self._world, self._ready
        if self._cluster.has_failed:
            world.now = end
        while world.now < end and not ready and self._thread_error is None:
            self._cluster.advance(min(end - world.now, TIME_SLICE_SECONDS_MAX), lambda: bool(ready))

    def _deadlock_error(self) -> RuntimeError:
        tasks = sorted(asyncio.all_tasks(self), key=hash)
        return RuntimeError(
            f"every task has been blocked for {CALL_SECONDS_MAX:g} simulated seconds, and no sleep or timeout is "
            "pending; the tasks wait for each other, for something that nothing writes, or for a thread, which is "
            "not simulated:" + "".join(f"\n  {_describe(each)}" for each in tasks[:SHOWN_TASKS_MAX])
        )

    def _process_events(self, _: object) -> None:
        """Do nothing, because the cluster's events have already made their callbacks ready."""

    def _write_to_self(self) -> None:
        """Do nothing, because `select` notices a ready callback by itself."""

    def call_soon_threadsafe[*Ts](
        self, callback: Callable[[*Ts], object], *args: *Ts, context: Context | None = None
    ) -> asyncio.Handle:
        """Schedule a callback of a signal handler or a finalizer. A call from another thread fails the run."""
        thread = threading.current_thread()
        # The garbage collector closes async generators this way, in whichever thread it runs.
        is_finalizer = [type(each).__name__ for each in args] == ["async_generator_athrow"]
        if thread is not self._thread and not is_finalizer:
            if thread is not self._worker:  # Nothing else would report the error, and the program may wait forever.
                self._thread_error = RuntimeError(THREAD_MESSAGE)
            raise RuntimeError(THREAD_MESSAGE)
        return super().call_soon_threadsafe(callback, *args, context=context)

    def run_in_executor[*Ts, T](
        self, executor: Executor | None, func: Callable[[*Ts], T], *args: *Ts
    ) -> asyncio.Future[T]:
        """Call a function in a new thread, whatever the executor, and wait for it. No simulated time passes."""
        outcome: list[Callable[[], None]] = []
        future: asyncio.Future[T] = self.create_future()

        def work() -> None:
            try:
                outcome.append(partial(future.set_result, func(*args)))
            except StopIteration as error:  # A future cannot hold it.
                outcome.append(partial(future.set_exception, RuntimeError(f"{func!r} raised {error!r}")))
            except BaseException as error:
                outcome.append(partial(future.set_exception, error))

        self._worker = threading.Thread(target=copy_context().run, args=(work,), name="argosy-simulated", daemon=True)
        self._worker.start()
        self._worker.join(THREAD_SECONDS_MAX)
        if not outcome:
            raise RuntimeError(
                f"{func!r} has not returned after {THREAD_SECONDS_MAX:g} real seconds in a worker thread; the "
                "simulation stands still meanwhile, so the function must not wait for a task or another thread"
            )
        self.call_soon(lambda: None if future.cancelled() else outcome[0]())
        return future


def _refuse(name: str, *_: object, **__: object) -> NoReturn:
    raise NotImplementedError(
        f"the simulated event loop has no {name}, because real sockets, processes and signals cannot be simulated; "
        "call a web application in process, as with httpx.ASGITransport, and replace other services with fakes"
    )


def _describe(task: asyncio.Task[object]) -> str:
    """Return a task's name, and the functions through which it waits."""
    names: list[str] = []
    awaited: object = task.get_coro()
    while (frame := getattr(awaited, "cr_frame", None)) is not None:
        names.append(f"{frame.f_code.co_qualname}:{frame.f_lineno}")
        awaited = getattr(awaited, "cr_await", None)
    return f"{task.get_name()}: {' > '.join(names)}"


class _OrderedSet[T](set[T]):
    """A set that yields its initial members in the order in which they were given."""

    def __init__(self, members: list[T]) -> None:
        super().__init__(members)
        self._positions = {each: position for position, each in enumerate(members)}

    def __iter__(self) -> Iterator[T]:
        return iter(sorted(super().__iter__(), key=lambda each: self._positions.get(each, len(self._positions))))


def _set_of_awaitables[T](awaitables: Iterable[T] = ()) -> set[T]:
    members = list(awaitables)
    return set(members) if all(map(asyncio.isfuture, members)) else _OrderedSet(members)


@contextmanager
def ordered_coroutines() -> Iterator[None]:
    """Keep the order of the coroutines that `asyncio.as_completed` puts into a set, where they hash by address.

    This shadows `set` in that function's module, because a program may have imported the function itself already.
    """
    namespace = vars(asyncio.tasks)
    previous = namespace.get("set", set)
    namespace["set"] = _set_of_awaitables
    try:
        yield
    finally:
        namespace["set"] = previous


@contextmanager
def simulated_anyio_threads() -> Iterator[None]:
    """Send anyio's work for threads, such as FastAPI's `def` endpoints, to the simulated loop's `run_in_executor`.

    anyio has a thread pool of its own, and no way to replace it.
    """
    try:
        from anyio import to_thread
    except ImportError:
        yield
        return
    original = to_thread.run_sync

    async def run_sync[*Ts, T](func: Callable[[*Ts], T], *args: *Ts, **options: object) -> T:
        is_simulated = False
        with suppress(RuntimeError):  # Another thread may run trio.
            is_simulated = isinstance(asyncio.get_running_loop(), SimulatedLoop)
        if is_simulated:
            return await asyncio.to_thread(func, *args)
        return await original(func, *args, **options)  # type: ignore[arg-type]

    to_thread.run_sync = run_sync
    try:
        yield
    finally:
        to_thread.run_sync = original
