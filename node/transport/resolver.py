"""Names to addresses, in a thread of its own: the system's look-up may take seconds, and a loop must not wait.

Owns the thread and its queue. Does not own the look-up itself (node/transport/sockets.py). `Links(…, resolve=Resolver())`.
"""

import queue
import threading
from collections.abc import Callable
from contextlib import suppress

from argosy.node.transport.sockets import Endpoint, resolve_address

PENDING_LOOKUPS_MAX = 1_000


class DnsResolver:
    """Looks names up, one after the other; the thread starts with the first name."""

    def __init__(self) -> None:
        self._requests: queue.Queue[tuple[str, Callable[[list[Endpoint] | str], None]] | None] = queue.Queue(
            PENDING_LOOKUPS_MAX
        )
        self._thread: threading.Thread | None = None

    def __call__(self, address: str, done: Callable[[list[Endpoint] | str], None]) -> None:
        """Have an address looked up; `done` is called from the thread with its places, or why there are none."""
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="argosy names", daemon=True)
            self._thread.start()
        try:
            self._requests.put_nowait((address, done))
        except queue.Full:
            done(f"cannot resolve {address!r}: {PENDING_LOOKUPS_MAX} names are waiting")

    def close(self) -> None:
        """End the thread after the look-up under way; what waits is not answered."""
        thread, self._thread = self._thread, None
        if thread is not None:
            with suppress(queue.Empty):  # the thread may take the last one
                while True:
                    self._requests.get_nowait()
            self._requests.put(None)
            thread.join()

    def _run(self) -> None:
        while (request := self._requests.get()) is not None:
            address, done = request
            done(resolve_address(address))
