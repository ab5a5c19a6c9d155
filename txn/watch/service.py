"""A node's subscriptions, and the requests that wait in them (rule W6).

Requests are evaluated only while a poll of their subscription waits, so a slow client makes the node queue nothing.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final, cast

from argosy.node.base.config import KEYS_SCANNED_PER_STEP
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send, Signal, Sleep, Wait
from argosy.node.protocol.messages import Busy, Done, NotLeader, Refused
from argosy.node.protocol.state_machine import Caller, Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import key_weight
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.watch.evaluation import changes_from_rows, changes_from_tracker, resolve_timestamp
from argosy.txn.watch.limits import (
    CHANGE_OVERHEAD_BYTES,
    IDLE_SECONDS,
    NODE_REQUESTS_MAX,
    NODE_SUBSCRIPTIONS_MAX,
    POLL_SECONDS,
    WatchCounters,
    WatchLimits,
    change_size,
)
from argosy.txn.watch.messages import ChangesRequest, ChangesResponse, LeaderCall, PollResponse, PollWatches
from argosy.txn.watch.tracker import RangeTrackers, Tracker, Waiter

SWEEP_SECONDS: Final = 1.0  # the interval between checks for lost leases and for unused subscriptions and trackers
UNLEASED_READS_MAX: Final = 8  # requests of one subscription that may wait for a ReadIndex round or an election
UNLEASED_READ_SECONDS: Final = 1.0
EVALUATION_COST_KEYS: Final = 8  # An evaluation counts as this many keys in the step's scan budget, plus its changes.
MEMORY_ITEMS_PER_KEY: Final = 16  # So many in-flight writes, or items of a tracker, count as one key there.
NO_ANSWER_YET: Final = Done()
AT_LIMIT: Final = Busy("the node serves too many watches")


class _Subscription:
    """The requests of one client. Each is in `due`, waits for a tracker, or is being read without a lease."""

    def __init__(self) -> None:
        self.next_sequence = 0
        self.polled_at = 0.0
        self.signal = Signal()  # wakes the latest poll
        self.requests: dict[int, _WaitingRequest] = {}
        self.due: dict[_WaitingRequest, None] = {}
        self.unleased_reads = 0
        self.answers: list[tuple[int, Any]] = []
        self.answer_bytes = 0


class _WaitingRequest(Waiter):
    """A request that has not been answered."""

    def __init__(self, subscription: _Subscription, request_id: int, message: ChangesRequest) -> None:
        self.subscription, self.request_id, self.message = subscription, request_id, message
        self.tracker: Tracker | None = None
        self.removed = False

    def wake(self) -> None:
        """Make the request due, and wake the subscription's poll."""
        self.tracker = None
        if not self.removed:
            self.subscription.due[self] = None
            self.subscription.signal.set()


