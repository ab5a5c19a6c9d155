"""etcd's Lock and Election services. They use the keys of etcd's client-side recipes, so the two can be mixed.

Each contender has the key `<name>/<lease id in hexadecimal>`, attached to its lease. The key with the lowest create
revision holds the lock or leads the election, and each other contender waits for the deletion of its predecessor.
"""

from typing import Final, cast

from argosy.node.base.coroutine import Coro, Sleep
from argosy.txn.client.retries.loop import BACKOFF_SECONDS_MAX
from argosy.txn.etcd.errors import Compacted, NoLeader, NotLeader, SessionExpired
from argosy.txn.etcd.model import (
    BY_CREATE,
    DELETE,
    EQUAL,
    PUT,
    SORT_ASCEND,
    SORT_DESCEND,
    TARGET_CREATE,
    CampaignResponse,
    Compare,
    DeleteRangeRequest,
    Event,
    LeaderKey,
    LeaderResponse,
    PutRequest,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    WatchCreateRequest,
)
from argosy.txn.etcd.rows import prefix_end
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.watch import EtcdWatch
from argosy.txn.protocol.errors import Unavailable

SESSION_TTL_SECONDS: Final = 60  # of the lease that a contender gets if it names none. Nothing renews that lease.


class Contender:
    """One Lock call if `value` is None, and otherwise one Campaign. Run `withdraw` unless `acquire` has returned."""

    def __init__(self, store: EtcdStore, name: bytes, lease: int, value: bytes | None = None) -> None:
        self._store, self._value = store, value
        self._entry = LeaderKey(name, b"", 0, lease)

    def acquire(self) -> Coro[CampaignResponse]:
        """Join the queue, and wait until all earlier keys are gone. A lease that is queued already keeps its place."""
        store, entry = self._store, self._entry
        entry.lease = entry.lease or (yield from store.leases.grant(SESSION_TTL_SECONDS)).id
        entry.key = b"%s/%x" % (entry.name, entry.lease)
        put = PutRequest(entry.key, self._value or b"", entry.lease)
        earlier = _by_age(entry.name, SORT_DESCEND)
        entry.rev = yield from store.put_first(put, earlier)
        if entry.rev:
            return CampaignResponse(entry.rev, entry)
        is_new = yield from self._join(put)
        earlier.max_create_revision, earlier.keys_only = entry.rev - 1, True
        # As in etcd, a contender that has no predecessor gets the revision of its key, which clients use for fencing.
        earlier.revision = entry.rev if is_new else 0
        while True:
            try:
                response = yield from store.txn(TxnRequest([_created_at(entry.key, entry.rev)], [earlier], []))
                if not response.succeeded:
                    raise SessionExpired()
                kvs = cast(RangeResponse, response.responses[0]).kvs
                revision = earlier.revision or response.revision
                if not kvs:
                    return CampaignResponse(revision, entry)
                yield from _next_events(store, WatchCreateRequest(kvs[0].key, b"", revision + 1, False, (PUT,)))
            except Unavailable, Compacted:  # Neither error may make the contender lose its place.
                yield Sleep(BACKOFF_SECONDS_MAX)
            earlier.revision = 0

    def _join(self, put: PutRequest) -> Coro[bool]:
        """Put the contender's key unless it exists, and return whether it is new."""
        store, entry = self._store, self._entry
        response = yield from store.txn(TxnRequest([_created_at(entry.key, 0)], [put], [RangeRequest(entry.key)]))
        entry.rev = response.revision
        if not response.succeeded:
            existing = cast(RangeResponse, response.responses[0]).kvs[0]
            entry.rev = existing.create_revision
            if self._value is not None and existing.value != self._value:
                yield from proclaim(store, entry, self._value)
        return response.succeeded

    def withdraw(self) -> Coro[None]:
        """Leave the queue after `acquire` has failed or was cancelled."""
        if self._entry.rev:
            yield from resign(self._store, self._entry)
        elif self._entry.key:
            yield from unlock(self._store, self._entry.key)


