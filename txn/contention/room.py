"""The memory that a node has for locks, and the shares of its users and transactions (rule N15).

Room is counted in weights, where the lock of one short key weighs 1.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from argosy.txn.contention.records import Owner

LOCKS_MAX: Final = 400_000
LOCK_BYTES: Final = 600
OWNERS_MAX: Final = 16_384
PREFIX_WEIGHT: Final = 16  # Each reply of a handover repeats the locked prefixes, so there must be fewer of them.
USER_RATIO_MAX: Final = 4  # A user holds at most so many times the room that is still free.
NO_ROOM_MESSAGE: Final = (
    "out of memory for locks: the transaction or its user has used up its share of the "
    f"{LOCKS_MAX * LOCK_BYTES // 1_000_000} MB that a node has for them"
)


class LockLimits(NamedTuple):
    """The sizes that the simulator lowers."""

    room: int = LOCKS_MAX
    packed_keys_min: int = 256  # A request for so many keys gets them in pages (rule N10).


def has_room(owner: Owner, added: int, owners: Collection[Owner], total: int, room: int) -> bool:
    """Return whether an owner may gain the weight `added`. All `owners` have taken `total` of the `room`.

    As much must stay free as the owner holds, and a part of what its user holds. Large transactions therefore run
    out of room before small ones, and busy users before others.
    """
    overhead = room // OWNERS_MAX  # of each owner
    used = total + added + overhead * len(owners)
    allowance = (room - used - owner.weight - added) * USER_RATIO_MAX
    if used <= allowance:
        return True
    return added + sum([each.weight + overhead for each in owners if each.user == owner.user]) <= allowance
