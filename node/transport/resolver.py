"""DNS lookups in a background thread, because they can take seconds and the event loop must not block.

Use it as `Transport(..., resolve=DnsResolver())`.
"""

import queue
import threading
from collections.abc import Callable
from contextlib import suppress

from argosy.node.base.threads import join_thread, new_thread
from argosy.node.transport.sockets import Endpoint, resolve_address

PENDING_LOOKUPS_MAX = 1_000


class DnsResolver:
    """A queue of lookups that run one at a time. The thread starts with the first lookup."""

    def __init__(self) -> None:
        self._requests: queue.Queue[tuple[str, Callable[[list[Endpoint] | str], None]] | None] = queue.Queue(
            PENDING_LOOKUPS_MAX
        )
        self._thread: threading.Thread | None = None

    def __call__(self, address: str, done: Callable[[list[Endpoint] | str], None]) -> None:
        """Queue a lookup. The thread calls `done` with the endpoints or an error message."""
        if self._thread is None:
            self._thread = new_thread("argosy names", self._run)
            self._thread.start()
        try:
            self._requests.put_nowait((address, done))
        except queue.Full:
            done(f"cannot resolve {address!r}: {PENDING_LOOKUPS_MAX} DNS lookups are already pending")

    def close(self) -> None:
        """Stop the thread after the current lookup. Queued lookups are never answered."""
        thread, self._thread = self._thread, None
        if thread is not None:
            with suppress(queue.Empty):  # The thread may take the last item first.
                while True:
                    self._requests.get_nowait()
            self._requests.put(None)
            join_thread(thread)

    def _run(self) -> None:
        while (request := self._requests.get()) is not None:
            address, done = request
            done(resolve_address(address))
