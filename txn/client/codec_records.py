"""The rows that record which codec has written the values of a mapping or a queue.

A writer stores the record before the first item, and only if there are no items. Items without a record were therefore
written by an unknown codec, which nobody guesses. The record lies outside the user's keys, so that no scan sees it.
"""

from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import CODEC_RECORDS, COORDINATION_SPACE
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.mapping_keys import pack

UNKNOWN_CODEC = b""


class CodecRecord(NamedTuple):
    """The place of one record. `kind` is "mapping" or "queue", and `items` is the prefix of the items' range keys."""

    kind: str
    name: str
    items: bytes

    @property
    def key(self) -> bytes:
        """The key in the coordination space. It continues with the escaped name, which a role's prefix covers."""
        return CODEC_RECORDS[1:] + pack(self.name)[1:] + self.kind.encode()

    def read(self, snapshot: KvTransaction) -> Coro[bytes | None]:
        """Return the codec's name, or None if there is neither a record nor an item. The read set stays as it is."""
        (codec,) = yield from snapshot.in_keyspace(COORDINATION_SPACE).peek_many([self.key])
        if codec is not None:
            return codec
        prefix = self.items[1:]
        last_key = yield from snapshot.in_keyspace(self.items[:1]).peek_last_key(prefix, after_prefix(prefix))
        return None if last_key is None else UNKNOWN_CODEC

    def create(self, codec: bytes, transaction: KvTransaction) -> Coro[bytes]:
        """Return the result of `read`. In place of None, record `codec` and return that."""
        if (found := (yield from self.read(transaction))) is not None:
            return found
        records = transaction.in_keyspace(COORDINATION_SPACE)
        yield from records.get(self.key)  # Two first writers must conflict.
        records.put(self.key, codec)
        return codec

    def replace(self, codec: bytes | None, transaction: KvTransaction) -> Coro[None]:
        """Overwrite the record, or delete it."""
        transaction.in_keyspace(COORDINATION_SPACE).write_many({self.key: codec})
        yield from ()
