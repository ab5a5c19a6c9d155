"""The queue of a connection's large messages, which its other traffic may overtake. It does no I/O.

A value of 16 MiB occupies a link of 100 Mbit/s for longer than a lease lasts. From wire version 2 on, a message of that
size is therefore sent in fragments, and the frames that are due meanwhile go between them.
"""

from collections import deque
from typing import Any, Final

from argosy.node.base.config import LARGE_MESSAGE_BYTES, LARGE_QUEUE_BYTES_MAX
from argosy.node.protocol.events import RAFT, REPLIES, REQUESTS, FrameKind

SNAPSHOT: Final = int(FrameKind.SNAPSHOT)
NO_GROUP: Final = -1


class LargeMessageQueue:
    """The messages that wait to be sent in fragments, in order.

    1. A group keeps its order. While the queue has a Raft message or a snapshot chunk of a group, that group's later
       Raft messages, chunks and requests are queued too. An Append that overtook an earlier one would be rejected, and
       the leader would send the large entry again.
    2. Raft messages are dropped while the queue holds more than LARGE_QUEUE_BYTES_MAX. Their leaders send them again.
    """

    def __init__(self, threshold: int = LARGE_MESSAGE_BYTES) -> None:
        self._threshold = threshold
        self.messages: deque[tuple[int, object, int, int]] = deque()  # the frame kind, payload, group and size
        self._count_by_group: dict[int, int] = {}
        self.size = 0

    def divert(self, kind: int, payload: Any) -> Any:
        """Queue the large messages of a frame and those that must follow them. Returns the rest, or None."""
        held, threshold = self._count_by_group, self._threshold
        if kind == SNAPSHOT:
            if len(payload[4]) < threshold and payload[0] not in held:
                return payload
            self._append(kind, payload, payload[0], len(payload[4]))
            return None
        if kind not in (RAFT, REQUESTS, REPLIES) or not (held or _has_large_row(kind, payload, threshold)):
            return payload
        rest = []
        for row in payload:
            size = sum([len(entry[2]) for entry in row[-1]]) if kind == RAFT else len(row[-1])
            group_id = NO_GROUP if kind == REPLIES else row[1]
            if size < threshold and group_id not in held:
                rest.append(row)
            elif kind != RAFT:
                self._append(kind, (row,), NO_GROUP, size)
            elif self.size <= LARGE_QUEUE_BYTES_MAX:
                self._append(kind, (row,), group_id, size)
        return tuple(rest) or None

    def _append(self, kind: int, payload: object, group_id: int, size: int) -> None:
        self.messages.append((kind, payload, group_id, size))
        self.size += size
        if group_id != NO_GROUP:
            self._count_by_group[group_id] = self._count_by_group.get(group_id, 0) + 1

    def first(self) -> tuple[int, object]:
        """Return the frame kind and the payload of the message that is sent next."""
        return self.messages[0][:2]

    def remove_first(self) -> None:
        """Remove the first message, whose last byte precedes every frame that is sent from now on."""
        _, _, group_id, size = self.messages.popleft()
        self.size -= size
        if group_id != NO_GROUP:
            self._count_by_group[group_id] -= 1
            if not self._count_by_group[group_id]:
                del self._count_by_group[group_id]


def _has_large_row(kind: int, rows: Any, threshold: int) -> bool:
    """Return whether a frame has a large message. A large entry is the only one of its Append."""
    for row in rows:
        last = row[-1]
        if last and len(last[0][2] if kind == RAFT else last) >= threshold:
            return True
    return False
