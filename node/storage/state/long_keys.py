"""Keys of any length in an LMDB tree, whose own keys have at most 511 bytes.

The tree holds a trie. A shorter key is an ordinary entry of its root. A longer one is cut into chunks:

    root    first 511 bytes of the key             -> marker
    node    node id | next 475 bytes of the key    -> marker
    node    node id | the rest, possibly nothing   -> row

An entry of exactly 511 bytes is a *marker*, which stands for the node of the keys that continue it. The node's id is a
hash of the marker, so a key's entry is found without a search through its neighbours, however many share its prefix.
A node exists only while it has an entry. All node ids start with NODES_START, below which every key must sort.

A row's checksum covers its whole key, and so reveals a damaged chunk. An entry with a damaged node id would silently
leave its node instead. Ids therefore end with a checksum, which a cursor checks in the entries next to a node.
"""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from hashlib import sha256
from typing import Any, Final, cast
from zlib import crc32

from argosy.node.base.errors import CorruptionError
from argosy.node.base.pinned_path import DataPath
from argosy.node.storage.disk.lmdb_btree import TreeReader
from argosy.node.storage.disk.lmdb_pages import KEY_BYTES_MAX, Tree
from argosy.node.storage.state.format import CHECKSUM_BYTES, CRC_RESIDUE, INTACT_RESIDUES, corruption_error

MARKER_BYTES: Final = KEY_BYTES_MAX
NODES_START: Final = b"\xff" * 8
_FAMILY_BYTES: Final = len(NODES_START) + 6  # All nodes below one root marker share these, and so share pages.
_ID_BYTES: Final = 36


@lru_cache(256)  # Neighbouring keys share most of their markers.
def _node_id(marker: bytes) -> bytes:
    digest = NODES_START + sha256(marker).digest()
    family = marker if marker.startswith(NODES_START) else digest
    body = family[:_FAMILY_BYTES] + digest[_FAMILY_BYTES : _ID_BYTES - CHECKSUM_BYTES]
    return body + crc32(body).to_bytes(CHECKSUM_BYTES, "little")


def _node_end(node: bytes) -> bytes:
    return (int.from_bytes(node) + 1).to_bytes(_ID_BYTES)


def _marker_value(marker: bytes) -> bytes:
    """Return a checksum of the marker that is not a valid row."""
    return crc32(marker).to_bytes(CHECKSUM_BYTES, "big")


def entry_keys(key: bytes) -> list[bytes]:
    """Return the markers that lead to a key, followed by the key of its own entry."""
    entries, offset = [key[:MARKER_BYTES]], MARKER_BYTES
    while len(entries[-1]) == MARKER_BYTES:
        entries.append(_node_id(entries[-1]) + key[offset : offset + MARKER_BYTES - _ID_BYTES])
        offset += MARKER_BYTES - _ID_BYTES
    return entries


