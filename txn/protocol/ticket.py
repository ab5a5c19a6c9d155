"""Tickets, which identify a write whose outcome is unknown (rule U1).

Applications may store a ticket, so every later release must be able to read this format.
"""

from dataclasses import dataclass
from struct import Struct
from typing import Final
from zlib import crc32

from argosy.ranges.base.keys import is_valid_key
from argosy.txn.protocol.errors import BadInput, BadType

_FORMAT: Final = 1
# Format, start_ts, transaction id, and length of the cluster id. The cluster id, the primary and a CRC-32 follow.
_HEADER: Final = Struct(">Bq16sB")
_CHECKSUM_BYTES: Final = 4


@dataclass(frozen=True, slots=True)
class Ticket:
    """The last transaction id of a write. `primary` is a range key. For an autocommit, `start_ts` is `created_ts`."""

    cluster: bytes
    txn_id: bytes
    primary: bytes
    start_ts: int

    def pack(self) -> bytes:
        """Encode the ticket for `OutcomeUnknown.ticket`."""
        body = _HEADER.pack(_FORMAT, self.start_ts, self.txn_id, len(self.cluster)) + self.cluster + self.primary
        return body + _checksum(body)


def unpack_ticket(data: object) -> Ticket:
    """Decode a ticket. Raises BadInput.

    The checksum matters, because a damaged ticket would name a transaction that never existed, and so never committed.
    """
    if not isinstance(data, (bytes, bytearray, memoryview)):
        raise BadType(f"a ticket must be the bytes of OutcomeUnknown.ticket, not {type(data).__name__}")
    body, checksum = bytes(data)[:-_CHECKSUM_BYTES], bytes(data)[-_CHECKSUM_BYTES:]
    if len(body) > _HEADER.size and checksum == _checksum(body):
        version, start_ts, txn_id, length = _HEADER.unpack_from(body)
        cluster, primary = body[_HEADER.size : _HEADER.size + length], body[_HEADER.size + length :]
        if version == _FORMAT and start_ts >= 0 and is_valid_key(primary):
            return Ticket(cluster, txn_id, primary, start_ts)
    raise BadInput("the ticket is damaged or incomplete; pass the bytes of OutcomeUnknown.ticket unchanged")


def _checksum(body: bytes) -> bytes:
    return crc32(body).to_bytes(_CHECKSUM_BYTES, "big")