class WatchService:
    """The subscriptions and trackers of one node. `_sweep` runs exactly while there are any."""

    def __init__(
        self, store: Store, resolve_intent: Callable[[Intent], Coro[None]], limits: WatchLimits, counters: WatchCounters
    ) -> None:
        self._store, self._resolve_intent = store, resolve_intent
        self._limits, self._counters = limits, counters
        self._subscriptions: dict[bytes, _Subscription] = {}
        self._ranges: dict[RangeTrackers, None] = {}
        self._weight = 0  # of the waiting requests, each of which counts like its longest bound
        self._is_sweeping = False

    # -- Polls -------------------------------------------------------------------------------------------------------

    def poll(self, request: Request, progress_seconds: float) -> Coro[Any]:
        """Edit a subscription, and return its answers as soon as there are any."""
        store, message = self._store, cast(PollWatches, request.message)
        subscription = self._edit(message, request.caller)
        if not isinstance(subscription, _Subscription):
            return subscription
        subscription.signal.set()
        signal = subscription.signal = Signal()
        deadline, is_admitted = store.now + min(POLL_SECONDS, progress_seconds), True
        while subscription.signal is signal:
            has_more = self._evaluate_due(subscription)
            if subscription.answers or store.now >= deadline:
                answers, subscription.answers, subscription.answer_bytes = subscription.answers, [], 0
                return PollResponse(tuple(answers), progress_seconds)
            if has_more:
                yield Sleep(0.0)
                continue
            if is_admitted and store.admission.total:
                store.admission.completed.append(request)  # Idle polls must not crowd out other requests.
            is_admitted = False
            signal.clear()
            yield from Wait(signal, deadline - store.now)
        return PollResponse((), progress_seconds)

    def _edit(self, message: PollWatches, caller: Caller | None) -> _Subscription | Refused | Busy:
        """Apply a poll's edits to its subscription, which the first poll creates."""
        counters = self._counters
        counters.polls += 1
        subscription = self._subscriptions.get(message.subscription)
        if message.sequence != (0 if subscription is None else subscription.next_sequence):
            return Refused("the subscription has lapsed or has missed a poll; start a new one", retryable=True)
        is_new_beyond_limit = subscription is None and counters.subscriptions >= NODE_SUBSCRIPTIONS_MAX
        if is_new_beyond_limit or self._weight + len(message.add) > NODE_REQUESTS_MAX:
            counters.rejections += 1
            return AT_LIMIT
        if subscription is None:
            subscription = self._subscriptions[message.subscription] = _Subscription()
            counters.subscriptions += 1
            self._start_sweeping()
        subscription.next_sequence += 1
        subscription.polled_at = self._store.now
        for request_id in message.remove:
            self._remove(subscription, request_id)
        for request_id, changes in message.add:
            self._remove(subscription, request_id)
            if caller is not None and (denied := caller.check(changes)) is not None:
                subscription.answers.append((request_id, denied))
                continue
            waiting = subscription.requests[request_id] = _WaitingRequest(subscription, request_id, changes)
            subscription.due[waiting] = None
            counters.requests += 1
            self._weight += key_weight(changes.longest_bound)
        return subscription

    def _remove(self, subscription: _Subscription, request_id: int) -> None:
        waiting = subscription.requests.pop(request_id, None)
        if waiting is not None:
            waiting.removed = True
            self._counters.requests -= 1
            self._weight -= key_weight(waiting.message.longest_bound)
            subscription.due.pop(waiting, None)
            if waiting.tracker is not None:
                del waiting.tracker.waiters[waiting]

    # -- Requests ----------------------------------------------------------------------------------------------------

    def _evaluate_due(self, subscription: _Subscription) -> bool:
        """Evaluate due requests until the reply is full. Returns whether some must continue in the next step."""
        store = self._store
        for waiting in list(subscription.due):
            if store.keys_scanned >= KEYS_SCANNED_PER_STEP or subscription.answer_bytes >= self._limits.reply_bytes:
                return True
            message = waiting.message
            call = LeaderCall(message, partial(self._evaluate, waiting))
            read = Send(LOCAL_NODE, message.group_id, message.range_version, call, UNLEASED_READ_SECONDS)
            has_lease = store.local_reader.leased_machine(message.group_id) is not None
            if not has_lease and subscription.unleased_reads >= UNLEASED_READS_MAX:
                continue
            del subscription.due[waiting]
            reply = store.local_reader.try_read(read)
            if reply is None:
                subscription.unleased_reads += 1
                store.start_task(self._read_without_lease(waiting, read))
                continue
            self._record_reply(waiting, reply)
            if waiting in subscription.due:
                return True
        return False

    def _read_without_lease(self, waiting: _WaitingRequest, read: Send) -> Coro[None]:
        """Take the normal path of a query, which confirms the leadership or names the leader."""
        reply = yield read
        waiting.subscription.unleased_reads -= 1
        self._record_reply(waiting, NotLeader(read.group_id, 0) if reply is None else reply)
        waiting.subscription.signal.set()

    def _record_reply(self, waiting: _WaitingRequest, reply: Any) -> None:
        subscription = waiting.subscription
        if reply is NO_ANSWER_YET or waiting.removed:
            return
        if subscription.answer_bytes >= self._limits.reply_bytes:
            waiting.wake()
            return
        self._remove(subscription, waiting.request_id)
        subscription.answers.append((waiting.request_id, reply))
        subscription.answer_bytes += CHANGE_OVERHEAD_BYTES + len(waiting.message.start) + len(waiting.message.end)
        if type(reply) is ChangesResponse:
            self._counters.changes_sent += len(reply.changes)
            subscription.answer_bytes += sum([change_size(row[1], row[2], row[3]) for row in reply.changes])

    def _evaluate(self, waiting: _WaitingRequest, machine: RangeStateMachine, request: Request) -> Any:
        """Answer a request on the confirmed leader (rule W2), or arrange for it to be evaluated again."""
        message, limits = waiting.message, self._limits
        request.keys_scanned = EVALUATION_COST_KEYS
        if waiting.removed:
            return NO_ANSWER_YET
        if message.after < machine.read_floor:
            return BelowSafePoint(machine.read_floor)
        trackers = self._trackers_of(machine)
        tracker = trackers.find_or_add(message.start, message.end)
        if tracker is None:
            self._counters.rejections += 1
            return AT_LIMIT
        if tracker.scan_key is not None:
            request.keys_scanned += trackers.scan_page(tracker, tracker.scan_key, message.after)
        if tracker.scan_key is not None:
            waiting.wake()
            return NO_ANSWER_YET
        if not tracker.is_single_key:
            in_memory = len(machine.active_leader_state.in_flight) + len(tracker.intents)
            request.keys_scanned += in_memory // MEMORY_ITEMS_PER_KEY
        resolved = resolve_timestamp(trackers, tracker, message)
        if resolved <= message.after:
            waiting.tracker = tracker
            tracker.waiters[waiting] = None
            return NO_ANSWER_YET
        if message.after >= tracker.base:
            reply = changes_from_tracker(machine.mvcc, tracker, message, resolved, limits)
            if tracker.end != message.end or tracker.start != message.first:  # It may have skipped most versions.
                request.keys_scanned += len(tracker.versions) // MEMORY_ITEMS_PER_KEY
        else:
            reply = changes_from_rows(machine.mvcc, message, resolved, limits)
            self._counters.history_scans += 1
            request.keys_scanned += 0 if tracker.is_single_key and reply.resolved == resolved else limits.page_keys
        request.keys_scanned += len(reply.changes)
        return reply

    def _trackers_of(self, machine: RangeStateMachine) -> RangeTrackers:
        trackers = machine.mvcc.observer
        if not isinstance(trackers, RangeTrackers):
            trackers = RangeTrackers(machine, self._store, self._resolve_intent, self._limits, self._counters)
            machine.mvcc.observer = trackers
            self._ranges[trackers] = None
        return trackers

    # -- Housekeeping ------------------------------------------------------------------------------------------------

    def _start_sweeping(self) -> None:
        if not self._is_sweeping:
            self._is_sweeping = True
            self._store.start_task(self._sweep())

    def _sweep(self) -> Coro[None]:
        while self._subscriptions or self._ranges:
            yield Sleep(SWEEP_SECONDS)
            polled_before = self._store.now - IDLE_SECONDS
            for subscription_id, subscription in list(self._subscriptions.items()):
                if subscription.polled_at < polled_before:
                    for request_id in list(subscription.requests):
                        self._remove(subscription, request_id)
                    del self._subscriptions[subscription_id]
                    self._counters.subscriptions -= 1
            for trackers in list(self._ranges):
                self._sweep_range(trackers)
        self._is_sweeping = False

    def _sweep_range(self, trackers: RangeTrackers) -> None:
        """Drop a range's unused trackers, sooner if the node is short of room, and check its lease."""
        store, machine, limits, counters = self._store, trackers.machine, self._limits, self._counters
        used_before = store.now - (IDLE_SECONDS if 2 * counters.trackers < limits.node_trackers else SWEEP_SECONDS)
        # A leader that was deposed behind a partition applies nothing, so nothing else would wake its requests.
        has_lease = store.local_reader.leased_machine(machine.group_id) is machine
        for tracker in list(trackers.by_span.values()):
            if not tracker.waiters and tracker.used_at < used_before:
                trackers.drop(tracker)
                continue
            if 2 * counters.tracker_bytes > limits.node_bytes:
                tracker.evict(len(tracker.versions))
            if not has_lease:
                tracker.wake()
        if not trackers.by_span:
            del self._ranges[trackers]
            if machine.mvcc.observer is trackers:
                machine.detach_observer()
