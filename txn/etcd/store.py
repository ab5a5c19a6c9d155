"""etcd's KV service for one user: the choice between a single command and a transaction, and compaction."""

from collections.abc import Callable
from functools import partial
from typing import Final, cast

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.retries.pauses import pause_writers
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.counts import RemainingCounts
from argosy.txn.etcd.errors import Compacted, FutureRevision, TimedOut
from argosy.txn.etcd.execution import Execution, condition_of, read_range, stamp
from argosy.txn.etcd.leased_write import LeasedEtcdWrite
from argosy.txn.etcd.leases import EtcdLeases, fresh_revision
from argosy.txn.etcd.model import (
    EQUAL,
    TARGET_CREATE,
    Compare,
    DeleteRangeRequest,
    DeleteRangeResponse,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseOp,
    TxnRequest,
    TxnResponse,
)
from argosy.txn.etcd.rows import (
    COMPACTION_KEY,
    is_storable,
    pack_compaction,
    read_timestamp,
    revision_of,
    span_of,
    unpack,
    unpack_compaction,
)
from argosy.txn.etcd.selection import Budget, has_filter
from argosy.txn.etcd.validation import check_key, check_put, check_range, check_txn
from argosy.txn.etcd.view import View
from argosy.txn.evaluation.etcd import Condition
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import attachment_key
from argosy.txn.protocol.errors import ArgosyError
from argosy.txn.protocol.replies import Committed, ConditionFailed, OnePhaseRejected
from argosy.txn.requests.etcd import COMPARED_BYTES_MAX, CONDITIONS_MAX, EtcdWrite

# A write whose timestamp is overtaken this often runs as a transaction, which cannot starve (rule G1).
COMMAND_TRIES: Final = 3


class _Attempts:
    """The attempts of one Txn so far. `answered` holds the identities of the Ranges that they have evaluated."""

    def __init__(self) -> None:
        self.count = 0
        self.latest: TxnState | None = None
        self.answered: set[int] = set()


