"""The evaluation of a Txn in one attempt of a transaction (rule G4). Other requests run as Txns of one operation."""

from collections.abc import Callable, Sequence

from argosy.node.base.coroutine import Coro
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.errors import Compacted, FutureRevision, KeyNotFound, LeaseNotFound
from argosy.txn.etcd.model import (
    TARGET_VALUE,
    Compare,
    DeleteRangeRequest,
    DeleteRangeResponse,
    KeyValue,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    RequestOp,
    ResponseOp,
    TxnRequest,
    TxnResponse,
)
from argosy.txn.etcd.rows import COMPACTION_KEY, PENDING, pack, read_timestamp, revision_of, unpack_compaction
from argosy.txn.etcd.selection import Budget, select
from argosy.txn.etcd.view import Cursor, View
from argosy.txn.evaluation.etcd import Condition, holds, next_version
from argosy.txn.leases.attachments import is_lease_live, put_expiring
from argosy.txn.protocol.errors import Aborted


class Execution:
    """One evaluation of a Txn on a view. Call `decide`, optionally `check`, then `apply`, and `flush` to write.

    `native_id` maps an etcd lease id to the id of its TTL lease. Responses have provisional revisions until `stamp`.
    """

    def __init__(self, view: View, request: TxnRequest, native_id: Callable[[int], int]) -> None:
        self.view = view
        self.operations: list[RequestOp] = []  # those of the chosen branches, without the nested Txns themselves
        self.deferred: set[int] = set()  # the identities of the Ranges that `apply` answers with a placeholder
        self._request = request
        self._native_id = native_id
        self._outcomes: dict[int, bool] = {}  # by the identity of each Txn that runs
        self._budget = Budget()

    def decide(self) -> Coro[None]:
        """Evaluate all comparisons, including nested ones, before anything is written."""
        return self._decide(self._request)

    def _decide(self, request: TxnRequest) -> Coro[None]:
        yield from self.view.prefetch([each.key for each in request.compare if not each.range_end])
        succeeded = True
        for compare in request.compare:
            succeeded = succeeded and (yield from self._compare(compare))
        self._outcomes[id(request)] = succeeded
        for operation in request.success if succeeded else request.failure:
            if isinstance(operation, TxnRequest):
                yield from self._decide(operation)
            else:
                self.operations.append(operation)

    def _compare(self, compare: Compare) -> Coro[bool]:
        needs_values = compare.target == TARGET_VALUE or not compare.range_end  # Later steps reuse a point read.
        cursor = Cursor(self.view, compare.key, compare.range_end, needs_values)
        condition, is_empty = condition_of(compare), True
        while not cursor.is_done:
            for kv in (yield from cursor.next_page()):
                if not holds(condition, (kv.version, kv.create_revision, kv.mod_revision, kv.value, kv.lease)):
                    return False
                is_empty = False
        return not is_empty or holds(condition, None)

    def check(self, leases_first: bool) -> Coro[None]:
        """Raise the error of the first put that cannot run. etcd's Put looks at the lease first, and its Txn last."""
        yield from self.view.prefetch(_point_keys(self.operations))
        for put in self.operations:
            if isinstance(put, PutRequest):
                old = yield from self.view.get(put.key)
                is_missing = old is None and (put.ignore_value or put.ignore_lease)
                lease = old.lease if old is not None and put.ignore_lease else put.lease
                checks_lease = lease != 0 and (leases_first or not is_missing)
                if checks_lease and not (yield from is_lease_live(self.view.transaction, self._native_id(lease))):
                    raise LeaseNotFound()
                if is_missing:
                    raise KeyNotFound()

    def apply(self) -> Coro[TxnResponse]:
        """Run the chosen operations in order, on the view only."""
        return self._txn(self._request)

    def _txn(self, request: TxnRequest) -> Coro[TxnResponse]:
        succeeded = self._outcomes[id(request)]
        responses: list[ResponseOp] = []
        for operation in request.success if succeeded else request.failure:
            if isinstance(operation, PutRequest):
                responses.append((yield from self._put(operation)))
            elif isinstance(operation, DeleteRangeRequest):
                responses.append((yield from self._delete(operation)))
            elif isinstance(operation, TxnRequest):
                responses.append((yield from self._txn(operation)))
            elif id(operation) in self.deferred:
                responses.append(RangeResponse(0, [], False, 0))
            else:
                responses.append((yield from read_range(self.view, operation, self._budget)))
        return TxnResponse(self.view.revision, succeeded, responses)

    def _put(self, request: PutRequest) -> Coro[PutResponse]:
        old = yield from self.view.get(request.key)
        new = KeyValue(request.key, PENDING, PENDING, 1, request.value, request.lease)
        if old is not None:
            new.create_revision, new.version = old.create_revision, next_version(old.version)
            new.value = old.value if request.ignore_value else new.value
            new.lease = old.lease if request.ignore_lease else new.lease
        self.view.write(request.key, new, old)
        if old is None or not request.prev_kv:
            return PutResponse(PENDING)
        self._budget.spend([old])
        return PutResponse(PENDING, old)

    def _delete(self, request: DeleteRangeRequest) -> Coro[DeleteRangeResponse]:
        cursor = Cursor(self.view, request.key, request.range_end, request.prev_kv or not request.range_end)
        response = DeleteRangeResponse(0, 0, [])
        while not cursor.is_done:
            page = yield from cursor.next_page()
            for kv in page:
                self.view.write(kv.key, None, kv)
            response.deleted += len(page)
            if request.prev_kv:
                self._budget.spend(page)
                response.prev_kvs += page
        response.revision = self.view.revision
        return response

    def flush(self) -> None:
        """Buffer the view's writes in its transaction. A key that was never stored gets no tombstone."""
        transaction = self.view.transaction
        for key, (new, stored_revision) in self.view.writes.items():
            if new is None:
                if stored_revision:
                    transaction.delete(key)
            elif new.lease:
                put_expiring(transaction, key, pack(new, stored_revision), self._native_id(new.lease))
            else:
                transaction.put(key, pack(new, stored_revision))