class LongKeyCursor:
    """The methods of an LMDB cursor, for whole keys. It wraps such a cursor, or a `TreeCursor` if it only reads.

    The wrapped cursor is on an entry of the node `_node`, which is empty for the root. The keys of that node start with
    `_head`. `_parents` holds the marker, node and head of each level above. A write leaves the position undefined.
    Methods raise `CorruptionError`.
    """

    __slots__ = ("_cursor", "_head", "_node", "_parents", "_path")

    def __init__(self, cursor: Any, path: str | DataPath) -> None:
        self._cursor, self._path = cursor, path
        self._node = self._head = b""
        self._parents: list[tuple[bytes, bytes, bytes]] = []

    # -- reading -------------------------------------------------------------------------------------------------

    def key(self) -> bytes:
        """Return the key under the cursor."""
        entry: bytes = self._cursor.key()
        return self._head + entry[_ID_BYTES:] if self._node else entry

    def value(self) -> bytes:
        """Return the value under the cursor."""
        return cast(bytes, self._cursor.value())

    def set_range(self, key: bytes) -> bool:
        """Move to the first key at or after `key`. Like every move, this returns False if there is none."""
        self._node, self._head, self._parents = b"", b"", []
        entry = key[:MARKER_BYTES]
        found = key < NODES_START and self._cursor.set_range(entry)
        while found and len(entry) == MARKER_BYTES and self._cursor.key() == entry:
            self._descend(entry)
            entry = self._node + key[len(self._head) : len(self._head) + MARKER_BYTES - _ID_BYTES]
            found = self._seek(entry)
        return self._settle(found, True)

    def set_key(self, key: bytes) -> bool:
        """Move to exactly `key`."""
        return self.set_range(key) and self.key() == key

    def first(self) -> bool:
        """Move to the first key."""
        return self.set_range(b"")

    def last(self) -> bool:
        """Move to the last key."""
        self._node, self._head, self._parents = b"", b"", []
        return self._settle(self._cursor.prev() if self._cursor.set_range(NODES_START) else self._cursor.last(), False)

    def next(self) -> bool:
        """Move to the next key."""
        return self._settle(self._cursor.next(), True)

    def prev(self) -> bool:
        """Move to the previous key."""
        return self._settle(self._cursor.prev(), False)

    def iternext(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values from the cursor on. Nothing else may move it meanwhile."""
        found = True
        while found:
            if self._node:
                yield self.key(), self.value()
                found = self.next()
                continue
            for item in self._cursor.iternext():
                if len(item[0]) == MARKER_BYTES or item[0] >= NODES_START:
                    break
                yield item
            else:
                return
            found = self._settle(True, True)

    def iterprev(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values from the cursor back. If it is moved meanwhile, they continue from there."""
        found = True
        while found:
            yield self.key(), self.value()
            found = self.prev()

    def _settle(self, found: bool, forward: bool) -> bool:
        """Continue a move of the wrapped cursor until it is on a row, into nodes and out of them."""
        cursor = self._cursor
        while True:
            entry: bytes = cursor.key() if found else b""
            if found and (entry.startswith(self._node) if self._node else entry < NODES_START):
                if len(entry) != MARKER_BYTES:
                    return True
                found = self._enter(entry, forward)
                continue
            if found:
                self._check_outsider(entry)
            if not self._node:
                return False
            marker, self._node, self._head = self._parents.pop()
            if not (cursor.set_range(marker) and cursor.key() == marker):
                raise self._error(marker, "is missing")
            found = cursor.next() if forward else cursor.prev()
            if found and (cursor.key() <= marker if forward else cursor.key() >= marker):
                raise self._error(marker, "is out of order")

    def _descend(self, marker: bytes) -> None:
        if self._cursor.value() != _marker_value(marker):
            raise self._error(marker, "has a wrong checksum")
        self._parents.append((marker, self._node, self._head))
        self._node, self._head = _node_id(marker), self._head + marker[len(self._node) :]

    def _enter(self, marker: bytes, forward: bool) -> bool:
        """Move to the first or the last entry in the node of a marker."""
        cursor = self._cursor
        self._descend(marker)
        found = self._seek(self._node if forward else _node_end(self._node))
        if not forward:
            if found:
                self._check_outsider(cursor.key())
            found = cursor.prev() if found else cursor.last()
        if not (found and cursor.key().startswith(self._node)):
            raise self._error(marker, "leads to no row")
        return True

    def _seek(self, target: bytes) -> bool:
        """Move to the first entry at or after a position in the present node, and check the entry before it."""
        cursor = self._cursor
        found: bool = cursor.set_range(target)
        if found and cursor.key() == target:
            return True
        if (found and cursor.key() < target) or not (cursor.prev() if found else cursor.last()):
            raise self._error(target, "is out of order")
        before = cursor.key()
        if before >= target:
            raise self._error(before, "is out of order")
        if not before.startswith(self._node):
            self._check_outsider(before)
        return found and cursor.next()

    def _check_outsider(self, entry: bytes) -> None:
        """Check that the entry under the cursor, which lies next to the present node, really belongs to another."""
        if entry.startswith(NODES_START):
            is_intact = crc32(entry[:_ID_BYTES]) == CRC_RESIDUE
        else:
            value = self._cursor.value()
            is_intact = value == _marker_value(entry) or crc32(value, crc32(entry)) in INTACT_RESIDUES
        if not is_intact:
            raise self._error(entry, "has a wrong checksum")

    def _error(self, entry: bytes, problem: str) -> CorruptionError:
        return corruption_error(self._path, f"the part of a long key that starts with {entry[:64]!r} {problem}")

    # -- writing -------------------------------------------------------------------------------------------------

    def replace(self, key: bytes, value: bytes) -> bytes | None:
        """Store a value, and return the one that the key had before, or None."""
        *markers, entry = entry_keys(key)
        old: bytes | None = self._cursor.replace(entry, value)
        for marker in reversed(markers) if old is None else ():
            if not self._cursor.put(marker, _marker_value(marker), overwrite=False):
                break
        return old

    put = replace

    def putmulti(self, items: Iterable[tuple[bytes, bytes]]) -> None:
        """Store several values."""
        for key, value in items:
            self.replace(key, value)

    def pop(self, key: bytes) -> bytes | None:
        """Delete a key, and return the value that it had, or None."""
        *markers, entry = entry_keys(key)
        cursor = self._cursor
        old: bytes | None = cursor.pop(entry)
        for marker in reversed(markers) if old is not None else ():
            node = entry[:_ID_BYTES]
            if cursor.set_range(node) and cursor.key().startswith(node):
                break
            cursor.pop(marker)
            entry = marker
        return old


class LongKeySalvage:
    """Reads what can be reached of a damaged tree. `markers` counts the markers that it has passed."""

    def __init__(self, reader: TreeReader, tree: Tree) -> None:
        self._reader, self._tree = reader, tree
        self.markers = 0

    def rows(self, node: bytes = b"", head: bytes = b"") -> Iterator[tuple[bytes, bytes] | None]:
        """Yield the whole keys and the values of a node, unchecked, and None wherever rows may be missing."""
        is_empty = True
        for item in self._reader.salvage_rows(self._tree, node, _node_end(node) if node else NODES_START):
            is_empty = False
            if item is None:
                yield None
            elif len(item[0]) == MARKER_BYTES:
                self.markers += 1
                yield from self.rows(_node_id(item[0]), head + item[0][len(node) :])
            else:
                yield head + item[0][len(node) :], item[1]
        if is_empty and node:
            yield None
