"""The client's side of subscriptions: one per node, shared by all watches of a connection (rules W6 and W7).

Watches that send equal requests share one request and its reply. Watches of one span soon do, because each continues
from the same resolved timestamp.
"""

from itertools import islice
from math import inf
from typing import Any, Final

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Send, Signal, Spawn, Wait
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import Busy
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import count_fitting
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS
from argosy.txn.protocol.errors import PermissionDenied
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.watch.buffer import Reply
from argosy.txn.watch.limits import IDLE_SECONDS, POLL_ADDS_MAX, POLL_SECONDS, PROGRESS_SECONDS, SUBSCRIPTION_ID_BYTES
from argosy.txn.watch.messages import ChangesRequest, ChangesResponse, FindLeader, PollResponse, PollWatches

POLL_TIMEOUT_SECONDS: Final = POLL_SECONDS + 1.0
# A timeout that is noticed this late says nothing about the node. A sync client runs only during its calls.
LATE_TIMEOUT_SECONDS: Final = 0.1
POLLS_IN_FLIGHT_MAX: Final = 2  # The second poll ends the first. Edits collect until that has returned.
# A new watch may start just above the safe point, so it moves to a fresh timestamp this soon. Most are closed by then.
FIRST_PROGRESS_SECONDS: Final = 1.0


class Watcher:
    """A watch, as the hub sees it."""

    def __init__(self) -> None:
        self.abandoned = False  # Any thread may set this. The hub then closes the watch at its next opportunity.
        self.plan_at = 0.0  # `plan` is not called before this time.
        self.progressed_at = -inf

    def plan(self) -> None:
        """Send the requests that are needed now."""
        raise NotImplementedError

    def on_reply(self, request: "SharedRequest", reply: Any) -> None:
        """Take a `Reply`, a `BelowSafePoint`, a `Denied`, or None if the request has failed."""
        raise NotImplementedError

    def deliver(self) -> None:
        """Pass on what the replies of one poll have completed."""
        raise NotImplementedError

    def on_denied(self, error: PermissionDenied) -> None:
        """Fail, because the connection's user may not look up routes."""
        raise NotImplementedError

    def fail(self, error: Exception) -> None:
        """Stop at once after an unexpected error, and raise it in the consumer."""
        raise NotImplementedError

    def on_fresh_timestamp(self, timestamp: int) -> None:
        """Advance to a recent timestamp, to stay above the safe point."""
        raise NotImplementedError

    def close(self) -> None:
        """End the watch."""
        raise NotImplementedError


class SharedRequest:
    """A request in a subscription, with the watches that wait for its reply."""

    def __init__(
        self, subscription: "_Subscription", request_id: int, descriptor: RangeDescriptor, message: ChangesRequest
    ) -> None:
        self.subscription, self.request_id = subscription, request_id
        self.descriptor, self.message = descriptor, message
        self.watchers: dict[Watcher, None] = {}


class _Subscription:
    """The requests to one node. After a failed poll, the client resends all of them under a new id."""

    def __init__(self, node: int, subscription_id: bytes, now: float) -> None:
        self.node, self.subscription_id, self.polled_at = node, subscription_id, now
        self.by_id: dict[int, SharedRequest] = {}
        self.by_message: dict[ChangesRequest, SharedRequest] = {}
        self.unsent: dict[int, ChangesRequest] = {}
        self.cancelled: list[int] = []  # These go out with the next poll, but do not cause one.
        self.next_sequence = 0
        self.polls_in_flight = 0

    def needs_poll(self) -> bool:
        if self.unsent:
            return self.polls_in_flight < POLLS_IN_FLIGHT_MAX
        return bool(self.by_id) and not self.polls_in_flight

    def next_poll(self, now: float) -> PollWatches:
        add = tuple(islice(self.unsent.items(), POLL_ADDS_MAX))
        add = add[: count_fitting([each.longest_bound for _, each in add], POLL_ADDS_MAX)]
        for request_id, _ in add:
            del self.unsent[request_id]
        poll = PollWatches(self.subscription_id, self.next_sequence, add, tuple(self.cancelled))
        self.cancelled, self.polled_at = [], now
        self.next_sequence += 1
        self.polls_in_flight += 1
        return poll

    def forget(self, request: SharedRequest) -> None:
        if self.by_id.pop(request.request_id, None) is not None:  # A failed watch may cancel an answered request.
            del self.by_message[request.message]