class EtcdStore:
    """The etcd keys as one connection sees them.

    A method raises EtcdError, or an error of the transaction layer. `as_etcd_error` converts both.
    """

    def __init__(self, database: KvDatabase) -> None:
        self.database = database.with_keyspace(ETCD_SPACE)
        self.leases = EtcdLeases(self.database)
        self.counts = RemainingCounts()

    @property
    def known_revision(self) -> int:
        """The newest revision that the connection has seen."""
        return revision_of(self.database.router.latest_ts)

    def revision(self) -> Coro[int]:
        """Return a revision that is above those of all completed requests."""
        return fresh_revision(self.database)

    def range(self, request: RangeRequest) -> Coro[RangeResponse]:
        """Read a key or a span."""
        check_range(request)
        transaction, key = self.database.begin(), request.key
        is_plain = not (request.range_end or request.revision or request.keys_only or request.count_only)
        if is_plain and is_storable(key) and not has_filter(request):
            row, commit_ts = yield from transaction.get_versioned(key)
            kvs = [] if row is None else [unpack(key, row, commit_ts)]
            return RangeResponse(revision_of(transaction.start_ts), kvs, False, len(kvs))
        response = yield from read_range(View(transaction, self.counts), request, Budget())
        yield from transaction.ensure_start_ts()
        response.revision = revision_of(transaction.start_ts)
        return response

    def put(self, request: PutRequest) -> Coro[PutResponse]:
        """Write a key."""
        check_put(request)
        if _is_plain_put(request) and not request.prev_kv:
            reply = yield from self._send_command(request.key, request.value, ())
            if type(reply) is Committed:
                return PutResponse(revision_of(reply.commit_ts))
        response = yield from self._execute(TxnRequest([], [request], []), leases_first=True)
        return cast(PutResponse, response.responses[0])

    def delete_range(self, request: DeleteRangeRequest) -> Coro[DeleteRangeResponse]:
        """Delete a key or a span, atomically."""
        check_key(request.key)
        response = yield from self._execute(TxnRequest([], [request], []))
        return cast(DeleteRangeResponse, response.responses[0])

    def txn(self, request: TxnRequest) -> Coro[TxnResponse]:
        """Run a Txn. Conflicts are retried until the database's timeout."""
        check_txn(request)
        return (yield from self._execute(request))

    def compact(self, revision: int) -> Coro[int]:
        """Refuse reads and watches below `revision` from now on, and return the current revision (rule G5)."""
        transaction = yield from self.database.run(partial(_compact, revision))
        return revision_of(transaction.timestamp)

    def _execute(self, request: TxnRequest, leases_first: bool = False) -> Coro[TxnResponse]:
        response = yield from self._try_command(request)
        if response is None:
            response = yield from self.leases.with_own_ids(partial(self._transact, request, leases_first))
        return response

    # -- One command (rule G3) ---------------------------------------------------------------------------------------

    def put_first(self, put: PutRequest, among: RangeRequest) -> Coro[int]:
        """Put a key with a lease if one command can show that a Range is empty. Returns the revision, or else 0."""
        check_put(put)
        start, end = span_of(among.key, among.range_end)
        if end is None or not start <= put.key < end:
            return 0
        span = ETCD_SPACE + start, ETCD_SPACE + end
        reply = yield from self.leases.with_own_ids(partial(self._send_leased, put, (), span))
        return revision_of(reply.commit_ts) if type(reply) is Committed else 0

    def _send_leased(
        self, put: PutRequest, conditions: tuple[Condition, ...], empty_span: tuple[bytes, bytes] | None = None
    ) -> Coro[object]:
        """Return like `_send`, or None if the put is known to need a transaction (rule G10)."""
        key, native_id = ETCD_SPACE + put.key, self.leases.native_id(put.lease)
        known = self.database.router.range_cache.find(key)
        if known is not None and known.start > COORDINATION_SPACE + attachment_key(native_id, key):
            return None
        reply = yield from self._send(
            lambda txn_id, ts: LeasedEtcdWrite(txn_id, ts, key, put.value, conditions, put.lease, native_id, empty_span)
        )
        if type(reply) is Committed:
            yield from lease_client(self.database).count_attachments(native_id, 1)
        return reply

    def _send_command(self, key: bytes, value: bytes | None, conditions: tuple[Condition, ...]) -> Coro[object]:
        return self._send(lambda txn_id, ts: EtcdWrite(txn_id, ts, ETCD_SPACE + key, value, conditions))

    def _send(self, make_command: Callable[[bytes, int], EtcdWrite]) -> Coro[object]:
        """Return Committed, ConditionFailed, or another reply if nothing was decided."""
        tries = 0
        while True:
            reply: object = yield from self.database.write_conditionally(make_command)
            tries += 1
            if type(reply) is not OnePhaseRejected or tries == COMMAND_TRIES:
                return reply

    def _try_command(self, request: TxnRequest) -> Coro[TxnResponse | None]:
        """Run a Txn that compares and writes one key as one command. Returns None if it needs a transaction."""
        write = _single_write(request)
        if write is None:
            return (yield from self._try_lock(request))
        value = write.value if isinstance(write, PutRequest) else None
        conditions = tuple([condition_of(each) for each in request.compare])
        if isinstance(write, PutRequest) and write.lease:
            reply = yield from self.leases.with_own_ids(partial(self._send_leased, write, conditions))
        else:
            reply = yield from self._send_command(write.key, value, conditions)
        if isinstance(reply, ConditionFailed):
            view = View(self.database.read_at(reply.read_ts))
            view.stored[write.key] = None if reply.value is None else unpack(write.key, reply.value, reply.version)
            return (yield from self._replay(view, request, revision_of(reply.read_ts), revision_of(reply.read_ts)))
        if not isinstance(reply, Committed):
            return None
        revision = revision_of(reply.commit_ts)
        if write.prev_kv:
            return (yield from self._rebuild_response(request, revision))
        result: ResponseOp = DeleteRangeResponse(revision, 1, []) if value is None else PutResponse(revision)
        return TxnResponse(revision, True, [result])

    def _try_lock(self, request: TxnRequest) -> Coro[TxnResponse | None]:
        """Run the Txn with which etcd's clients take a lock, if that is free: create a key, and read the oldest."""
        if len(request.success) != 2:
            return None
        put, oldest = request.success
        if not (isinstance(put, PutRequest) and isinstance(oldest, RangeRequest)):
            return None
        is_creation = list(request.compare) == [Compare(EQUAL, TARGET_CREATE, put.key)] and not put.ignore_value
        is_plain = not (oldest.keys_only or oldest.count_only or oldest.revision or has_filter(oldest))
        if not (put.lease and is_creation and is_plain):
            return None
        revision = yield from self.put_first(put, oldest)
        if not revision:
            return None
        own = KeyValue(put.key, revision, revision, 1, put.value, put.lease)
        return TxnResponse(revision, True, [PutResponse(revision), RangeResponse(revision, [own], False, 1)])

    # -- A transaction (rule G4) -------------------------------------------------------------------------------------

    def _transact(self, request: TxnRequest, leases_first: bool) -> Coro[TxnResponse]:
        execution, response = yield from self.database.run(partial(self._attempt, request, leases_first, _Attempts()))
        transaction = execution.view.transaction
        revision = revision_of(transaction.timestamp)
        if execution.deferred:
            return (yield from self._rebuild_response(request, revision))
        stamp(response, revision - 1 if transaction.has_writes else revision, revision)
        return response

    def _attempt(
        self, request: TxnRequest, leases_first: bool, attempts: _Attempts, transaction: KvTransaction
    ) -> Coro[tuple[Execution, TxnResponse]]:
        """Evaluate a Txn and buffer its writes.

        No write depends on a Range. A retry therefore leaves those that are known to work until after the commit, where
        they cannot conflict. Otherwise the contenders for a lock, who each read all its keys, would abort each other.
        """
        if attempts.latest is not None:
            yield from pause_writers(self.database.router, attempts.latest, transaction.state, attempts.count)
        attempts.latest, attempts.count = transaction.state, attempts.count + 1
        execution = Execution(View(transaction), request, self.leases.native_id)
        yield from execution.decide()
        yield from execution.check(leases_first)
        ranges = {id(each) for each in execution.operations if isinstance(each, RangeRequest)}
        if any(isinstance(each, PutRequest) for each in execution.operations):
            execution.deferred = ranges & attempts.answered
        response = yield from execution.apply()
        attempts.answered.update(ranges)
        execution.flush()
        yield from transaction.ensure_start_ts()
        return execution, response

    def _rebuild_response(self, request: TxnRequest, revision: int) -> Coro[TxnResponse]:
        """Return the response of a Txn that has committed, by evaluating it on the revision before."""
        view = View(self.database.read_at(read_timestamp(revision - 1)))
        try:
            return (yield from self._replay(view, request, revision - 1, revision))
        except ArgosyError as error:  # Any other error would tell the client that nothing was written.
            raise TimedOut() from error

    def _replay(self, view: View, request: TxnRequest, before: int, after: int) -> Coro[TxnResponse]:
        execution = Execution(view, request, self.leases.native_id)
        yield from execution.decide()
        response = yield from execution.apply()
        stamp(response, before, after)
        return response


