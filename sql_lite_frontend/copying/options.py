"""The options of COPY."""

import codecs
import re
from collections.abc import Mapping, Sequence
from typing import Any

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.parser.utility.postgres_ast import ALL_COLUMNS as ALL_COLUMNS
from argosy.sql.parser.utility.postgres_ast import COLUMN_OPTIONS as COLUMN_OPTIONS
from argosy.sql.parser.utility.postgres_ast import TEXT_OPTIONS as TEXT_OPTIONS

END_OF_DATA = "\\."
BACKSLASH_ESCAPE = re.compile(rb"\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|(.))", re.DOTALL)
ESCAPED_LETTERS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
HEADER_VALUES = {"true": "on", "on": "on", "1": "on", "false": "", "off": "", "0": "", "match": "match"}


class CopyOptions(Record):
    """The format of a file. `header` is empty, `on` or `match`."""

    is_csv: bool
    delimiter: str
    null: str
    header: str
    encoding: str
    quote: str
    escape: str
    force_quote: tuple[str, ...]
    force_not_null: tuple[str, ...]
    force_null: tuple[str, ...]


def decode_backslashes(text: str) -> str:
    """Decode PostgreSQL's backslash escapes. Raises `ValueError` if the escaped bytes are not UTF-8."""

    def decode(match: re.Match[bytes]) -> bytes:
        if match[3] is not None:
            return ESCAPED_LETTERS.get(match[3], match[3])
        return bytes([int(match[1], 8) if match[1] else int(match[2], 16)])

    return BACKSLASH_ESCAPE.sub(decode, text.encode()).decode()


def _invalid(message: str, hint: str = "") -> SqlError:
    return SqlError("22023", message, hint=hint)


def build_options(given: Mapping[str, Any], is_from: bool) -> CopyOptions:
    """Check the options, which are given by lower-case name, and add the defaults. Raises 22023."""
    file_format = given.get("format", "text").lower()
    if file_format not in ("text", "csv"):
        raise _invalid(f"the COPY format {file_format[:40]} is not supported", "use text or csv")
    is_csv = file_format == "csv"
    for name in given:
        if not is_csv and name in ("quote", "escape", *COLUMN_OPTIONS):
            raise _invalid(f"{name.upper()} applies only to CSV", "add FORMAT csv")
        if name in COLUMN_OPTIONS and is_from == (name == "force_quote"):
            raise _invalid(f"{name.upper()} does not apply to COPY {'FROM' if is_from else 'TO'}")
    header = HEADER_VALUES.get(given.get("header", "off").lower())
    if header is None or (header == "match" and not is_from):
        raise _invalid(f"invalid value {given['header'][:40]} for HEADER", "use true or false, or match with FROM")
    quote = given.get("quote", '"')
    options = CopyOptions(
        is_csv,
        given.get("delimiter", "," if is_csv else "\t"),
        given.get("null", "" if is_csv else "\\N"),
        header,
        codec_name(given.get("encoding", "utf-8")),
        quote,
        given.get("escape", quote),
        *(given.get(name, ()) for name in COLUMN_OPTIONS),
    )
    _check_characters(options)
    return options


def _check_characters(options: CopyOptions) -> None:
    """Raise 22023 for special characters with which a file could be read in two ways."""
    for name, char in (("DELIMITER", options.delimiter), ("QUOTE", options.quote), ("ESCAPE", options.escape)):
        if len(char) != 1 or char in "\r\n":
            raise _invalid(f"{name} must be one character, and not a line break", "write a tab as E'\\t'")
    if options.delimiter == options.quote if options.is_csv else re.match(r"[\\.a-z0-9]", options.delimiter):
        raise _invalid(f"DELIMITER cannot be {options.delimiter}, which has another meaning in this format")
    if not set(options.null).isdisjoint("\r\n" + options.delimiter + options.quote * options.is_csv):
        raise _invalid("the text for NULL cannot contain the delimiter, the quote or a line break")


def codec_name(name: str) -> str:
    """Return Python's name for an encoding, which may have PostgreSQL's spelling, such as WIN1252."""
    try:
        codec = codecs.lookup(re.sub(r"(?i)^win(?=[0-9])", "cp", name)).name
        if "\\é\n".encode(codec, "ignore").decode(codec) in ("\\é\n", "\\\n") and not re.search("escape|puny", codec):
            return codec
    except LookupError, ValueError:
        pass
    raise _invalid(f"unknown encoding {name[:40]}", "use a name such as UTF8, LATIN1 or WIN1252")


def selected_columns(names: Sequence[str], option: tuple[str, ...]) -> list[bool]:
    """Return for each column whether a FORCE option names it. Raises 22023 if it names another column."""
    if option != ALL_COLUMNS and (unknown := [each for each in option if each not in names]):
        raise _invalid(f"a FORCE option names {unknown[0]}, which is not one of the copied columns")
    return [option == ALL_COLUMNS or each in option for each in names]
