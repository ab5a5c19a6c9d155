"""The `etcd` workload: every kind of etcd request on a few keys, with leases that end and watches that resume."""

from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.workloads.base import OperationFields, Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.etcd import model
from argosy.txn.etcd.errors import Compacted, LeaseNotFound, TimedOut
from argosy.txn.etcd.paging import PagedRange
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.watch import EtcdWatch
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from tests.simulator.checkers.etcd import EventHistory, EventLog, RevisionOp, check_real_time_order
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp

REGISTERS = [b"r%d" % number for number in range(8)]
LEASED_KEYS = [b"l%d" % number for number in range(4)]  # These keys expire at unknown times, so they are not registers.
CATCH_UP_SECONDS = 80.0
FUTURE_REVISIONS = 40  # A watch may start this far beyond the revision that it resumes from.
PAST_REQUESTS = 30  # A read of the past takes the revision of one of this many requests.

Keys = dict[bytes, model.KeyValue | None]


class EtcdWorkload(Workload):
    """Registers must be linearizable. Responses and events must agree with the MVCC model, if there is one."""

    name = "etcd"
    keyspace = ETCD_SPACE

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = LEASED_KEYS + REGISTERS
        self._model: MvccModel | None = None
        self._registers = LinearizabilityChecker()
        self._operations: list[RevisionOp] = []
        self._histories: list[EventHistory] = []
        self._stores: dict[int, EtcdStore] = {}
        self._watcher_count = 0
        self._is_finishing = False

    def attach_model(self, model: MvccModel) -> None:
        """Keep the model, because only it knows the writes whose outcome no client has learned."""
        self._model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Send one request, or a few that use a lease."""
        if client not in self._stores:
            self._stores[client] = EtcdStore(database)
            self._watcher_count += 1
            yield Spawn(self._follow(self._stores[client]))
        actions = (self._put, self._swap, self._write_several, self._delete, self._read, self._list, self._use_lease)
        (action,) = self.rng.choices(actions, (5, 4, 4, 1, 6, 2, 1))
        yield from action(client, self._stores[client])

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Read all keys once more, and wait until every watch has reported its progress."""
        yield from self._read(0, EtcdStore(database))
        self._is_finishing, deadline = True, self.clock() + CATCH_UP_SECONDS
        while self._watcher_count and self.clock() < deadline:
            yield Sleep(0.5)

    def check(self) -> None:
        """Run all checkers."""
        if self._watcher_count:
            raise Violation(f"all faults are healed, but {self._watcher_count} watches do not catch up")
        self._registers.check()
        check_real_time_order(self._operations)
        if self._model is not None:
            log = EventLog(self._model.versions())
            for operation in self._operations:
                log.check_keys(operation)
            for history in self._histories:
                log.check_watch(history)

    # -- Requests ----------------------------------------------------------------------------------------------------

    def _call(self, client: int, request: Coro[Any]) -> Coro[tuple[OperationFields, Any]]:
        return self.run_operation(client, _with_native_errors(request))

    def _new_put(self, key: bytes) -> model.PutRequest:
        return model.PutRequest(key, b"%d" % self.next_unique_id())

    def _record(self, fields: OperationFields, revision: int, keys_revision: int, keys: Keys) -> None:
        self._operations.append(RevisionOp(*fields, revision, keys_revision, keys))

    def _put(self, client: int, store: EtcdStore) -> Coro[None]:
        put = self._new_put(self.rng.choice(REGISTERS))
        put.prev_kv = self.rng.random() < 0.3
        fields, response = yield from self._call(client, store.put(put))
        self._registers.record(RegisterOp(*fields, put.key, written=put.value))
        if response is not None:
            shown = {put.key: response.prev_kv} if put.prev_kv else {}
            self._record(fields, response.revision, response.revision - 1, shown)

    def _swap(self, client: int, store: EtcdStore) -> Coro[None]:
        put = self._new_put(self.rng.choice(REGISTERS))
        _, read = yield from self._call(client, store.range(model.RangeRequest(put.key)))
        old = read.kvs[0] if read is not None and read.kvs else None
        compare = model.Compare(model.EQUAL, model.TARGET_MOD, put.key, mod_revision=old.mod_revision if old else 0)
        request = model.TxnRequest([compare], [put], [model.RangeRequest(put.key)])
        fields, response = yield from self._call(client, store.txn(request))
        if response is None or response.succeeded:
            self._registers.record(RegisterOp(*fields, put.key, old.value if old else None, put.value))
        if response is not None:
            found = old if response.succeeded else next(iter(response.responses[0].kvs), None)
            self._record(fields, response.revision, response.revision - 1, {put.key: found})

    def _write_several(self, client: int, store: EtcdStore) -> Coro[None]:
        puts = [self._new_put(key) for key in self.rng.sample(REGISTERS, self.rng.randint(1, 3))]
        read = self._random_range()
        fields, response = yield from self._call(client, store.txn(model.TxnRequest([], [*puts, read], [])))
        for put in puts:
            self._registers.record(RegisterOp(*fields, put.key, written=put.value))
        if response is not None:
            self._record(fields, response.revision, response.revision, self._shown(read, response.responses[-1].kvs))

    def _delete(self, client: int, store: EtcdStore) -> Coro[None]:
        span = self._random_range()
        request = model.DeleteRangeRequest(span.key, span.range_end, prev_kv=self.rng.random() < 0.5)
        fields, response = yield from self._call(client, store.delete_range(request))
        for key in self._shown(span, []):
            if key in REGISTERS:
                self._registers.record(RegisterOp(*fields, key, written=None))
        if response is not None and request.prev_kv:
            self._record(fields, response.revision, response.revision - 1, self._shown(span, response.prev_kvs))
        elif response is not None:
            self._record(fields, response.revision, response.revision, self._shown(span, []))
            _, before = yield from self._call(client, store.range(replace(span, revision=response.revision - 1)))
            if before is not None and len(before.kvs) != response.deleted:
                raise Violation(f"{response} does not count {before.kvs}")

    def _read(self, client: int, store: EtcdStore) -> Coro[None]:
        request = self._random_range()
        if self._operations and self.rng.random() < 0.3:
            # The revision after a known one may belong to a write that is still under way.
            request.revision = self.rng.choice(self._operations[-PAST_REQUESTS:]).revision + self.rng.randint(0, 1)
        fields, response = yield from self._call(client, store.range(request))
        if response is not None:
            shown = self._shown(request, response.kvs)
            self._record(fields, response.revision, request.revision or response.revision, shown)
            for key, kv in shown.items():
                if key in REGISTERS and not request.revision:
                    self._registers.record(RegisterOp(*fields, key, observed=kv.value if kv else None))

    def _list(self, client: int, store: EtcdStore) -> Coro[None]:
        yield from self._call(client, self._compare_pages(store))

    def _compare_pages(self, store: EtcdStore) -> Coro[None]:
        """Page through a span as Kubernetes does, and compare each page with one plain read of that revision."""
        start, end = sorted(self.rng.sample(self.keys, 2))
        request = model.RangeRequest(start, end, self.rng.randint(1, 4), keys_only=self.rng.random() < 0.5)
        page = yield from _read_paged(store, request)
        request.revision = page.revision
        whole = yield from store.range(model.RangeRequest(start, end, revision=page.revision))
        rest = [replace(kv, value=b"") if request.keys_only else kv for kv in whole.kvs]
        while True:
            if page != model.RangeResponse(page.revision, rest[: request.limit], len(rest) > request.limit, len(rest)):
                raise Violation(f"{request} returned {page}, but the remaining keys are {rest}")
            if not page.more:
                return
            request.key, rest = page.kvs[-1].key + b"\x00", rest[request.limit :]
            page = yield from _read_paged(store, request)

    def _use_lease(self, client: int, store: EtcdStore) -> Coro[None]:
        _, lease = yield from self._call(client, store.leases.grant(2))
        if lease is None:
            return
        for key in self.rng.sample(LEASED_KEYS, 2):
            yield from self._call(client, store.put(model.PutRequest(key, b"", lease.id)))
        if self.rng.random() < 0.5:
            fields, revision = yield from self._call(client, store.leases.revoke(lease.id))
            if fields[2] is Outcome.OK:
                self._record(fields, revision, 0, {})

    def _random_range(self) -> model.RangeRequest:
        first, last = sorted(self.rng.sample(self.keys, 2))
        return model.RangeRequest(first, self.rng.choice((b"", last)))

    def _shown(self, request: model.RangeRequest, kvs: list[model.KeyValue]) -> Keys:
        covered = [key for key in self.keys if key == request.key or request.key < key < request.range_end]
        return {**dict.fromkeys(covered), **{kv.key: kv for kv in kvs}}

    # -- Watches -----------------------------------------------------------------------------------------------------

    def _follow(self, store: EtcdStore) -> Coro[None]:
        """Watch one span to the end of the run, and often resume with a new watch as a client does after a failure."""
        start, end = sorted(self.rng.sample(self.keys, 2))
        start_revision, is_done = 0, False
        while not is_done:
            watch = EtcdWatch(store, model.WatchCreateRequest(start, end, start_revision, True, (), True))
            try:
                revision = yield from watch.open()
                history = EventHistory(start, end, start_revision or revision + 1)
                self._histories.append(history)
                is_done = yield from self._consume(store, watch, history)
                start_revision = history.position + 1
                if history.responses and self.rng.random() < 0.2:
                    start_revision += self.rng.randint(1, FUTURE_REVISIONS)
            except Compacted:
                start_revision = 0
            except Unavailable:
                pass
            watch.close()
        self._watcher_count -= 1

    def _consume(self, store: EtcdStore, watch: EtcdWatch, history: EventHistory) -> Coro[bool]:
        """Read responses for a while. Returns whether the watch has passed the end of the run."""
        final_revision = 0
        while self._is_finishing or self.rng.random() > 0.03:
            if not final_revision and (self._is_finishing or self.rng.random() < 0.1):
                is_final, revision = self._is_finishing, (yield from store.revision())
                yield from watch.request_progress(revision)
                final_revision = revision if is_final and revision >= history.start_revision else 0
            response = yield from watch.next_response(1.0)
            if response is not None:
                if response.compact_revision:
                    raise Compacted()
                history.responses.append(response)
                self.outcomes["events"] = self.outcomes.get("events", 0) + len(response.events)
                if 0 < final_revision <= response.revision:
                    return True
        return False


def _read_paged(store: EtcdStore, request: model.RangeRequest) -> Coro[model.RangeResponse]:
    """Read a Range like a gateway that must announce its size, and check that the pages have the announced sizes."""
    reader = PagedRange(store, request)
    yield from reader.open()
    preview = reader.preview()
    announced: list[tuple[model.KeyValue, int]] = []
    while not preview.is_done:
        announced += yield from preview.next_sizes()
    response = yield from preview.summary()
    while not reader.is_done:
        response.kvs += yield from reader.next_page()
    if announced != [(replace(kv, value=b""), len(kv.value)) for kv in response.kvs]:
        raise Violation(f"{request} announced {announced}, but returned {response.kvs}")
    return response


def _with_native_errors(request: Coro[Any]) -> Coro[Any]:
    """Run a request, and raise the errors by which `run_operation` tells the outcome."""
    try:
        return (yield from request)
    except TimedOut as error:
        raise OutcomeUnknown(error.message) from error
    except (Compacted, LeaseNotFound) as error:
        raise Aborted(error.message) from error
