"""The notifications of a transaction, and the keys through which they reach listeners.

A transaction sends its notifications by deleting keys that never had a value, and whose names hold the text:

    0, 50, message id, position, piece of the message

Listeners watch that span, and a watch reports deletions like other writes: once, and in commit order. The id is random,
so senders never conflict. Nothing is left but tombstones, which garbage collection removes and a restore leaves out.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import groupby
from typing import NamedTuple

from argosy.node.base.codec import decode_plain_as, encode_plain
from argosy.node.base.errors import Malformed
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.key_encoding import NOTIFICATIONS_PREFIX, new_version
from argosy.txn.client.transaction import KvTransaction

CHANNEL_BYTES_MAX = 63
PAYLOAD_BYTES_MAX = 7_999
OUTBOX_BYTES_MAX = 16 << 20
OVERHEAD_BYTES = 32  # Each notification counts for this much in every limit, in addition to its text.
_ID_BYTES, _POSITION_BYTES = 16, 4
_PIECE_BYTES = 400  # The state store needs several entries for a key of 511 bytes or more.


class Message(NamedTuple):
    """The notifications of one transaction, as pairs of a channel and a payload."""

    message_id: bytes
    process_id: int
    notifications: Iterable[tuple[str, str]]


def notification_size(channel: str, payload: str) -> int:
    """Return the bytes for which a notification counts in every limit."""
    return OVERHEAD_BYTES + len(channel.encode()) + len(payload.encode())


class NotificationOutbox:
    """The effects of NOTIFY, LISTEN and UNLISTEN that wait for the commit.

    `notifications` holds the distinct channels and payloads in the order of their first use. `subscriptions` holds a
    channel and True for each LISTEN, and False for each UNLISTEN. There, the empty name stands for all channels.
    """

    def __init__(self) -> None:
        self.notifications: dict[tuple[str, str], None] = {}
        self.subscriptions: list[tuple[str, bool]] = []
        self._size = 0

    def notify(self, channel: str, payload: str) -> None:
        """Add a notification, unless an equal one is waiting. Raises 22023 or 54000."""
        if not channel:
            raise SqlError("22023", "channel name cannot be empty")
        if len(channel.encode()) > CHANNEL_BYTES_MAX:
            raise SqlError("22023", "channel name too long", hint=f"the limit is {CHANNEL_BYTES_MAX} bytes")
        if len(payload.encode()) > PAYLOAD_BYTES_MAX:
            hint = f"the limit is {PAYLOAD_BYTES_MAX} bytes; store the data in a table, and send its key"
            raise SqlError("22023", "payload string too long", hint=hint)
        if (channel, payload) not in self.notifications:
            self._count(notification_size(channel, payload))
            self.notifications[channel, payload] = None

    def subscribe(self, channel: str, listens: bool) -> None:
        """Add a LISTEN or an UNLISTEN. Raises 54000."""
        self._count(notification_size(channel, ""))
        self.subscriptions.append((channel, listens))

    def _count(self, size: int) -> None:
        if self._size + size > OUTBOX_BYTES_MAX:
            message = f"a transaction can send at most {OUTBOX_BYTES_MAX >> 20} MiB of notifications"
            raise SqlError("54000", message, hint="send fewer or shorter ones, or commit more often")
        self._size += size

    def restorer(self) -> Callable[[], None]:
        """Return the function that removes all that is added from now on."""
        return partial(self._restore, len(self.notifications), len(self.subscriptions), self._size)

    def _restore(self, notification_count: int, subscription_count: int, size: int) -> None:
        while len(self.notifications) > notification_count:
            self.notifications.popitem()
        del self.subscriptions[subscription_count:]
        self._size = size

    def write(self, transaction: KvTransaction, process_id: int) -> bytes:
        """Add the notifications to a transaction that is about to commit, and return the id of their message."""
        rng = transaction.database.router.rng
        message_id, data = new_version(rng) + new_version(rng), encode_plain((process_id, tuple(self.notifications)))
        prefix, starts = NOTIFICATIONS_PREFIX + message_id, range(0, len(data), _PIECE_BYTES)
        keys = [prefix + start.to_bytes(_POSITION_BYTES) + data[start : start + _PIECE_BYTES] for start in starts]
        transaction.write_many(dict.fromkeys(keys))
        if transaction.start_ts:  # It could otherwise take effect at that timestamp, before earlier commits (rule C1).
            transaction.require_fresh_commit()
        return message_id


def read_messages(suffixes: Iterable[bytes]) -> Iterator[Message]:
    """Decode the sorted keys that were deleted at one timestamp, without the prefix of their span.

    Any client that may notify can delete arbitrary keys there, so malformed messages are left out.
    """
    for message_id, keys in groupby(suffixes, lambda key: key[:_ID_BYTES]):
        data = b"".join([key[_ID_BYTES + _POSITION_BYTES :] for key in keys])
        try:
            process_id, notifications = decode_plain_as(data, tuple[int, tuple[tuple[str, str], ...]])
        except Malformed:
            continue
        if 0 <= process_id < 1 << 32 and not any("\0" in payload for _, payload in notifications):
            yield Message(message_id, process_id, notifications)
