"""The queue of long queries and bulk writes that wait for a later step of a node."""

from collections import deque

from argosy.node.protocol.state_machine import Request

Sender = str | int  # a user, or a connection if access control has not named one


def _sender_of(request: Request) -> Sender:
    return request.conn_id if request.caller is None else request.caller.user


class DeferredRequests:
    """A queue for each sender. The sender that has had the least work done while it waited goes next.

    `_lead` is a sender's work beyond that of the last one served, in keys. A new sender has none, so its first request
    waits for at most one of each other sender.
    """

    def __init__(self) -> None:
        self._queues: dict[Sender, deque[Request]] = {}
        self._lead: dict[Sender, int] = {}
        self.count = 0

    def __len__(self) -> int:
        return self.count

    def add(self, request: Request) -> None:
        """Queue a request behind the others of its sender."""
        sender = _sender_of(request)
        self._queues.setdefault(sender, deque()).append(request)
        self._lead.setdefault(sender, 0)
        self.count += 1

    def pop_next(self) -> Request:
        """Remove and return the request whose turn it is."""
        sender = min(self._queues, key=self._lead.__getitem__)
        level = self._lead[sender]
        self._lead = {each: self._lead[each] - level for each in self._queues}
        return self._remove(sender, self._queues[sender].popleft())

    def pop_excess(self) -> Request:
        """Remove and return the newest request of the sender that has the most."""
        sender = max(reversed(self._queues), key=lambda each: len(self._queues[each]))
        return self._remove(sender, self._queues[sender].pop())

    def charge(self, request: Request, keys: int) -> None:
        """Account for the work of the request that `pop_next` has just returned."""
        self._lead[_sender_of(request)] = max(keys, 1)

    def _remove(self, sender: Sender, request: Request) -> Request:
        self.count -= 1
        if not self._queues[sender]:
            del self._queues[sender]
        return request
