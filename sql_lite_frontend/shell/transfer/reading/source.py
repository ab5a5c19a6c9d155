"""The file of an import, with its compression, encoding and format.

A file may be compressed with gzip, bzip2, xz or zip, and there is a limit on how far it may expand.
"""

import bz2
import codecs
import gzip
import io
import lzma
import re
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Any

from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.lines import LineReader

# The content decides between CSV and JSON for the extensions without a format.
FORMATS_BY_SUFFIX = {
    ".csv": "csv",
    ".tsv": "tsv",
    ".tab": "tsv",
    ".psv": "csv",
    ".txt": "",
    ".dat": "",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".json": "json",
}
HEAD_BYTES = 4096
JSON_START = re.compile(r'\ufeff?\s*(?:\[\s*)?\{\s*"')
BINARY_SIGNATURES = (b"\xd0\xcf\x11\xe0", b"SQLite format 3\0", b"%PDF-", b"\x89PNG", b"PAR1\x15")
ENCODING_HINT = (
    "save the file as UTF-8, or name its encoding, as in ENCODING 'windows-1252', ENCODING 'windows-1250' or "
    "ENCODING 'utf-16'"
)

# A file may expand to this many times its size, or to EXPANDED_BYTES_MIN if that is more. Tables shrink 3 to 30 times.
EXPANSION_MAX = 200
EXPANDED_BYTES_MIN = 16 << 20
COMPRESSED_SUFFIXES = (".gz", ".bz2", ".xz", ".zip")
COMPRESSION_SIGNATURE = re.compile(
    rb"(?P<gzip>\x1f\x8b)|(?P<bzip2>BZh[1-9]1AY&SY)|(?P<xz>\xfd7zXZ\0)|(?P<zip>PK\x03\x04)|(?P<zstd>\x28\xb5\x2f\xfd)"
)
# `zipfile` raises RuntimeError for an encrypted member.
DAMAGE_ERRORS = (EOFError, OSError, RuntimeError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)


@dataclass(frozen=True, slots=True)
class Source:
    """A text file that can be read repeatedly. `on_read` is called with the position during long reads."""

    path: Path
    compression: str
    encoding: str
    has_byte_order_mark: bool
    format: str
    on_read: Callable[[int], None]

    @contextmanager
    def open(self) -> Iterator[LineReader]:
        """Open the file after its byte order mark. Reading raises `ShellError` at bytes that the encoding lacks."""
        try:
            with (
                _open_bytes(self.path, self.compression) as (stream, file),
                io.TextIOWrapper(stream, self.encoding, newline="") as text,
            ):
                if self.has_byte_order_mark:
                    text.read(1)
                yield LineReader(text, file.tell)
        except UnicodeDecodeError as error:
            near = repr(error.object[max(error.start - 20, 0) : error.end + 20])[1:]
            message = f"{self.path} is not valid {self.encoding.upper()}: {error.reason} in {near}"
            raise ShellError(message, ENCODING_HINT) from None

    def describe(self) -> list[str]:
        """Return the compression and the encoding, in words."""
        encoding = re.sub("^CP(?=125)", "Windows-", self.encoding.upper())
        return [encoding] if self.compression == "none" else [self.compression, encoding]


def open_source(path: Path, options: Options, on_read: Callable[[int], None]) -> Source:
    """Find the compression and the format of a file. Raises `ShellError` or `OSError`."""
    compressed = path.suffix.lower() in COMPRESSED_SUFFIXES
    suffix = (path.with_suffix("") if compressed else path).suffix.lower()
    if suffix not in FORMATS_BY_SUFFIX and not (compressed or options.format or options.delimiter):
        raise ShellError(
            f"{path} has an unsupported extension; use one of {', '.join(FORMATS_BY_SUFFIX)}",
            "if it is a text file, add FORMAT csv or FORMAT json",
        )
    path.stat()  # Raises OSError if the file is missing.
    if not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    compression = options.compression or _detect_compression(path)
    with _open_bytes(path, compression) as (stream, _):
        head = stream.read(HEAD_BYTES)
    if head.startswith(BINARY_SIGNATURES) or (head[257:263] in (b"ustar\0", b"ustar ") and b"\0" in head[:100]):
        raise ShellError(f"{path} is not a text file", "save or extract the table as CSV or JSON")
    source = Source(path, compression, options.encoding or "utf-8", False, "", on_read)
    if head.startswith(codecs.BOM_UTF8) and source.encoding != "utf-8":
        raise ShellError(f"{path} starts with a UTF-8 byte order mark", "omit ENCODING")
    with source.open() as reader:
        start = reader.file.read(HEAD_BYTES)
    if "\0" in start.partition("\n")[0]:
        raise ShellError(
            f"{path} is not {source.encoding.upper()} text: its first line has zero bytes",
            "if it is UTF-16 without a byte order mark, add ENCODING 'utf-16-le' or ENCODING 'utf-16-be'",
        )
    by_content = "json" if JSON_START.match(start) else "csv"
    file_format = options.format or FORMATS_BY_SUFFIX.get(suffix) or by_content
    return replace(source, has_byte_order_mark=start.startswith("\ufeff"), format=file_format)


def _detect_compression(path: Path) -> str:
    """Return the compression that the file's first bytes show, or `none`."""
    with path.open("rb") as file:
        match = COMPRESSION_SIGNATURE.match(file.read(16))
    if match and match.lastgroup == "zstd":
        raise ShellError(f"{path} is compressed with zstd, which is not supported", "decompress it with zstd -d")
    return str(match.lastgroup) if match else "none"


@contextmanager
def _open_bytes(path: Path, compression: str) -> Iterator[tuple[IO[bytes], IO[bytes]]]:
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
        yield stack.enter_context(io.BufferedReader(_BoundedStream(stream, path), 1 << 16)), file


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


class _BoundedStream(io.RawIOBase):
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
