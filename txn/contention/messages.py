"""The requests that take and end a turn on a key, and the query for a node's most contended keys."""

from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import is_valid_key
from argosy.txn.protocol.replies import ReadResponse
lazy from argosy.txn.protocol.validation import is_valid_txn_id, require

POLL_SECONDS: Final = 0.5  # A request waits this long at most. Its sender must then ask again, which shows it is alive.
TURN_SECONDS_MIN: Final = 0.25
TURN_SECONDS_MAX: Final = 2.0
RANKED_KEYS_MAX: Final = 128  # per node


def _check_waiter(key: bytes, priority: int, waiter_id: bytes) -> None:
    require(
        is_valid_key(key) and priority >= 0 and is_valid_txn_id(waiter_id),
        "a request for a turn has an invalid key, priority or id",
    )


class AwaitTurn(ServiceRequest, Message, frozen=True, tag=Tag.AWAIT_TURN):
    """A request to the leader of a key's range for a turn of `seconds`. If the sender has the turn, it is renewed.

    With `protect`, the commits of other transactions wait for the turn to end (rule Q4). With `read`, the node reads
    the key at a fresh timestamp when the turn begins, which saves the sender a round trip.

    Replies: TurnResponse, or Refused if the node's queues are full.
    """

    key: bytes
    priority: int
    waiter_id: bytes
    seconds: float
    protect: bool
    read: bool
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        _check_waiter(self.key, self.priority, self.waiter_id)
        require(0 < self.seconds <= TURN_SECONDS_MAX, f"a turn can last at most {TURN_SECONDS_MAX:g} seconds")

    def key_access(self) -> KeyAccess:
        """Return the key, as a write if the turn holds up other commits."""
        return KeyAccess(writes=((self.key, None),)) if self.protect else KeyAccess((self.key,))


class TurnResponse(Message, frozen=True, tag=Tag.TURN_RESPONSE):
    """Whether the turn has begun, and whether another transaction was ahead of it or waits behind it.

    `read` is None if no read was requested or the read failed.
    """

    granted: bool
    contended: bool
    read: ReadResponse | None
    holds_rows: ClassVar[bool] = True


class EndTurn(ServiceRequest, Message, frozen=True, tag=Tag.END_TURN):
    """A request to end a turn, or to stop waiting for it. The reply is Done."""

    key: bytes
    priority: int
    waiter_id: bytes
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        _check_waiter(self.key, self.priority, self.waiter_id)

    def key_access(self) -> KeyAccess:
        """Return the key."""
        return KeyAccess((self.key,))


class GetRival(ServiceRequest, Message, frozen=True, tag=Tag.GET_RIVAL):
    """A query to a key's leader for the client that has changed it after `start_ts`. The reply is a RivalResponse."""

    key: bytes
    start_ts: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(is_valid_key(self.key) and self.start_ts >= 0, "a query for a rival has an invalid key or timestamp")

    def key_access(self) -> KeyAccess:
        """Return the key."""
        return KeyAccess((self.key,))


class RivalResponse(Message, frozen=True, tag=Tag.RIVAL_RESPONSE):
    """A phrase that names the client, or an empty string if the leader does not know it."""

    client: str


class GetContendedKeys(ServiceRequest, Message, frozen=True, tag=Tag.GET_CONTENDED_KEYS):
    """An admin query for the most contended keys of the node that receives it. The reply is ContendedKeysResponse."""

    limit: int
    permission: ClassVar[Permission] = "inspect"

    def check(self) -> None:
        """Validate the fields."""
        require(0 < self.limit <= RANKED_KEYS_MAX, f"a node lists 1 to {RANKED_KEYS_MAX} contended keys")


class ContendedKey(Message, frozen=True, tag=Tag.CONTENDED_KEY):
    """The recent contention on a range key. The rates are moving averages over about a minute.

    `mean_waiting` is the average length of the queue, and `waiting` its present length.
    """

    key: bytes
    turns_per_second: float
    mean_waiting: float
    waiting: int


class ContendedKeysResponse(Message, frozen=True, tag=Tag.CONTENDED_KEYS_RESPONSE):
    """A node's contended keys, the most contended first."""

    keys: tuple[ContendedKey, ...]
