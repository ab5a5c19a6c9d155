"""The requests and responses of etcd's API. Fields have etcd's names in lower case, and enumerations its numbers.

A response has `revision` in place of etcd's header. Lease ids are signed 64-bit integers.
"""

from dataclasses import dataclass, field
from typing import Final

# RangeRequest.sort_order
SORT_NONE: Final = 0
SORT_ASCEND: Final = 1
SORT_DESCEND: Final = 2
# RangeRequest.sort_target
BY_KEY: Final = 0
BY_VERSION: Final = 1
BY_CREATE: Final = 2
BY_MOD: Final = 3
BY_VALUE: Final = 4
# Compare.result
EQUAL: Final = 0
GREATER: Final = 1
LESS: Final = 2
NOT_EQUAL: Final = 3
# Compare.target
TARGET_VERSION: Final = 0
TARGET_CREATE: Final = 1
TARGET_MOD: Final = 2
TARGET_VALUE: Final = 3
TARGET_LEASE: Final = 4
# Event.type. WatchCreateRequest.filters lists the types to leave out, because NOPUT and NODELETE have these numbers.
PUT: Final = 0
DELETE: Final = 1


@dataclass(slots=True)
class KeyValue:
    """A key at one revision. `version` counts its puts since it was created."""

    key: bytes
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    value: bytes = b""
    lease: int = 0


@dataclass(slots=True)
class RangeRequest:
    """A read of [key, range_end). An empty `range_end` means only `key`, and a zero byte means no upper bound."""

    key: bytes = b""
    range_end: bytes = b""
    limit: int = 0
    revision: int = 0
    sort_order: int = SORT_NONE
    sort_target: int = BY_KEY
    serializable: bool = False  # It only permits a stale result, and every read is linearizable.
    keys_only: bool = False
    count_only: bool = False
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0


@dataclass(slots=True)
class RangeResponse:
    """The selected keys. `count` is the number of all keys in the span, regardless of the limit and the filters."""

    revision: int
    kvs: list[KeyValue]
    more: bool
    count: int


@dataclass(slots=True)
class PutRequest:
    """A write of one key. `ignore_value` and `ignore_lease` keep that part of an existing key."""

    key: bytes = b""
    value: bytes = b""
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


@dataclass(slots=True)
class PutResponse:
    """The revision of a put, and the key that it replaced if that was requested."""

    revision: int
    prev_kv: KeyValue | None = None


@dataclass(slots=True)
class DeleteRangeRequest:
    """A deletion of the keys that a `RangeRequest` with the same bounds would count."""

    key: bytes = b""
    range_end: bytes = b""
    prev_kv: bool = False


@dataclass(slots=True)
class DeleteRangeResponse:
    """The number of deleted keys, and the keys themselves if they were requested."""

    revision: int
    deleted: int
    prev_kvs: list[KeyValue]


@dataclass(slots=True)
class Compare:
    """A condition on every key of a span. Only the operand that `target` names is used."""

    result: int = EQUAL
    target: int = TARGET_VERSION
    key: bytes = b""
    version: int = 0
    create_revision: int = 0
    mod_revision: int = 0
    value: bytes = b""
    lease: int = 0
    range_end: bytes = b""


@dataclass(slots=True)
class TxnRequest:
    """An atomic request that runs `success` if all comparisons hold, and otherwise `failure`."""

    compare: list[Compare] = field(default_factory=list)
    success: list["RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest"] = field(default_factory=list)
    failure: list["RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest"] = field(default_factory=list)


@dataclass(slots=True)
class TxnResponse:
    """The branch that ran, and the response to each of its operations."""

    revision: int
    succeeded: bool
    responses: list["RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse"]


RequestOp = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest
ResponseOp = RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse


@dataclass(slots=True)
class WatchCreateRequest:
    """A request for the events of a span from `start_revision` on, or from now on if that is 0."""

    key: bytes = b""
    range_end: bytes = b""
    start_revision: int = 0
    progress_notify: bool = False
    filters: tuple[int, ...] = ()
    prev_kv: bool = False


@dataclass(slots=True)
class Event:
    """A put or a deletion. The `kv` of a deletion has only the key and `mod_revision`."""

    type: int
    kv: KeyValue
    prev_kv: KeyValue | None = None


@dataclass(slots=True)
class WatchResponse:
    """The events up to `revision` that follow the previous response. Without events, it reports progress.

    If `compact_revision` is set, the watch has ended, and a new one can start at that revision.
    """

    revision: int
    events: list[Event]
    compact_revision: int = 0


@dataclass(slots=True)
class LeaseResponse:
    """The response to a grant or a keep-alive. `ttl` is 0 if the lease is not live."""

    revision: int
    id: int
    ttl: int


@dataclass(slots=True)
class LeaseTimeToLiveResponse:
    """The state of a lease. `ttl` is the number of seconds left, or -1 if the lease is not live."""

    revision: int
    id: int
    ttl: int
    granted_ttl: int
    keys: list[bytes]


@dataclass(slots=True)
class LeaseLeasesResponse:
    """The ids of the live leases."""

    revision: int
    leases: list[int]


@dataclass(slots=True)
class LeaderKey:
    """The key that holds a lock or leads an election. `rev` is its create revision."""

    name: bytes = b""
    key: bytes = b""
    rev: int = 0
    lease: int = 0


@dataclass(slots=True)
class CampaignResponse:
    """The response to a Campaign or a Lock."""

    revision: int
    leader: LeaderKey


@dataclass(slots=True)
class LeaderResponse:
    """The key and value of an election's leader."""

    revision: int
    kv: KeyValue
