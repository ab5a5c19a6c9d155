"""Routing errors that a range can return for any request, and the wire forms of an intent and of a hot spot."""

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor


class EpochNotMatch(Message, frozen=True, tag=Tag.EPOCH_NOT_MATCH):
    """The request was routed by an older range version, or its keys are outside the range (rule M1).

    The request had no effect. `descriptors` holds the range's own descriptor and, after a split, that of the right
    side.
    """

    descriptors: tuple[RangeDescriptor, ...]


class RangeNotReady(Message, frozen=True, tag=Tag.RANGE_NOT_READY):
    """The range cannot serve the request yet; refresh the route and retry. The request had no effect.

    Either the request's range version is newer than what this replica has applied (rule M1), or the range is frozen for
    a merge (rule M3).
    """


HOT_KEY, SEQUENTIAL_KEYS = "hot_key", "sequential"


class HotSpot(Message, frozen=True, tag=Tag.HOT_SPOT):
    """A pattern of requests that no split of the range can divide.

    With the pattern `HOT_KEY`, at least half of the requests are for `key`. With `SEQUENTIAL_KEYS`, the requests move
    through the keys in ascending or descending order, and `key` is a recent one.
    """

    group_id: int
    pattern: str
    key: bytes


class Intent(Message, frozen=True, tag=Tag.INTENT):
    """An uncommitted write of `key` by the transaction attempt `txn_id`, without its value.

    `priority` is the `start_ts` of the transaction's first attempt. `commit_ts` is the provisional commit timestamp of
    this key. On the primary key, `write_keys` is the whole write set, and `reads_in_write_set` is True if the
    transaction read nothing outside it. On other keys they are empty and False.

    The intents of a transaction that `is_large` list no write set (rule B2). A request that waits for one may put the
    keys that it needs resolved into `write_keys`.
    """

    key: bytes
    txn_id: bytes
    start_ts: int
    priority: int
    commit_ts: int
    primary: bytes
    write_keys: tuple[bytes, ...]
    reads_in_write_set: bool
    is_large: bool = False
