"""Decompression of gzip, bzip2, xz and zip files, with a limit on how far a file may expand."""

import bz2
import gzip
import io
import lzma
import re
import zipfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO, Any

from argosy.sql.shell.console.errors import ShellError

# A file may expand to this many times its size, or to EXPANDED_BYTES_MIN if that is more. Tables shrink 3 to 30 times.
EXPANSION_MAX = 200
EXPANDED_BYTES_MIN = 16 << 20
SUFFIXES = (".gz", ".bz2", ".xz", ".zip")
SIGNATURE = re.compile(
    rb"(?P<gzip>\x1f\x8b)|(?P<bzip2>BZh[1-9]1AY&SY)|(?P<xz>\xfd7zXZ\0)|(?P<zip>PK\x03\x04)|(?P<zstd>\x28\xb5\x2f\xfd)"
)
# `zipfile` raises RuntimeError for an encrypted member.
DAMAGE_ERRORS = (EOFError, OSError, RuntimeError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)


def detect_compression(path: Path) -> str:
    """Return the compression that the file's first bytes show, or `none`."""
    with path.open("rb") as file:
        match = SIGNATURE.match(file.read(16))
    if match and match.lastgroup == "zstd":
        raise ShellError(f"{path} is compressed with zstd, which is not supported", "decompress it with zstd -d")
    return str(match.lastgroup) if match else "none"


@contextmanager
def open_bytes(path: Path, compression: str) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
    """Yield the decompressed stream, and the file itself, whose position shows the progress."""
    with ExitStack() as stack:
        file = stack.enter_context(path.open("rb"))
        if compression == "none":
            yield file, file
            return
        stream: Any
        with _report_damage(path):
            if compression == "zip":
                archive = stack.enter_context(zipfile.ZipFile(file))
                stream = stack.enter_context(archive.open(_only_member(archive, path)))
            else:
                module: Any = {"gzip": gzip, "bzip2": bz2, "xz": lzma}[compression]
                stream = stack.enter_context(module.open(file))
        yield stack.enter_context(io.BufferedReader(BoundedStream(stream, path), 1 << 16)), file


def _only_member(archive: zipfile.ZipFile, path: Path) -> zipfile.ZipInfo:
    members = [each for each in archive.infolist() if not each.is_dir() and not each.filename.startswith("__MACOSX/")]
    if len(members) != 1:
        hint = "extract the file to import; if this is a workbook, save the sheet as CSV"
        raise ShellError(f"{path} is a zip archive of {len(members)} files", hint)
    # `zipfile` does not bound the output of one read for the other methods.
    if members[0].compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
        raise ShellError(f"{path} uses a zip method other than deflate", "extract the file first")
    return members[0]


@contextmanager
def _report_damage(path: Path) -> Iterator[None]:
    try:
        yield
    except DAMAGE_ERRORS as error:
        raise ShellError(f"cannot decompress {path}: {error}", "check that the file is complete") from None


class BoundedStream(io.RawIOBase):
    """A decompressed stream that raises `ShellError` if it is damaged or grows beyond the limit."""

    def __init__(self, stream: IO[bytes], path: Path) -> None:
        self._stream = stream
        self._path = path
        self._limit = max(EXPANSION_MAX * path.stat().st_size, EXPANDED_BYTES_MIN)
        self._size = 0

    def readable(self) -> bool:
        """Return True."""
        return True

    def readinto(self, buffer: Any) -> int:
        """Fill `buffer`, and return the number of bytes read."""
        with _report_damage(self._path):
            data = self._stream.read(len(buffer))
        self._size += len(data)
        if self._size > self._limit:
            raise ShellError(
                f"{self._path} expands to more than {EXPANSION_MAX} times its size",
                "if you trust the file, decompress it first",
            )
        buffer[: len(data)] = data
        return len(data)
