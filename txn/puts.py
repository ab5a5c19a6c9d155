"""One-shot puts (C2a): what a client sends, and how those of one step share a log entry.

Owns `Put` and `Puts`; class tags 128 and 143. Does not own what they do (txn/putting.py), the other commands
(txn/commands.py) nor how entries are shared (node/joining.py). Read next: txn/putting.py.
"""

from collections.abc import Iterator, Sequence
from typing import ClassVar

from node.codec import Message, encode
from node.machine import Answer, Applied, Proposal, Request, Wait
from ranges.asked import Command
from ranges.config import ID_BYTES, VALUE_BYTES_MAX
from ranges.floors import LeaderMemory
from ranges.keys import SHORT_BYTES_MAX, SYSTEM, is_key
from ranges.machine import RangeMachine, stamp
from ranges.sampler import Keyed
from txn import putting
from txn.replies import Committed, TooOld


class Put(Command, Keyed, Message, frozen=True, tag=128):
    """One-shot put, or delete where `value` is None (C2a). S and A are the tick that its node takes for the copy.

    `born` is the largest tick that the client knew when it made the id, the same in every copy.
    -> Committed, IsAborted, Locked, Pushed or TooOld.
    """

    id: bytes
    born: int
    key: bytes
    value: bytes | None
    returns: ClassVar[bool] = True  # who puts one after the other comes again (node/joining.py)
    wants_tick: ClassVar[bool] = True
    row_count: ClassVar[int] = 1

    def check(self) -> None:
        """Its limits."""
        key, value = self.key, self.value
        # In the open, since every put passes here.
        if (
            len(self.id) != ID_BYTES
            or self.born < 0
            or not (0 < len(key) <= SHORT_BYTES_MAX or is_key(key))
            or (value is not None and len(value) > VALUE_BYTES_MAX)
        ):
            raise ValueError("a put needs an id of 16 bytes, its born, and a key and value within their limits")

    @property
    def only_deletes(self) -> bool:  # type: ignore[override]
        """Whether a full disk accepts it, because it leads to free space."""
        return self.value is None

    @property
    def ends(self) -> bool:  # type: ignore[override]
        """Whether it is never refused: garbage collection records its progress in the system key space."""
        return self.key.startswith(SYSTEM)

    def within(self, start: bytes, end: bytes) -> bool:
        """Is its key here?"""
        return start <= self.key < end

    def reach(self) -> tuple[bytes, bytes]:
        """Its key."""
        return self.key, self.key

    def admit(self, machine: RangeMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """F4 by `born`, C6, C_k."""
        return putting.admit(machine, request, self.born, self.key, join_puts)

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """Alone in its entry; else `Puts` does the same for all of them."""
        return putting.apply(machine, self.id, self.born, self.key, self.value, commit, tick)

    def release(self, memory: LeaderMemory, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        """Its key."""
        return (self.key,) if memory.release(self.key, commit) else ()


class Puts(Message, frozen=True, tag=143):
    """Several one-shot puts of one step, in the log: a column each of ids, borns, C, keys and values.

    They share an entry and nothing else: each is applied by itself, in order. Nobody sends this message.
    """

    ids: bytes
    borns: tuple[int, ...]
    commits: tuple[int, ...]
    keys: tuple[bytes, ...]
    values: tuple[bytes | None, ...]
    returns: ClassVar[bool] = True

    def within(self, start: bytes, end: bytes) -> bool:
        """They were admitted under the entry's span version, so all of their keys are inside."""
        return True

    def apply(self, machine: RangeMachine, commit: int, tick: int, commits: Sequence[int]) -> Applied:
        """Each by itself. The reply holds for each the C at which it stands, 0 if it is too old, or why not."""
        return putting.apply_all(machine, self.ids, self.borns, self.commits, self.keys, self.values)

    def outcomes(self, applied: Applied, shares: Sequence[Request]) -> Iterator[Applied]:
        """The reply of each; all are refused alike where the whole entry was (M1)."""
        said, waits = applied.reply, applied.waits
        if waits is None:
            yield from [applied] * len(shares)
            return
        for place, one in enumerate(said):
            if type(one) is int:
                yield Applied(Committed(one) if one else TooOld(shares[place].tick))
            else:
                yield Applied(one, wait=waits.get(place))

    def release(self, memory: LeaderMemory, commit: int, commits: Sequence[int]) -> Sequence[bytes]:
        """All of their keys, each at its own C."""
        return [key for key, chosen in zip(self.keys, self.commits, strict=True) if memory.release(key, chosen)]


def join_puts(rows: Sequence[tuple[Proposal, Request]]) -> tuple[bytes, Puts]:
    """The entry of admitted puts, and its message."""
    puts: list[Put] = [request.message for _, request in rows]  # type: ignore[misc]
    joint = Puts(
        b"".join([put.id for put in puts]),
        tuple([put.born for put in puts]),
        tuple([int.from_bytes(proposal.stamp[:8], "big") for proposal, _ in rows]),
        tuple([put.key for put in puts]),
        tuple([put.value for put in puts]),
    )
    return stamp(rows[0][1].span) + encode(joint), joint