def _is_plain_put(request: PutRequest) -> bool:
    return not (request.lease or request.ignore_value or request.ignore_lease)


def _single_write(request: TxnRequest) -> PutRequest | DeleteRangeRequest | None:
    """Return the only operation of the success branch, if the whole Txn fits in an `EtcdWrite` and its reply."""
    if len(request.success) != 1 or len(request.compare) > CONDITIONS_MAX:
        return None
    write = request.success[0]
    if isinstance(write, PutRequest):
        fits = not (write.ignore_value or write.ignore_lease)
    elif isinstance(write, DeleteRangeRequest):
        fits = not write.range_end and is_storable(write.key)
    else:
        return None
    for compare in request.compare:
        fits = fits and compare.key == write.key and not compare.range_end
    for read in request.failure:
        fits = (
            fits and isinstance(read, RangeRequest) and (read.key, read.range_end, read.revision) == (write.key, b"", 0)
        )
    return write if fits and sum([len(each.value) for each in request.compare]) <= COMPARED_BYTES_MAX else None


def _compact(revision: int, transaction: KvTransaction) -> Coro[KvTransaction]:
    if revision <= unpack_compaction((yield from transaction.get(COMPACTION_KEY))):
        raise Compacted()
    if revision > revision_of(transaction.start_ts):
        raise FutureRevision()
    transaction.put(COMPACTION_KEY, pack_compaction(revision))
    return transaction