def unlock(store: EtcdStore, key: bytes) -> Coro[int]:
    """Release a lock, and return the revision."""
    return (yield from store.delete_range(DeleteRangeRequest(key))).revision


def proclaim(store: EtcdStore, entry: LeaderKey, value: bytes) -> Coro[int]:
    """Change a leader's value, and return the revision. Raises NotLeader."""
    if entry.rev <= 0 or not entry.key:
        raise NotLeader()
    put = PutRequest(entry.key, value, entry.lease)
    response = yield from store.txn(TxnRequest([_created_at(entry.key, entry.rev)], [put], []))
    if not response.succeeded:
        raise NotLeader()
    return response.revision


def resign(store: EtcdStore, entry: LeaderKey) -> Coro[int]:
    """Give up a leadership if it still lasts, and return the revision."""
    request = TxnRequest([_created_at(entry.key, entry.rev)], [DeleteRangeRequest(entry.key)], [])
    return (yield from store.txn(request)).revision


def leader(store: EtcdStore, name: bytes) -> Coro[LeaderResponse]:
    """Return the leader of an election. Raises NoLeader."""
    response = yield from store.range(_by_age(name, SORT_ASCEND))
    if not response.kvs:
        raise NoLeader()
    return LeaderResponse(response.revision, response.kvs[0])


class Observer:
    """The successive leaders of an election and their proclamations. Call `close` in any case."""

    def __init__(self, store: EtcdStore, name: bytes) -> None:
        self._store, self._name = store, name
        self._watch: EtcdWatch | None = None  # of the leader's key, while there is a leader
        self._events: list[Event] = []  # those that the watch has returned and the caller has not seen, newest first
        self._last_revision = 0  # the mod revision that was returned last

    def next_leader(self) -> Coro[LeaderResponse]:
        """Return the current leader at first, and then wait for the next change."""
        while True:
            try:
                response = yield from (self._find() if self._watch is None else self._follow(self._watch))
            except Unavailable:
                self.close()
                yield Sleep(BACKOFF_SECONDS_MAX)
                continue
            if response is not None and response.kv.mod_revision != self._last_revision:
                self._last_revision = response.kv.mod_revision
                return response

    def close(self) -> None:
        """Stop watching."""
        if self._watch is not None:
            self._watch.close()
        self._watch, self._events = None, []

    def _find(self) -> Coro[LeaderResponse | None]:
        store, request = self._store, _by_age(self._name, SORT_ASCEND)
        response = yield from store.range(request)
        revision = response.revision
        if response.kvs:
            kv = response.kvs[0]
        else:
            first_put = WatchCreateRequest(request.key, request.range_end, revision + 1, False, (DELETE,))
            events = yield from _next_events(store, first_put)
            if not events:
                return None
            kv, revision = events[0].kv, events[0].kv.mod_revision
        self._watch = EtcdWatch(store, WatchCreateRequest(kv.key, b"", revision + 1))
        yield from self._watch.open()
        return LeaderResponse(revision, kv)

    def _follow(self, watch: EtcdWatch) -> Coro[LeaderResponse | None]:
        if not self._events:
            response = yield from watch.next_response()
            self._events = [] if response is None else response.events[::-1]
        if self._events and self._events[-1].type == PUT:
            kv = self._events.pop().kv
            return LeaderResponse(kv.mod_revision, kv)
        self.close()
        return None


def _created_at(key: bytes, revision: int) -> Compare:
    return Compare(EQUAL, TARGET_CREATE, key, create_revision=revision)


def _by_age(name: bytes, sort_order: int) -> RangeRequest:
    """Return the Range for the oldest or the youngest contender."""
    return RangeRequest(name + b"/", prefix_end(name + b"/"), 1, 0, sort_order, BY_CREATE)


def _next_events(store: EtcdStore, request: WatchCreateRequest) -> Coro[list[Event]]:
    """Wait for the first events of a watch. Returns none if its history has been compacted."""
    watch = EtcdWatch(store, request)
    try:
        yield from watch.open()
        response = yield from watch.next_response()
    finally:
        watch.close()
    return [] if response is None else response.events
