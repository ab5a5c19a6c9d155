"""Data files, which are series of compressed blocks of versions. Reading one trusts nothing in it."""

from collections.abc import Callable, Iterator, Sequence
from hashlib import sha256
from struct import Struct
from typing import IO, Final

from argosy.backup.encryption import OVERHEAD_BYTES, Cipher
from argosy.backup.manifest import DataFile, damaged
from argosy.node.base.codec import encode, typed_decoder
from argosy.node.base.compression import Compressor, decompress_at_most
from argosy.node.base.errors import Malformed
from argosy.ranges.base.config import VALUE_BYTES_MAX
from argosy.txn.evaluation.export import Version

# The limit of a block, before and after compression. A page has at most 1 MiB and one more value.
BLOCK_BYTES_MAX: Final = VALUE_BYTES_MAX + (4 << 20)
_HEADER: Final = Struct(">I")
_decode_versions: Final = typed_decoder(list[tuple[bytes, int, bytes | None]])


class BlockWriter:
    """The writer of the data file `name`, which `append` adds to. Methods raise `OSError`."""

    def __init__(self, append: Callable[[bytes], object], cipher: Cipher | None = None, name: str = "") -> None:
        self._append, self._cipher, self._name = append, cipher, name
        self._hash = sha256()
        self._size = self._rows = 0

    def write(self, versions: Sequence[Version]) -> None:
        """Append one block, unless there are no versions."""
        if not versions:
            return
        body = encode(versions)
        frame = Compressor(checksum=True).compress(body)
        assert max(len(body), len(frame) + OVERHEAD_BYTES) <= BLOCK_BYTES_MAX, "a block must be readable again"
        if self._cipher is not None:
            frame = self._cipher.seal(frame, _position(self._name, self._size))
        block = _HEADER.pack(len(frame)) + frame
        self._append(block)
        self._hash.update(block)
        self._size += len(block)
        self._rows += len(versions)

    def describe(self) -> DataFile:
        """Return the manifest's entry for what has been written."""
        return DataFile(self._size, self._rows, self._hash.hexdigest())


def _position(name: str, offset: int) -> bytes:
    return f"{name} {offset}".encode()


def read_blocks(
    stream: IO[bytes], expected: DataFile, path: object, cipher: Cipher | None = None, name: str = ""
) -> Iterator[tuple[list[Version], int]]:
    """Yield the versions and the stored size of each block. Raises `BackupError`, at the latest after the last one."""
    digest, remaining, rows = sha256(), expected.size, 0
    while remaining:
        header = stream.read(_HEADER.size)
        length = int.from_bytes(header, "big")
        if not 0 < length <= min(BLOCK_BYTES_MAX, remaining - _HEADER.size):
            raise damaged(path, f"the block at offset {expected.size - remaining} has an invalid length")
        frame = stream.read(length)
        try:
            plain = frame if cipher is None else cipher.unseal(frame, _position(name, expected.size - remaining))
            versions: list[Version] = _decode_versions(decompress_at_most(plain, BLOCK_BYTES_MAX))
        except Malformed as error:
            raise damaged(path, f"the block at offset {expected.size - remaining} is invalid ({error})") from error
        digest.update(header)
        digest.update(frame)
        remaining -= _HEADER.size + length
        rows += len(versions)
        yield versions, _HEADER.size + length
    if (digest.hexdigest(), rows) != (expected.sha256, expected.rows):
        raise damaged(path, "it does not match the checksum in the manifest")
