"""The parts of a commit that is too large for one message: kept on its coordinator's node until the order comes.

Owns how much is kept, and for how long. Does not own what becomes of the order (txn/coordinator.py).
Read next: txn/coordinated.py.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, cast

from node.flow import Behind, Flow, Sleep
from node.machine import Request
from node.messages import Busy, Done, Refused
from txn.config import TRANSACTION_KEYS_MAX, WRITTEN_KEYS_BYTES_MAX
from txn.coordinated import Coordinated, coordinated
from txn.messages import Commit, Part

PARTS_BYTES_MAX = 256 << 20  # kept on one node, for commits that are under way or have not come yet
PARTS_SECONDS = 20.0  # for the next part, or the commit itself, to come


@dataclass(slots=True)
class _Kept:
    """The parts of one commit by number, their bytes, and when the last one came."""

    rows: dict[int, Part] = field(default_factory=dict)
    size: int = 0
    fed: float = 0.0


class Parts:
    """What has come ahead of commits, and has not been carried out."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._parts: dict[bytes, _Kept] = {}
        self._size = 0

    def on_part(self, request: Request) -> Flow[Any]:
        """The service behind `Part`."""
        part = cast(Part, request.message)
        size = len(request.body)
        kept = self._parts.get(part.id)
        if kept is not None and part.number in kept.rows:
            return Done()
        if self._size + size > PARTS_BYTES_MAX:
            return Busy()
        if kept is None:
            kept = self._parts[part.id] = _Kept(fed=self._now())
            yield Behind(self._forget_unless_fed(part.id))
        kept.rows[part.number], kept.fed = part, self._now()
        kept.size += size
        self._size += size
        return Done()

    def _forget_unless_fed(self, name: bytes) -> Flow[None]:
        """A large commit may take long to come; what nobody goes on with is not kept.

        Between its looks this flow holds nothing: it sleeps on when the commit has long ended.
        """
        while name in self._parts:
            left = self._parts[name].fed + PARTS_SECONDS - self._now()
            if left <= 0:
                self._size -= self._parts.pop(name).size
            else:
                yield Sleep(left)

    def carry_out(self, order: Commit, commit: Callable[[Coordinated], Flow[Any]]) -> Flow[Any]:
        """Put the order and its parts together, and commit that; they count as kept until it is done."""
        kept = self._parts.pop(order.id, _Kept())
        reply = yield from self._begin(order, kept.rows, commit)
        self._size -= kept.size
        return reply

    def _begin(self, order: Commit, rows: dict[int, Part], commit: Callable[[Coordinated], Flow[Any]]) -> Flow[Any]:
        if any(number not in rows for number in range(order.parts)):
            return Refused("a part of this commit is not here: nothing was begun; send the parts again")
        parts = tuple([rows[number] for number in range(order.parts)])
        attempt = coordinated(order, self._now() + order.seconds, parts)
        keys = attempt.keys
        if any(keys[place] >= keys[place + 1] for place in range(len(keys) - 1)):
            return Refused("the writes of a commit are not in key order: nothing was begun")
        if len(keys) > TRANSACTION_KEYS_MAX:
            return Refused(f"a commit writes at most {TRANSACTION_KEYS_MAX} keys: nothing was begun")
        if sum(map(len, keys)) > WRITTEN_KEYS_BYTES_MAX:
            return Refused(f"a commit's keys are at most {WRITTEN_KEYS_BYTES_MAX} bytes: nothing was begun")
        yield Sleep(0.0)  # a step of its own: to cut them takes as long again
        return (yield from commit(attempt))