class WatchHub:
    """The watches of one connection. The coroutine `_run` plans and sends their requests while any are open.

    An unexpected error goes to the watch that has raised it. If it is in the work that they share, all watches get it.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._watchers: dict[Watcher, None] = {}
        self._due: dict[Watcher, None] = {}
        self._subscriptions: dict[int, _Subscription] = {}
        # The watches that wait for a route, by the start of the range or, if that is unknown, by the key.
        self._repairs: dict[bytes, dict[Watcher, None]] = {}
        self._unstarted: list[Coro[None]] = []
        self._signal = Signal()
        self._is_running = False
        self._last_request_id = 0
        self._progress_seconds = PROGRESS_SECONDS
        self._progress_at = inf

    # -- Interface for watches ---------------------------------------------------------------------------------------

    def add(self, watcher: Watcher) -> Coro[None]:
        """Start serving a watch. This does not wait."""
        self._watchers[watcher] = None
        self._progress_within(min(FIRST_PROGRESS_SECONDS, self._progress_seconds))
        self.schedule(watcher)
        if not self._is_running:
            self._is_running = True
            yield Spawn(self._guarded(self._run()))

    def remove(self, watcher: Watcher) -> None:
        """Stop serving a watch that has cancelled its requests."""
        self._watchers.pop(watcher, None)
        self._due.pop(watcher, None)
        for waiting in self._repairs.values():
            waiting.pop(watcher, None)

    def schedule(self, watcher: Watcher) -> None:
        """Have the watch's `plan` called."""
        if watcher in self._watchers:
            self._due[watcher] = None
            self._signal.set()

    def route(self, watcher: Watcher, key: bytes) -> tuple[RangeDescriptor | None, bool]:
        """Return the key's range if it is cached, and whether its route is usable. If not, the watch plans later."""
        descriptor = self._router.range_cache.find(key)
        if descriptor is not None and descriptor.start not in self._repairs:
            return descriptor, True
        self._start_repair(key if descriptor is None else descriptor.start)[watcher] = None
        return descriptor, False

    def send(self, watcher: Watcher, descriptor: RangeDescriptor, message: ChangesRequest) -> SharedRequest:
        """Add a request to the subscription at the range's leader. Only `plan` may call this."""
        subscription = self._subscription_at(self._router.range_cache.leader(descriptor))
        request = subscription.by_message.get(message)
        if request is None:
            self._last_request_id += 1
            request = SharedRequest(subscription, self._last_request_id, descriptor, message)
            subscription.by_id[request.request_id] = subscription.by_message[message] = request
            subscription.unsent[request.request_id] = message
        request.watchers[watcher] = None
        return request

    def cancel(self, watcher: Watcher, request: SharedRequest) -> None:
        """Withdraw a watch from a request that has not been answered."""
        del request.watchers[watcher]
        subscription = request.subscription
        if not request.watchers:
            subscription.forget(request)
            if subscription.unsent.pop(request.request_id, None) is None:
                subscription.cancelled.append(request.request_id)

    # -- Polling -----------------------------------------------------------------------------------------------------

    def _subscription_at(self, node: int) -> _Subscription:
        subscription, router = self._subscriptions.get(node), self._router
        if subscription is None or (
            not subscription.by_id and router.now() - subscription.polled_at > IDLE_SECONDS / 2
        ):
            subscription_id = b"".join(
                [int(router.rng() * 2**32).to_bytes(4) for _ in range(SUBSCRIPTION_ID_BYTES // 4)]
            )
            subscription = self._subscriptions[node] = _Subscription(node, subscription_id, router.now())
        return subscription

    def _guarded(self, work: Coro[None]) -> Coro[None]:
        try:
            yield from work
        except Exception as error:
            for watcher in list(self._watchers):
                watcher.fail(error)
            self._subscriptions.clear()
            self._signal.set()

    def _run(self) -> Coro[None]:
        try:
            yield from self._serve_watchers()
        finally:
            self._is_running = False

    def _serve_watchers(self) -> Coro[None]:
        while self._watchers:
            self._signal.clear()
            now = self._router.now()
            if now >= self._progress_at:
                self._progress_at = inf
                yield Spawn(self._guarded(self._progress()))
            wake_at = self._plan_due(now)
            while self._unstarted:
                yield Spawn(self._unstarted.pop())
            for subscription in list(self._subscriptions.values()):
                while subscription.needs_poll():
                    yield Spawn(self._guarded(self._poll(subscription, subscription.next_poll(now))))
            yield from Wait(self._signal, min(wake_at, self._progress_at, now + IDLE_SECONDS) - now)

    def _plan_due(self, now: float) -> float:
        """Let the due watches plan, and return the time at which the first of the delayed ones may."""
        wake_at = inf
        for watcher in list(self._due):
            if watcher.abandoned:
                watcher.close()
            elif watcher.plan_at > now:
                wake_at = min(wake_at, watcher.plan_at)
            else:
                del self._due[watcher]
                try:
                    watcher.plan()
                except Exception as error:
                    watcher.fail(error)
        return wake_at

    def _poll(self, subscription: _Subscription, poll: PollWatches) -> Coro[None]:
        sent_at = self._router.now()
        reply = yield Send(subscription.node, PD_GROUP_ID, 0, poll, POLL_TIMEOUT_SECONDS)
        subscription.polls_in_flight -= 1
        if type(reply) is PollResponse:
            answers: list[tuple[int, Any]] = list(reply.answers)
            if reply.progress_seconds != self._progress_seconds:
                self._progress_seconds = reply.progress_seconds
                self._progress_within(reply.progress_seconds)
        else:
            if self._subscriptions.get(subscription.node) is subscription:
                del self._subscriptions[subscription.node]
            is_late = self._router.now() > sent_at + POLL_TIMEOUT_SECONDS + LATE_TIMEOUT_SECONDS
            answers = [(request_id, Busy() if is_late else reply) for request_id in subscription.by_id]
        answered: dict[Watcher, None] = {}
        for request_id, answer in answers:
            request = subscription.by_id.get(request_id)
            if request is not None:
                answered.update(request.watchers)
                self._on_answer(request, answer)
        for watcher in answered:
            try:
                watcher.deliver()
            except Exception as error:
                watcher.fail(error)
            self.schedule(watcher)
        self._signal.set()

    def _on_answer(self, request: SharedRequest, answer: Any) -> None:
        request.subscription.forget(request)
        request.subscription.unsent.pop(request.request_id, None)
        if type(answer) is ChangesResponse:
            answer = Reply(answer)
        elif type(answer) not in (BelowSafePoint, Denied):
            if type(answer) is not Busy and request.descriptor.start not in self._repairs:
                self._router.record_failure(request.descriptor, request.subscription.node, answer)
                self._start_repair(request.descriptor.start)
            answer = None
        for watcher in request.watchers:
            try:
                watcher.on_reply(request, answer)
            except Exception as error:
                watcher.fail(error)

    # -- Routes and progress -----------------------------------------------------------------------------------------

    def _start_repair(self, key: bytes) -> dict[Watcher, None]:
        """Find the leader for a key in the background, unless that is under way. Returns the watches that wait."""
        if key not in self._repairs:
            self._repairs[key] = {}
            self._unstarted.append(self._repair(key))
        return self._repairs[key]

    def _repair(self, key: bytes) -> Coro[None]:
        try:
            yield from self._router.call(key, FindLeader(key), OPERATION_TIMEOUT_SECONDS)
        except PermissionDenied as error:
            for watcher in list(self._repairs[key]):
                watcher.on_denied(error)
        except Exception as error:
            for watcher in list(self._repairs[key]):
                watcher.fail(error)
        for watcher in self._repairs.pop(key):
            self.schedule(watcher)

    def _progress_within(self, seconds: float) -> None:
        self._progress_at = min(self._progress_at, self._router.now() + seconds)

    def _progress(self) -> Coro[None]:
        """Give one fresh timestamp to the watches that are due for one, or will soon be (rule W7)."""
        try:
            timestamp = yield from self._router.get_timestamps()
        except PermissionDenied:  # The watches learn of it from their next poll.
            timestamp = None
        oldest = now = self._router.now()
        for watcher in list(self._watchers):
            if watcher.abandoned:
                watcher.close()
                continue
            if timestamp is not None and now - watcher.progressed_at >= self._progress_seconds / 2:
                watcher.progressed_at = now
                watcher.on_fresh_timestamp(timestamp)
            oldest = min(oldest, watcher.progressed_at)
        self._progress_within(FIRST_PROGRESS_SECONDS if timestamp is None else oldest + self._progress_seconds - now)
        self._signal.set()


def hub_of(database: KvDatabase) -> WatchHub:
    """Return the hub of the database's connection, creating it on first use."""
    hub = database.context.watches
    if not isinstance(hub, WatchHub):
        hub = database.context.watches = WatchHub(database.router)
    return hub
