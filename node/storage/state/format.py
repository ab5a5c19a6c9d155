"""The format of the state store on disk: three LMDB trees, and the bytes of a row with its checksum."""

from collections.abc import Iterable, Iterator, Sequence
from operator import add
from struct import Struct
from typing import Any
from zlib import crc32

import lmdb

from argosy.node.base.errors import CorruptionError, DiskError, UpgradeNeeded
from argosy.node.base.pinned_path import DataPath, as_path
from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, describe_error, map_size, open_environment
from argosy.node.storage.disk.shortage import raise_if_shortage
from argosy.node.storage.state.compressed_rows import COMPRESSED_MARK, COMPRESSED_RESIDUE, decompress_row

STATE_FORMAT = b"argosy state 4"
FORMAT_WITHOUT_DIGESTS = b"argosy state 3"  # Used by data directory format 5.
ROWS_TREE, METADATA_TREE, DIGESTS_TREE = b"rows", b"marks", b"digests"
TREES = (ROWS_TREE, METADATA_TREE, DIGESTS_TREE)
FORMAT_KEY = b"f"
LONG_KEYS_KEY = b"l"  # Present while a tree may have long keys (node/storage/state/long_keys.py).
SAVINGS_KEY = b"z"  # The `headed_savings` of all rows, which LMDB's count of overflow pages misses.
CHECKSUM_BYTES = 4  # A stored row is the length of its key suffix (one byte), the value, and this checksum.
CRC_RESIDUE = 0x2144DF1C  # The CRC-32 of any bytes followed by their own little-endian checksum.
INTACT_RESIDUES = (CRC_RESIDUE, COMPRESSED_RESIDUE)
_CRC_RESTART = b"\x81\xd5\x9d\x4c"  # These bytes take a CRC-32 from CRC_RESIDUE back to its initial value.
JOINED_BYTES_MAX = 1 << 20  # `check_rows` copies no more than this.
LMDB_READ_ERRORS = (lmdb.Error, IndexError)  # The errors that reading a corrupt page can raise.

_LENGTHS = [bytes((length,)) for length in range(COMPRESSED_MARK[0])]
_CHECKSUM = Struct("<I")


def encode_row(key: bytes, suffix_length: int, value: bytes) -> bytes:
    """Return the stored form of a value. The checksum also covers the key."""
    row = _LENGTHS[suffix_length] + value
    return row + crc32(row, crc32(key)).to_bytes(CHECKSUM_BYTES, "little")


def encode_rows(keys: Sequence[bytes], suffix_lengths: bytes, values: Sequence[bytes]) -> Iterator[bytes]:
    """Return the results of `encode_row` for columns of rows, without running any Python code per row."""
    rows = list(map(add, map(_LENGTHS.__getitem__, suffix_lengths), values))
    return map(add, rows, map(_CHECKSUM.pack, map(crc32, rows, map(crc32, keys))))


def corruption_error(path: str | DataPath, problem: object) -> CorruptionError:
    """Return the error for damage in the state store at `path`. A `problem` that is only a shortage is raised."""
    if isinstance(problem, BaseException):
        raise_if_shortage(problem)
    advice = f"`argosy check --data {as_path(path).parent}` shows which ranges are affected"
    return CorruptionError(f"{path} is corrupt: {problem}; {advice}", str(problem))


def checksum_error(path: str | DataPath, key: bytes) -> CorruptionError:
    """Return the error for a row that has changed since it was written."""
    return corruption_error(path, f"the row {key!r} has a wrong checksum")


def expand_row(key: bytes, stored: bytes, path: str | DataPath) -> bytes:
    """Decompress a row that is not an intact plain one. Raises `CorruptionError` if it is damaged."""
    plain = decompress_row(key, stored)
    if plain is None:
        raise checksum_error(path, key)
    return plain


def plain_row(key: bytes, stored: bytes, path: str | DataPath) -> bytes:
    """Return the uncompressed form of any stored row. Only a compressed one is checked."""
    return stored if stored < COMPRESSED_MARK else expand_row(key, stored, path)


def decode_row(key: bytes, stored: bytes, path: str | DataPath) -> bytes:
    """Return the value of a stored row. Raises `CorruptionError` if any of its bytes has changed."""
    if crc32(stored, crc32(key)) != CRC_RESIDUE:
        stored = expand_row(key, stored, path)
    return stored[1:-CHECKSUM_BYTES]


