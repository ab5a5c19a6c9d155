"""The encoding of the replica state, which is stored atomically with a group's applied index.

It holds the replica id, the Raft configuration, the state machine's own state and a log base. After a replica is
removed, a tombstone takes its place and holds only the lowest replica id that may be created on this node again.
"""

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.raft.membership import decode_configuration, encode_configuration
from argosy.node.raft.messages import Configuration, EntryId
lazy from argosy.node.protocol.state_machine import StateMachine

_NO_BASE = (0, 0)
_ENCODED_NO_BASE = encode_plain(_NO_BASE)
_TOMBSTONE = b"gone"
_QUARANTINED = b"quarantined"
_MIN_REPLICA_ID = slice(len(_TOMBSTONE), len(_TOMBSTONE) + 8)


def encode_replica_state(
    replica_id: int, configuration: Configuration, machine_state: bytes, base: tuple[int, int] = _NO_BASE
) -> bytes:
    """Encode a replica state.

    `base` is the (index, term) at which the rows arrived without a log, from a snapshot or as the group's first state.
    """
    return encode_plain((replica_id, encode_configuration(configuration), machine_state, base))


class ReplicaStateEncoder:
    """The encoder of the replica states without a base, for one configuration and one state machine.

    It keeps the bytes before and after the state machine's state, because these rarely change.
    """

    __slots__ = ("_prefix", "_replica_id", "_size", "configuration", "machine")

    def __init__(self, replica_id: int, configuration: Configuration, machine: StateMachine) -> None:
        self._replica_id = replica_id
        self.configuration = configuration
        self.machine = machine
        self._size = -1  # The size of the machine states that `_prefix` fits.
        self._prefix = b""

    def encode(self) -> bytes:
        """Return the replica state with the state machine's current state."""
        machine_state = self.machine.encode_state()
        size = len(machine_state)
        if size != self._size:
            self._size = size
            whole = encode_replica_state(self._replica_id, self.configuration, machine_state)
            self._prefix = whole[: -size - len(_ENCODED_NO_BASE)]
        return self._prefix + machine_state + _ENCODED_NO_BASE


def decode_replica_state(replica_state: bytes) -> tuple[int, Configuration, bytes, EntryId]:
    """Decode a replica state into (replica id, configuration, state machine state, base)."""
    replica_id, configuration, machine_state, base = decode_plain(replica_state)
    return replica_id, decode_configuration(configuration), machine_state, EntryId(*base)


def encode_tombstone(min_replica_id: int) -> bytes:
    """Encode the tombstone of a removed replica, which keeps late messages from creating one with a lower id."""
    return _TOMBSTONE + min_replica_id.to_bytes(8)


def decode_tombstone(replica_state: bytes) -> int:
    """Return the minimum replica id of a tombstone, or 0 for the state of a live replica."""
    return int.from_bytes(replica_state[_MIN_REPLICA_ID]) if replica_state.startswith(_TOMBSTONE) else 0


def encode_quarantine(replica_id: int) -> bytes:
    """Return the state of a damaged replica. It is a tombstone, so the replica never votes or serves again."""
    return encode_tombstone(replica_id + 1) + _QUARANTINED


def decode_quarantine(replica_state: bytes) -> int:
    """Return the id of the quarantined replica, or 0 for any other replica state."""
    return (
        decode_tombstone(replica_state) - 1
        if replica_state.startswith(_TOMBSTONE) and replica_state[_MIN_REPLICA_ID.stop :] == _QUARANTINED
        else 0
    )
