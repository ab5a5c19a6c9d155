"""The file of an import, with its compression, encoding and format."""

import codecs
import io
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.options import Options
from argosy.sql.shell.transfer.reading.compression import SUFFIXES, detect_compression, open_bytes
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
                open_bytes(self.path, self.compression) as (stream, file),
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
    with open_bytes(path, compression) as (stream, _):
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