def condition_of(compare: Compare) -> Condition:
    """Return a comparison without its span, and with only the operand that it uses."""
    operand = (compare.version, compare.create_revision, compare.mod_revision, compare.value, compare.lease)[
        compare.target
    ]
    if isinstance(operand, bytes):
        return compare.target, compare.result, 0, operand
    return compare.target, compare.result, operand, b""


def _point_keys(operations: Sequence[RequestOp]) -> list[bytes]:
    """Return the single keys that the operations write."""
    return [
        each.key
        for each in operations
        if isinstance(each, PutRequest) or (isinstance(each, DeleteRangeRequest) and not each.range_end)
    ]


def compacted_revision(transaction: KvTransaction) -> Coro[int]:
    """Return the compacted revision, without making the transaction conflict with a compaction."""
    row = yield from transaction.get(COMPACTION_KEY)
    transaction.forget_read(COMPACTION_KEY)
    return unpack_compaction(row)


def read_range(view: View, request: RangeRequest, budget: Budget) -> Coro[RangeResponse]:
    """Evaluate a Range on the view, or at the revision that it names (rule G5)."""
    if request.revision <= 0:
        return (yield from select(view, request, budget))
    past = yield from view_at(view, request.revision)
    response = yield from reading_history(select(past, request, budget))
    response.revision = view.revision
    return response


def view_at(present: View, revision: int) -> Coro[View]:
    """Return the view of an earlier revision. Raises FutureRevision or Compacted."""
    transaction = present.transaction
    compacted = yield from compacted_revision(transaction)
    if revision > revision_of(transaction.start_ts):
        raise FutureRevision()
    if revision < compacted:
        raise Compacted()
    return View(transaction.database.read_at(read_timestamp(revision)), present.counts)


def reading_history[T](read: Coro[T]) -> Coro[T]:
    """Run a read, and raise Compacted if its revision is below a safe point."""
    try:
        return (yield from read)
    except Aborted:
        raise Compacted() from None


def stamp(response: ResponseOp, before: int, after: int) -> None:
    """Replace the provisional revisions with those before and after the request's writes."""
    response.revision = after if response.revision == PENDING else before
    kvs: list[KeyValue] = []
    if isinstance(response, TxnResponse):
        for each in response.responses:
            stamp(each, before, after)
    elif isinstance(response, RangeResponse):
        kvs = response.kvs
    elif isinstance(response, DeleteRangeResponse):
        kvs = response.prev_kvs
    for kv in kvs:
        if kv.mod_revision == PENDING:
            kv.mod_revision = after
            kv.create_revision = min(kv.create_revision, after)
