"""Threads that call a node through the blocking driver, with plain functions in place of coroutines."""

import threading
from collections.abc import Callable
from itertools import count
from typing import Any

from argosy.node.base.coroutine import DoneCallback
from argosy.node.drivers.blocking import BlockingDriver
from tests.node.support.fake_node import FakeNode

TIMEOUT_SECONDS = 60.0  # No test should wait this long.


class BlockedCoroutine:
    """A fake coroutine that ends when the test calls `finish`."""

    def __init__(self, node: FakeNode) -> None:
        self.started = threading.Event()
        self._node = node
        self._done: DoneCallback | None = None

    def __call__(self, done: DoneCallback) -> None:
        self._done = done
        self.started.set()

    def finish(self, error: BaseException | None = None) -> None:
        assert self._done is not None
        self._done(None, error)
        self._node.transport.wake()


class FakeCoroutine:
    """A function with the `close` method that the driver expects of a coroutine."""

    def __init__(self, begin: Callable[[DoneCallback], None]) -> None:
        self.begin = begin
        self.closed = False

    def __call__(self, done: DoneCallback) -> None:
        self.begin(done)

    def close(self) -> None:
        self.closed = True


class CallerThreads:
    """A node under a blocking driver, and threads that call it."""

    def __init__(self) -> None:
        self.node = FakeNode()
        self.driver = BlockingDriver(self.node.event_loop)
        self.request_ids = count(1)
        self.errors: list[BaseException] = []
        self.threads: list[threading.Thread] = []
        self.coroutines: list[FakeCoroutine] = []

    def run(self, coroutine: Callable[[DoneCallback], None]) -> Any:
        self.coroutines.append(FakeCoroutine(coroutine))
        return self.driver.run(self.coroutines[-1])  # type: ignore[arg-type]

    def was_closed(self, coroutine: Callable[[DoneCallback], None]) -> bool:
        """Return whether the driver has closed this coroutine."""
        return any(each.closed for each in self.coroutines if each.begin is coroutine)

    def call(self, body: bytes) -> bool:
        request_id = next(self.request_ids)

        def submit(done: DoneCallback) -> None:
            self.node.callers[request_id] = done
            self.node.submit(request_id, body)

        return bool(self.run(submit) == body)

    def start_blocked(self) -> "BlockedCoroutine":
        """Start a thread that becomes the combiner and waits for its coroutine to end."""
        blocked = BlockedCoroutine(self.node)
        self.in_thread(lambda: self.run(blocked))
        assert blocked.started.wait(TIMEOUT_SECONDS)
        return blocked

    def in_thread(self, work: Callable[[], Any]) -> threading.Thread:
        def guarded() -> None:
            try:
                work()
            except BaseException as error:
                self.errors.append(error)

        thread = threading.Thread(target=guarded)
        self.threads.append(thread)
        thread.start()
        return thread

    def join(self) -> None:
        for thread in self.threads:
            thread.join(TIMEOUT_SECONDS)
            assert not thread.is_alive(), "a caller was never woken"

    def close(self) -> None:
        self.driver.close()
        self.join()
        self.node.close()
