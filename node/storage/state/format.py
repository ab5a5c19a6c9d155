"""The format of the state store on disk: three LMDB trees, and the bytes of a row with its checksum."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any
from zlib import crc32

import lmdb

from argosy.node.base.errors import CorruptionError, DiskError, UpgradeNeeded
from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, describe_error, map_size, open_environment

STATE_FORMAT = b"argosy state 4"
FORMAT_WITHOUT_DIGESTS = b"argosy state 3"  # in data directory format 5
ROWS_TREE, METADATA_TREE, DIGESTS_TREE = b"rows", b"marks", b"digests"
TREES = (ROWS_TREE, METADATA_TREE, DIGESTS_TREE)
FORMAT_KEY = b"f"
CHECKSUM_BYTES = 4  # at the end of a stored row; the length of its tail is the first byte
CRC_RESIDUE = 0x2144DF1C  # what CRC-32 makes of any bytes with their own checksum after them
LMDB_READ_ERRORS = (lmdb.Error, IndexError)  # what reading a torn page raises

_LENGTHS = [bytes((length,)) for length in range(256)]


def encode_row(key: bytes, suffix_length: int, value: bytes) -> bytes:
    """A row as it is stored under its key; `length` is that of its tail."""
    row = _LENGTHS[suffix_length] + value
    return row + crc32(row, crc32(key)).to_bytes(CHECKSUM_BYTES, "little")


def corruption_error(path: str | Path, problem: object) -> CorruptionError:
    """Return the error for damage in the state store at `path`."""
    advice = f"`argosy check --data {Path(path).parent}` shows which ranges are affected"
    return CorruptionError(f"{path} is corrupt: {problem}; {advice}", str(problem))


def checksum_error(path: str | Path, key: bytes) -> CorruptionError:
    """Return the error for a row that has changed since it was written."""
    return corruption_error(path, f"the row {key!r} has a wrong checksum")


def decode_row(key: bytes, stored: bytes, path: str | Path) -> bytes:
    """Return the value of a stored row. Raises `CorruptionError` if any of its bytes has changed."""
    if crc32(stored, crc32(key)) != CRC_RESIDUE:
        raise checksum_error(path, key)
    return stored[1:-CHECKSUM_BYTES]


def applied_index_key(group_id: int) -> bytes:
    """Return the key of a group's applied index in the `marks` tree."""
    return b"i" + group_id.to_bytes(8, "big")


def replica_state_key(group_id: int) -> bytes:
    """Return the key of a group's replica state in the `marks` tree."""
    return b"m" + group_id.to_bytes(8, "big")


def decode_replica_states(records: Iterable[tuple[bytes, bytes]], path: str | Path) -> dict[int, tuple[int, bytes]]:
    """Map each group in the records of the `marks` tree to its applied index and replica state."""
    values = {key: decode_row(key, stored, path) for key, stored in records if key[:1] in (b"i", b"m")}
    return {
        int.from_bytes(key[1:], "big"): (int.from_bytes(index, "big"), values.get(b"m" + key[1:], b""))
        for key, index in values.items()
        if key[:1] == b"i"
    }


class StateTrees:
    """The open trees of a state store: `rows` (head + tail -> what `pack` makes), `digests` and `marks`.

    node/storage/state/digests.py describes `digests`. In `marks`: b"f" -> format, b"s" -> the last sequence made durable,
    b"i" + group -> applied index, b"m" + group -> mark; all but the format as `pack` makes them, with no tail.

    No read that has ended is kept for the next one: a forked child, which lets the environment go, would free its slot
    in the table of readers, and that is the parent's (traps 26).
    """

    def __init__(self, path: str | Path, readonly: bool, map_bytes: int = 0) -> None:
        self.path = path
        map_bytes = map_bytes or map_size(path, STATE_MAP_DIVISOR)
        try:
            self.environment = open_environment(path, map_bytes, max_dbs=len(TREES), readonly=readonly)
        except lmdb.Error as error:
            raise DiskError(f"the state environment {path} does not open: {describe_error(error)}") from error
        self.environment.reader_check()
        try:
            self._open_trees(readonly)
        except BaseException as error:
            self.environment.close()
            if isinstance(error, lmdb.Error):
                raise DiskError(f"the state environment {path} cannot be read: {error}") from error
            raise

    def _open_trees(self, readonly: bool) -> None:
        self.rows = self.environment.open_db(ROWS_TREE, create=not readonly)
        self.metadata = self.environment.open_db(METADATA_TREE, create=not readonly)
        with self.environment.begin() as transaction:
            stored_format = transaction.get(FORMAT_KEY, db=self.metadata)
            if stored_format is None and transaction.stat(db=self.rows)["entries"]:
                stored_format = b"without a name"
            self.is_new = stored_format is None
            if stored_format == FORMAT_WITHOUT_DIGESTS:
                raise UpgradeNeeded(f"the state environment {self.path} has an older format")
            if stored_format not in (None, STATE_FORMAT):
                raise unknown_format_error(self.path, stored_format)
            self.sequence = int.from_bytes(self.metadata_value(transaction, b"s"), "big")
        self.digests = self.environment.open_db(DIGESTS_TREE, create=self.is_new and not readonly)

    def metadata_value(self, transaction: Any, key: bytes) -> bytes:
        """What `marks` holds under a key; empty if nothing. Raises `DiskError` if it is torn."""
        stored = transaction.get(key, db=self.metadata)
        return b"" if stored is None else decode_row(key, stored, self.path)

    def read_replica_states(self) -> dict[int, tuple[int, bytes]]:
        """Group -> (applied index, mark)."""
        with self.environment.begin(db=self.metadata) as transaction:
            return decode_replica_states(transaction.cursor(), self.path)


def unknown_format_error(path: str | Path, stored_format: bytes | None) -> DiskError:
    """Return the error for a state store that another version wrote."""
    return DiskError(
        f"the state environment {path} has the form {stored_format!r}; this version knows {STATE_FORMAT!r}"
    )
