"""The file of an import, with its compression, encoding and format."""

import io
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.compression import SUFFIXES, detect_compression, open_bytes
from argosy.sql.shell.transfer.reading.encoding import BYTE_ORDER_MARKS, detect_encoding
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
CHUNK_BYTES = 1 << 20
JSON_START = re.compile(r'\ufeff?\s*(?:\[\s*)?\{\s*"')
BINARY_SIGNATURES = (b"\xd0\xcf\x11\xe0", b"SQLite format 3\0", b"%PDF-", b"\x89PNG", b"PAR1\x15")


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
        """Open the file after its byte order mark.

        Invalid UTF-8 is decoded to lone surrogates. No SQL value may contain those, so they reject their row.
        """
        with (
            open_bytes(self.path, self.compression) as (stream, file),
            io.TextIOWrapper(stream, self.encoding, "surrogateescape", newline="") as text,
        ):
            if self.has_byte_order_mark:
                text.read(1)
            yield LineReader(text, file.tell)

    def describe(self) -> list[str]:
        """Return the compression and the encoding, in words."""
        encoding = re.sub("^CP(?=125)", "Windows-", self.encoding.upper())
        return [encoding] if self.compression == "none" else [self.compression, encoding]


def open_source(path: Path, options: Options, on_read: Callable[[int], None]) -> Source:
    """Detect how the file is stored. Raises `ShellError` or `OSError`."""
    compressed = path.suffix.lower() in SUFFIXES
    suffix = (path.with_suffix("") if compressed else path).suffix.lower()
    if suffix not in FORMATS_BY_SUFFIX and not (compressed or options.format or options.delimiter):
        raise ShellError(
            f"{path} has an unsupported extension; use one of {', '.join(FORMATS_BY_SUFFIX)}",
            "if it is a text file, add FORMAT csv or FORMAT json",
        )
    path.stat()  # Raises OSError if the file is missing.
    if not path.is_file():
        raise ShellError(f"{path} is {'a directory' if path.is_dir() else 'not a regular file'}")
    compression = options.compression or detect_compression(path)

    def chunks() -> Iterator[bytes]:
        with open_bytes(path, compression) as (stream, file):
            while chunk := stream.read(CHUNK_BYTES):
                on_read(file.tell())
                yield chunk

    with open_bytes(path, compression) as (stream, _):
        head = stream.read(HEAD_BYTES)
    if head.startswith(BINARY_SIGNATURES) or (head[257:263] in (b"ustar\0", b"ustar ") and b"\0" in head[:100]):
        raise ShellError(f"{path} is not a text file", "save or extract the table as CSV or JSON")
    encoding = detect_encoding(path, head, chunks, options.encoding)
    by_content = "json" if JSON_START.match(head.decode(encoding, "replace")) else "csv"
    file_format = options.format or FORMATS_BY_SUFFIX.get(suffix) or by_content
    return Source(path, compression, encoding, head.startswith(tuple(BYTE_ORDER_MARKS)), file_format, on_read)
