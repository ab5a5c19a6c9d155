"""The records of a node's lock table. mypyc cannot compile them, so they have their own module."""

from collections.abc import Iterator
from sys import maxsize
from typing import Final

from argosy.node.base.codec import FastStruct, field
from argosy.node.base.coroutine import Signal
from argosy.node.base.spans import SpanSet, after_prefix
from argosy.txn.contention.modes import KEY_MODES, NO_MODES, PREFIX_MODES, Modes
from argosy.txn.contention.packed_keys import PackedKeys
from argosy.txn.contention.ranks import HOLDER_RANK

NO_CONNECTION: Final = -1


class Owner(FastStruct, eq=False):
    """A transaction that holds or waits for locks on this node. So is each turn, and each waiting write."""

    id: bytes
    priority: int  # It identifies the transaction, whose own locks, turns and writes never delay each other.
    # The owner loses everything when this connection closes, or at `expires_at`.
    conn_id: int = NO_CONNECTION
    expires_at: float = 0.0
    held: dict[bytes, Modes] = field(default_factory=dict)  # It mirrors `Queue.holders` of each key.
    packed: dict[Modes, PackedKeys] = field(default_factory=dict)  # the keys that it holds without a queue (rule N10)
    # For each prefix in `held`, the spans of the ranges for which this node holds it (rule N5).
    covered: dict[bytes, SpanSet] = field(default_factory=dict)
    weight: int = 0  # the room that `held` and `packed` take
    is_committing: bool = False  # Even a request that may not wait gives such an owner a moment (rule X7).
    user: str = ""  # It is empty without access control.
    # No key that it has locked is outside [`lowest`, `highest`].
    lowest: bytes = b"\xff"
    highest: bytes = b""
    waiters: "list[Waiter]" = field(default_factory=list)
    released: Signal | None = None  # The next release of a lock sets and removes this signal.

    def next_release(self) -> Signal:
        """Return a signal that the owner's next release of a lock sets."""
        self.released = self.released or Signal()
        return self.released

    def locks_in(self, start: bytes, end: bytes) -> Iterator[tuple[bytes, Modes]]:
        """Yield the keys of `held` in [start, end) and its prefixes that reach into it, with their modes."""
        if self.highest < start or end <= self.lowest:
            return
        for key, modes in self.held.items():
            reaches = start <= key if modes & KEY_MODES else modes & PREFIX_MODES and start < after_prefix(key)
            if reaches and key < end:
                yield key, modes

    def cover(self, prefix: bytes, start: bytes, end: bytes) -> None:
        """Record that the lock on a prefix is held for the range from `start` to `end`."""
        self.covered.setdefault(prefix, SpanSet()).add(max(start, prefix), min(end, after_prefix(prefix)))

    def count_in(self, start: bytes, end: bytes) -> int:
        """Return the number of `locks_in` a span, and of the packed keys there."""
        packed = sum([keys.count_below(end) - keys.count_below(start) for keys in self.packed.values()])
        return packed + len(list(self.locks_in(start, end)))


class Waiter(FastStruct, eq=False):
    """A request that waits for one key or prefix. `owner` says who waits, and `place` where it stands."""

    owner: Owner
    key: bytes
    modes: Modes
    rank: int  # It is fixed when the owner joins the queue, and its repeated requests inherit it.
    seconds: float  # Once the lock is granted, it lasts for at least this long.
    inside: Modes = NO_MODES  # as in `LockKeys`
    signal: Signal = field(default_factory=Signal)  # It is set when the waiter leaves its queue, `granted` or not.
    granted: bool = False
    is_claim: bool = False  # as for `ClaimPrefix`
    arrival: int = maxsize  # It counts all waiters of the node, and is fixed and inherited like `rank`.
    is_holder: bool = False  # whether its transaction already holds the key

    def place(self) -> tuple[int, int]:
        """Return the value by which the waiters for a key are sorted (rule Q7)."""
        return HOLDER_RANK if self.is_holder else self.rank, self.arrival


class WaitingWrite(FastStruct, eq=False):
    """A write that a lock or a protected turn has held up. It outlasts the requests that repeat the write."""

    keys: set[bytes] = field(default_factory=set)
    is_due: bool = False  # It has waited for a protected turn, so no further one begins on its `keys` (rule Q4).
    # The id of its latest prewrite, once a turn has refused one. Another range can refuse the next round, so the write
    # then stays due until that id has committed.
    txn_id: bytes = b""
    is_absent: bool = False  # Its last request was refused, and its sender may have given up.


class Queue(FastStruct, eq=False):
    """The holders and waiters of one key or prefix."""

    weight: int  # the room that each holder takes
    holders: dict[Owner, Modes] = field(default_factory=dict)
    waiters: list[Waiter] = field(default_factory=list)  # in the order of their places
    waiting: dict[Modes, int] = field(default_factory=dict)  # the number of waiters for each set of modes
