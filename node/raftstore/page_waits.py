"""Requests and committed entries that wait for pages of the state store, so that the event loop does not.

While the state store is cold, work whose footprint is not in memory is set aside until threads have fetched it (rules
IO1 and IO2). A request waits before any of its checks, so for correctness it has merely arrived later.
"""

from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from argosy.node.base.config import REQUEST_TIMEOUT_SECONDS
from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.node.protocol.messages import OVERLOADED
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import COMMAND, Entry
from argosy.node.replica.replica import Replica
lazy from argosy.node.base.footprint import NO_FOOTPRINT, Footprint
lazy from argosy.node.raftstore.store import Store

# Each fetch reveals the next level of a tree. Work runs after this many even if its pages were evicted again.
FETCHES_MAX: Final = 10
WAITING_REQUESTS_MAX: Final = 1024  # Half of what a node admits, which leaves room for reads of cached keys.
# Probing a key's pages costs far more than reading it, so the probes of large requests are spread over steps.
PROBES_PER_STEP: Final = 512
SMALL_REQUEST_PROBES: Final = 32
SCANNED_ROWS_PER_PROBE: Final = 64


class PageWaits:
    """The work of one node that waits for the disk."""

    def __init__(self, store: "Store") -> None:
        self._store = store
        self._retries: dict[int, list[Callable[[], None]]] = {}  # by the id of the fetch
        self._waiting_requests = 0
        self._released: Request | None = None
        self._unprobed: deque[Callable[[], None]] = deque()  # A task drains it whenever it is not empty.
        self._probes_left = 0
        self._budget_step = -1

    def until_cached(self, footprint: Footprint) -> Coro[bool]:
        """Wait until a footprint is in memory, for background work that reads the rows itself.

        Returns whether pages were missing.
        """
        fetches = 0
        while fetches < FETCHES_MAX and (fetch_id := self._store.state.fetch(footprint, is_background=True)):
            fetches += 1
            fetched = Signal()
            self._retries.setdefault(fetch_id, []).append(fetched.set)
            yield from Wait(fetched)
        return fetches > 0

    def is_known_cached(self, footprint: Footprint) -> bool:
        """Return whether this step may still probe a footprint, and finds it in memory."""
        return self._try_charge(footprint) and self._store.state.is_cached(footprint)

    def _wait(
        self,
        footprint: Footprint,
        resume: Callable[[], None],
        request: Request | None = None,
        fetches_left: int = FETCHES_MAX,
    ) -> bool:
        """Return False if a footprint is in memory. Otherwise fetch it, and call `resume` in a later step.

        The probes for a `request` share the step's budget.
        """
        if not fetches_left or footprint == NO_FOOTPRINT:
            return False
        if request is not None and not self._try_charge(footprint):
            self._unprobed.append(partial(self._retry, footprint, resume, request, fetches_left))
            if len(self._unprobed) == 1:
                self._store.start_task(self._probe_later())
            return True
        fetch_id = self._store.state.fetch(footprint)
        if fetch_id:
            retry = partial(self._retry, footprint, resume, request, fetches_left - 1)
            self._retries.setdefault(fetch_id, []).append(retry)
        return fetch_id > 0

    def _retry(
        self, footprint: Footprint, resume: Callable[[], None], request: Request | None, fetches_left: int
    ) -> None:
        needs_no_probe = request is not None and (self._has_expired(request) or not self._store.state.is_cold)
        if needs_no_probe or not self._wait(footprint, resume, request, fetches_left):
            resume()

    def _has_expired(self, request: Request) -> bool:
        return request.arrived_at < self._store.now - REQUEST_TIMEOUT_SECONDS

    def _try_charge(self, footprint: Footprint) -> bool:
        """Count the probes of a large footprint. Returns False if this step has none left."""
        probes = len(footprint.keys)
        for window in footprint.windows:
            probes += 1 + window.rows_max // SCANNED_ROWS_PER_PROBE
        if probes <= SMALL_REQUEST_PROBES:
            return True
        if self._budget_step != self._store.steps:
            self._renew_budget()
        if self._probes_left <= 0:
            return False
        self._probes_left -= probes
        return True

    def _renew_budget(self) -> None:
        self._budget_step = self._store.steps
        self._probes_left = PROBES_PER_STEP

    def _probe_later(self) -> Coro[None]:
        """Probe the queued requests. They get a budget of their own, so that new requests cannot starve them."""
        while self._unprobed:
            yield Sleep(0.0)
            self._renew_budget()
            while self._unprobed and self._probes_left > 0:
                self._unprobed[0]()
                self._unprobed.popleft()

    def on_fetched(self, fetch_id: int) -> None:
        """Continue the work that has waited for a fetch."""
        for retry in self._retries.pop(fetch_id, ()):
            retry()

    def hold_request(self, replica: Replica, request: Request) -> bool:
        """Return whether a request may need the disk. It is then dispatched again later, or has been rejected."""
        machine = replica.machine
        is_redirected = replica.is_follower and request.message.kind != "nearby"
        if request is self._released or machine is None or is_redirected:
            return False
        try:
            footprint = machine.request_footprint(request)
        except Exception as error:
            self._store.reply(request, self._store.failure_reply(request, error, machine))
            return True
        if self._waiting_requests >= WAITING_REQUESTS_MAX:
            if self.is_known_cached(footprint):
                return False
            self._store.reply(request, OVERLOADED)
            return True
        is_held = self._wait(footprint, partial(self._release_request, request), request)
        self._waiting_requests += is_held
        return is_held

    def _release_request(self, request: Request) -> None:
        store = self._store
        self._waiting_requests -= 1
        if self._has_expired(request):
            store.admission.completed.append(request)
            return
        self._released = request
        store.dispatch_to_replica(request)
        self._released = None

    def hold_entries(self, replica: Replica, first_index: int, entries: Sequence[Entry]) -> None:
        """Keep newly committed entries, and so all later ones, from being applied until their pages are in memory."""
        machine = replica.machine
        assert machine is not None, "an uninitialized replica cannot apply entries"
        pending = replica.pending()
        footprints = [
            machine.entry_footprint(entry.body, pending.proposed.get(index))
            for index, entry in enumerate(entries, first_index)
            if entry.kind == COMMAND
        ]
        keys = [key for each in footprints for key in each.keys]
        windows = [window for each in footprints for window in each.windows]
        if self._wait(Footprint(keys, windows), partial(self._release_entries, replica, first_index)):
            pending.held_indexes.append(first_index)

    def _release_entries(self, replica: Replica, first_index: int) -> None:
        held_indexes = replica.pending().held_indexes
        if first_index in held_indexes:
            held_indexes.remove(first_index)
            self._store.schedule_apply(replica)
