"""Replies that every range gives, whatever the command or query, and the intent as it travels.

Owns the epoch's refusals (M1) and `Intent`; class tags 64 to 127 belong to floor 2.
Does not own the transaction's commands and their replies (txn/requests/write.py, txn/requests/read.py).
Read next: ranges/state/state_machine.py.
"""

from argosy.node.base.codec import Message
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.descriptor import RangeDescriptor


class EpochNotMatch(Message, frozen=True, tag=Tag.EPOCH_NOT_MATCH):
    """The message's span version is not the range's, or its keys are elsewhere (M1). Changed nothing: definite.

    The descriptors are the range's own and, if it has just been split, its right side's.
    """

    descriptors: tuple[RangeDescriptor, ...]


class RangeNotReady(Message, frozen=True, tag=Tag.RANGE_NOT_READY):
    """Send again, by newer routes: the message's span version is newer than what this replica has applied (M1), or
    the range is being merged (M3). Definite.
    """


class Intent(Message, frozen=True, tag=Tag.INTENT):
    """An uncommitted version on `key`, by the attempt `id` that started at S, as `age` says for the first time.

    `commit` is C_k. On the primary `keys` are all that the attempt writes, and `inside` says whether it read
    nothing else; elsewhere `keys` is empty and `inside` False.
    """

    key: bytes
    txn_id: bytes
    start_ts: int
    priority: int
    commit_ts: int
    primary: bytes
    write_keys: tuple[bytes, ...]
    reads_in_write_set: bool
