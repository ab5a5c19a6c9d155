"""A lock for the tasks of one asyncio or trio event loop, whose uncontended use costs no call."""

from collections import deque

from argosy.runtime.aio.host import Waiter
from argosy.runtime.async_entry import current_host


class TaskLock:
    """A first-come, first-served lock. A caller that does not await may use what it guards while it is not `held`."""

    def __init__(self) -> None:
        self.held = False
        self._waiters: deque[Waiter] = deque()

    async def __aenter__(self) -> None:
        if self.held:
            waiter = current_host().waiter()
            self._waiters.append(waiter)
            try:
                await waiter.wait()
            except BaseException:
                if waiter in self._waiters:
                    self._waiters.remove(waiter)
                else:  # The lock was passed to this task as it was cancelled.
                    self._release()
                raise
        self.held = True

    async def __aexit__(self, *_: object) -> None:
        self._release()

    def _release(self) -> None:
        if self._waiters:
            self._waiters.popleft().resolve(None, None)
        else:
            self.held = False