def check_rows(keys: Sequence[bytes], rows: Sequence[bytes], size: int, path: str | DataPath) -> None:
    """Raise `CorruptionError` if any byte of the stored rows, which have `size` bytes in all, has changed.

    One CRC runs over all rows, and starts afresh after each intact one. It is linear, so the error of a damaged row
    never cancels out among intact ones. That needs a copy of the rows, so large ones are checked one by one.
    """
    parts = [_CRC_RESTART] * (3 * len(keys))
    parts[::3], parts[1::3] = keys, rows
    if size > JOINED_BYTES_MAX or crc32(b"".join(parts)):
        for key, stored in zip(keys, rows, strict=True):
            if crc32(stored, crc32(key)) not in INTACT_RESIDUES:
                raise checksum_error(path, key)


def applied_index_key(group_id: int) -> bytes:
    """Return the key of a group's applied index in the metadata tree."""
    return b"i" + group_id.to_bytes(8, "big")


def replica_state_key(group_id: int) -> bytes:
    """Return the key of a group's replica state in the metadata tree."""
    return b"m" + group_id.to_bytes(8, "big")


def decode_replica_states(records: Iterable[tuple[bytes, bytes]], path: str | DataPath) -> dict[int, tuple[int, bytes]]:
    """Map each group in the records of the metadata tree to its applied index and replica state."""
    values = {key: decode_row(key, stored, path) for key, stored in records if key[:1] in (b"i", b"m")}
    return {
        int.from_bytes(key[1:], "big"): (int.from_bytes(index, "big"), values.get(b"m" + key[1:], b""))
        for key, index in values.items()
        if key[:1] == b"i"
    }


class StateTrees:
    """The open LMDB trees of a state store.

    - `rows` maps a key prefix and suffix to the result of `encode_row`, or to its compressed form.
    - `digests` is described in node/storage/state/digests.py.
    - `metadata`, named `marks` on disk, maps b"f" to the format, b"s" to the last committed frame sequence, b"i" +
      group to the applied index, and b"m" + group to the replica state. The last three are stored by `encode_row`, with
      an empty suffix.
    """

    def __init__(self, path: str | DataPath, readonly: bool, map_bytes: int = 0, lock: bool = True) -> None:
        self.path = path
        map_bytes = map_bytes or map_size(path, STATE_MAP_DIVISOR)
        try:
            self.environment = open_environment(path, map_bytes, max_dbs=len(TREES), readonly=readonly, lock=lock)
        except lmdb.Error as error:
            raise DiskError(f"the state store {path} cannot be opened: {describe_error(error)}") from error
        self.environment.reader_check()
        try:
            self._open_trees(readonly)
        except BaseException as error:
            self.environment.close()
            if isinstance(error, lmdb.Error):
                raise DiskError(f"the state store {path} cannot be read: {error}") from error
            raise

    def _open_trees(self, readonly: bool) -> None:
        self.rows = self.environment.open_db(ROWS_TREE, create=not readonly)
        self.metadata = self.environment.open_db(METADATA_TREE, create=not readonly)
        with self.environment.begin() as transaction:
            stored_format = transaction.get(FORMAT_KEY, db=self.metadata)
            if stored_format is None and transaction.stat(db=self.rows)["entries"]:
                stored_format = b"(no format marker)"
            self.is_new = stored_format is None
            if stored_format == FORMAT_WITHOUT_DIGESTS:
                raise UpgradeNeeded(f"the state store {self.path} has an older format")
            if stored_format not in (None, STATE_FORMAT):
                raise unknown_format_error(self.path, stored_format)
            self.sequence = int.from_bytes(self.metadata_value(transaction, b"s"), "big")
        self.digests = self.environment.open_db(DIGESTS_TREE, create=self.is_new and not readonly)

    def metadata_value(self, transaction: Any, key: bytes) -> bytes:
        """Return a value of the metadata tree, or empty bytes if there is none. Raises `CorruptionError`."""
        stored = transaction.get(key, db=self.metadata)
        return b"" if stored is None else decode_row(key, stored, self.path)

    def read_replica_states(self) -> dict[int, tuple[int, bytes]]:
        """Map each group to its applied index and replica state."""
        with self.environment.begin(db=self.metadata) as transaction:
            return decode_replica_states(transaction.cursor(), self.path)


def unknown_format_error(path: str | DataPath, stored_format: bytes | None) -> DiskError:
    """Return the error for a state store that another version wrote."""
    return DiskError(
        f"the state store {path} has the format {stored_format!r}, but this version of Argosy supports {STATE_FORMAT!r}"
    )
