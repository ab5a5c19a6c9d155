"""The limits of etcd requests, and the checks that need no data. They run in etcd's order, and have its texts."""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.txn.etcd.errors import InvalidRequest, KeyNotFound
from argosy.txn.etcd.model import (
    BY_VALUE,
    NOT_EQUAL,
    SORT_DESCEND,
    TARGET_LEASE,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
)
from argosy.txn.etcd.rows import is_storable
from argosy.txn.requests.etcd import ETCD_VALUE_BYTES_MAX

TXN_OPERATIONS_MAX: Final = 128
RESPONSE_BYTES_MAX: Final = 64 << 20  # the keys and values that one request may hold for its response
KEY_OVERHEAD_BYTES: Final = 128  # counted for each of those keys

DUPLICATE_KEY: Final = "etcdserver: duplicate key given in txn request"
EMPTY_OPERATION: Final = TxnRequest([], [], [])  # the sentinel for an operation that holds no request


def check_key(key: bytes) -> None:
    """Raise InvalidRequest for an empty key."""
    if not key:
        raise InvalidRequest("etcdserver: key is not provided")


def check_storable(key: bytes) -> None:
    """Raise InvalidRequest for a key that is too long to exist."""
    if not is_storable(key):
        raise InvalidRequest(f"argosy: key too long: {len(key)} bytes (the limit is {KEY_BYTES_MAX})")


def check_range(request: RangeRequest) -> None:
    """Validate a Range. Raises InvalidRequest."""
    check_key(request.key)
    if not (0 <= request.sort_order <= SORT_DESCEND and 0 <= request.sort_target <= BY_VALUE):
        raise InvalidRequest("etcdserver: invalid sort option")


def check_put(request: PutRequest) -> None:
    """Validate a Put. Raises InvalidRequest."""
    check_key(request.key)
    if request.ignore_value and request.value:
        raise InvalidRequest("etcdserver: value is provided")
    if request.ignore_lease and request.lease:
        raise InvalidRequest("etcdserver: lease is provided")
    if len(request.value) > ETCD_VALUE_BYTES_MAX:
        raise InvalidRequest("etcdserver: request is too large")
    check_storable(request.key)


def check_txn(request: TxnRequest) -> None:
    """Validate a Txn with both of its branches. Raises InvalidRequest."""
    _check_operations(request, TXN_OPERATIONS_MAX)
    _written(request.success)
    _written(request.failure)


def _check_operations(request: TxnRequest, limit: int) -> None:
    """Validate each part of a Txn. A nested one may use what its parent's longest list leaves of the limit."""
    count = max(len(request.compare), len(request.success), len(request.failure))
    if count > limit:
        raise InvalidRequest("etcdserver: too many operations in txn request")
    for compare in request.compare:
        check_key(compare.key)
        if not (0 <= compare.result <= NOT_EQUAL and 0 <= compare.target <= TARGET_LEASE):
            raise InvalidRequest("argosy: a comparison has an unknown result or target")
    for operation in request.success + request.failure:
        if operation is EMPTY_OPERATION:
            raise KeyNotFound()
        if isinstance(operation, RangeRequest):
            check_range(operation)
        elif isinstance(operation, PutRequest):
            check_put(operation)
        elif isinstance(operation, DeleteRangeRequest):
            check_key(operation.key)
        else:
            _check_operations(operation, limit - count)


def _written(branch: Sequence[RequestOp]) -> tuple[set[bytes], list[tuple[bytes, bytes]]]:
    """Return the keys that a branch may put and the spans that it may delete. Raises InvalidRequest if they overlap.

    Like etcd, this overlooks a deletion without an upper bound, and one in a later nested Txn than the put.
    """
    deleted = [
        (each.key, each.range_end or each.key + b"\x00") for each in branch if isinstance(each, DeleteRangeRequest)
    ]
    put: set[bytes] = set()
    for nested in branch:
        if isinstance(nested, TxnRequest):
            success, failure = _written(nested.success), _written(nested.failure)
            _add_puts(put, sorted(success[0] | failure[0]), deleted)
            deleted += success[1] + failure[1]
    _add_puts(put, sorted([each.key for each in branch if isinstance(each, PutRequest)]), deleted)
    return put, deleted


def _add_puts(put: set[bytes], keys: list[bytes], deleted: list[tuple[bytes, bytes]]) -> None:
    """Add ascending keys to `put`, unless one is repeated or deleted."""
    if not keys:
        return
    expected = len(put) + len(keys)
    put.update(keys)
    if len(put) < expected or any(bisect_left(keys, start) < bisect_left(keys, end) for start, end in deleted):
        raise InvalidRequest(DUPLICATE_KEY)
