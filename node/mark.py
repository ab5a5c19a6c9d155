"""A group's durable mark: what stands with its applied index on disk.

Owns its form: replica, Raft configuration, the machine's own part, and a base; or a tombstone, which says only from
which replica id on the group may be here again. Read next: node/replicas.py.
"""

from node.codec import decode_plain, encode_plain
from node.raft.membership import decode_configuration, encode_configuration
from node.raft.messages import Configuration, Position

_TOMBSTONE = b"gone"
_QUARANTINED = b"quarantined"
_LEAST = slice(len(_TOMBSTONE), len(_TOMBSTONE) + 8)


def encode_mark(replica: int, configuration: Configuration, machine: bytes, base: tuple[int, int] = (0, 0)) -> bytes:
    """A group's durable mark. `base` is (index, term) where its rows came without its log: a snapshot, a first mark."""
    return encode_plain((replica, encode_configuration(configuration), machine, base))


def decode_mark(mark: bytes) -> tuple[int, Configuration, bytes, Position]:
    """(replica, configuration, the machine's mark, base)."""
    replica, configuration, machine, base = decode_plain(mark)
    return replica, decode_configuration(configuration), machine, Position(*base)


def encode_tombstone(least: int) -> bytes:
    """The mark of a group that has left: no replica with a lower id is made here again (traps 9)."""
    return _TOMBSTONE + least.to_bytes(8)


def read_tombstone(mark: bytes) -> int:
    """That id; 0 for a mark of a replica that is here."""
    return int.from_bytes(mark[_LEAST]) if mark.startswith(_TOMBSTONE) else 0


def encode_quarantine(replica: int) -> bytes:
    """Return the mark of a damaged replica. It is a tombstone, so the replica never votes or serves again."""
    return encode_tombstone(replica + 1) + _QUARANTINED


def read_quarantine(mark: bytes) -> int:
    """Return the id of the quarantined replica, or 0 for any other mark."""
    return read_tombstone(mark) - 1 if mark.startswith(_TOMBSTONE) and mark[_LEAST.stop :] == _QUARANTINED else 0
