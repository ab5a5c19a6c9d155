"""The description of a mapping or a queue, and the two rows that record it.

The first row names the codec. A writer stores it before the first item, and only if there are no items. Items without
it were therefore written by an unknown codec, which nobody guesses. The second row is a JSON object with all further
facts. Both lie outside the user's keys, so that no scan sees them.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.versions import OBJECTS_VERSION
from argosy.ranges.base.keys import CODEC_RECORDS, COORDINATION_SPACE, USER_SPACE
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import DecodeError
from argosy.txn.protocol.mapping_keys import MARKER, pack, unpack

UNKNOWN_CODEC = ""
RAW_CODEC = "bytes"  # that of a queue without a type
BUILT_IN_CODECS: Final = ("cbor", "json")
_FACTS = b"/facts"

Positions = tuple[
    tuple[str, tuple[str, ...]], ...
]  # each place in a value that has fields by position, and their names


class Description(NamedTuple):
    """The facts needed to decode the values of a mapping or a queue."""

    codec: str
    positions: Positions = ()

    def conflict(self, other: Description) -> str:
        """Return why `other` would misread these values, or an empty string. Fields may be added at the end."""
        if self.codec and other.codec and self.codec != other.codec:
            return f"was written with the codec {self.codec[:40]!r}, not {other.codec!r}"
        others = dict(other.positions)
        for place, names in self.positions:
            if any(ours != theirs for ours, theirs in zip(names, others.get(place, ()), strict=False)):
                return f"stores the fields {names} by position at {place!r}, not {others[place]}"
        return ""


class CodecRecord(NamedTuple):
    """The place of one description. `kind` is "mapping" or "queue", and `items` begins the items' range keys."""

    kind: str
    name: str
    items: bytes

    @property
    def keys(self) -> tuple[bytes, bytes]:
        """The keys in the coordination space. They continue with the escaped name, which a role's prefix covers."""
        key = CODEC_RECORDS[1:] + pack(self.name)[1:] + self.kind.encode()
        return key, key + _FACTS

    def parse(self, rows: Mapping[bytes, bytes | None]) -> Description:
        """Return the description that some rows hold."""
        codec, facts = map(rows.get, self.keys)
        positions = json.loads(facts)["positions"] if facts else {}
        return Description(
            (codec or b"").decode("latin-1"), tuple([(place, tuple(names)) for place, names in positions.items()])
        )

    def read(self, snapshot: KvTransaction) -> Coro[Description | None]:
        """Return the description, or None if there is neither a codec nor an item. The read set stays as it is."""
        values = yield from snapshot.in_keyspace(COORDINATION_SPACE).peek_many(self.keys)
        found = self.parse(dict(zip(self.keys, values, strict=True)))
        if found.codec:
            return found
        prefix = self.items[1:]
        last_key = yield from snapshot.in_keyspace(self.items[:1]).peek_last_key(prefix, after_prefix(prefix))
        return None if last_key is None else found

    def extend(
        self,
        wanted: Description,
        transaction: KvTransaction,
        snapshot: KvTransaction | None = None,
        default_codec: str = UNKNOWN_CODEC,
    ) -> Coro[Description]:
        """Record what `wanted` adds to the description unless they conflict, and return the result.

        A transaction that has already written the items passes a `snapshot` without them. `default_codec` is recorded
        if there is neither a codec nor an item, and `wanted` names no codec.
        """
        found = yield from self.read(snapshot or transaction)
        if found is not None and found.conflict(wanted):
            return found
        wanted = wanted._replace(codec=wanted.codec or default_codec)
        known, rows = dict(found.positions if found else ()), dict[bytes, bytes | None]()
        added = {place: names for place, names in wanted.positions if len(names) > len(known.get(place, ()))}
        is_new = bool(added) or (found is None and wanted.codec == RAW_CODEC)
        may_be_new = is_new and (yield from has_cluster_version(transaction.database, OBJECTS_VERSION))
        if found is None and wanted.codec and (may_be_new or wanted.codec != RAW_CODEC):
            rows[self.keys[0]] = wanted.codec.encode()
        if added and may_be_new:
            rows[self.keys[1]] = json.dumps({"positions": known | added}).encode()
        if rows:
            records = transaction.in_keyspace(COORDINATION_SPACE)
            yield from records.get_many(self.keys)  # Two writers of the description must conflict.
            records.write_many(rows)
        return Description((found or wanted).codec, tuple((known | added).items()))

    def replace(self, codec: str | None, transaction: KvTransaction) -> Coro[None]:
        """Replace the description by one that has only a codec, or delete it."""
        rows = {self.keys[0]: None if codec is None else codec.encode(), self.keys[1]: None}
        transaction.in_keyspace(COORDINATION_SPACE).write_many(rows)
        yield from ()


def mapping_record(name: str) -> CodecRecord:
    """Return the place of a mapping's description."""
    return CodecRecord("mapping", name, USER_SPACE + MARKER + pack(name))


def record_of_row(key: bytes) -> CodecRecord | None:
    """Return the record of the mapping that has this user key, if any."""
    with suppress(DecodeError):
        if key.startswith(MARKER) and isinstance(name := unpack(key[len(MARKER) : key.find(0) + 1]), str):
            return mapping_record(name)
    return None
