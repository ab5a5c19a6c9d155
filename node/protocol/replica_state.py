"""A group's durable mark: what stands with its applied index on disk.

Owns its form: replica, Raft configuration, the machine's own part, and a base; or a tombstone, which says only from
which replica id on the group may be here again. Read next: node/replica/lifecycle.py.
"""

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.raft.membership import decode_configuration, encode_configuration
from argosy.node.raft.messages import Configuration, EntryId

_TOMBSTONE = b"gone"
_QUARANTINED = b"quarantined"
_MIN_REPLICA_ID = slice(len(_TOMBSTONE), len(_TOMBSTONE) + 8)


def encode_replica_state(
    replica_id: int, configuration: Configuration, machine_state: bytes, base: tuple[int, int] = (0, 0)
) -> bytes:
    """A group's durable mark. `base` is (index, term) where its rows came without its log: a snapshot, a first mark."""
    return encode_plain((replica_id, encode_configuration(configuration), machine_state, base))


def decode_replica_state(replica_state: bytes) -> tuple[int, Configuration, bytes, EntryId]:
    """(replica, configuration, the machine's mark, base)."""
    replica_id, configuration, machine_state, base = decode_plain(replica_state)
    return replica_id, decode_configuration(configuration), machine_state, EntryId(*base)


def encode_tombstone(min_replica_id: int) -> bytes:
    """The mark of a group that has left: no replica with a lower id is made here again (traps 9)."""
    return _TOMBSTONE + min_replica_id.to_bytes(8)


def decode_tombstone(replica_state: bytes) -> int:
    """That id; 0 for a mark of a replica that is here."""
    return int.from_bytes(replica_state[_MIN_REPLICA_ID]) if replica_state.startswith(_TOMBSTONE) else 0


def encode_quarantine(replica_id: int) -> bytes:
    """Return the mark of a damaged replica. It is a tombstone, so the replica never votes or serves again."""
    return encode_tombstone(replica_id + 1) + _QUARANTINED


def decode_quarantine(replica_state: bytes) -> int:
    """Return the id of the quarantined replica, or 0 for any other mark."""
    return (
        decode_tombstone(replica_state) - 1
        if replica_state.startswith(_TOMBSTONE) and replica_state[_MIN_REPLICA_ID.stop :] == _QUARANTINED
        else 0
    )
