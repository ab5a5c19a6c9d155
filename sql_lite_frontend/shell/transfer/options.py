"""The arguments of `.import`. Except for ENCODING, an option that is not given is detected from the file."""

import codecs
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from argosy.sql.base.datatypes.registry import CASTS
from argosy.sql.base.types import Type
from argosy.sql.shell.console.arguments import parse_name, parse_names, parse_table_name, split_word
from argosy.sql.shell.console.errors import ShellError

SYNTAX = (
    "FORMAT csv|tsv|json|jsonl, COMPRESSION gzip|bzip2|xz|zip|none, ENCODING 'NAME', DELIMITER 'C', QUOTE 'C'|NONE, "
    "ESCAPE 'C'|NONE, [NO] TRIM, SKIP N, COMMENT 'TEXT'|NONE, [NO] HEADER, REPEATED HEADERS KEEP|SKIP, "
    "EMPTY ROWS KEEP|SKIP, RECORDS 'KEY'|NONE, [NO] NESTED, COLUMNS (COLUMN, …), TYPES (COLUMN TYPE, …), "
    "NULL 'TEXT', DECIMAL '.'|',', DATES DMY|MDY|YMD, EPOCH SECONDS|MILLISECONDS|MICROSECONDS|DAYS|EXCEL, "
    "PRIMARY KEY (COLUMN, …), KEY OFFSET N, FROM LINE N, TO LINE N"
)
TABLE = re.compile(r'"(?:[^"]|"")+"|\S+')
VALUE = r"""\s*('(?:[^']|'')*'|\((?:"[^"]*"|[^)"])*\)|(?<=\s)[^\s'(]+)"""
LIST_ITEM = re.compile(r'(?:"[^"]*"|[^,"])+')
NO_LAST_LINE = sys.maxsize


@dataclass(slots=True)
class Options:
    """The options of one import. None means that the option was not given, and empty text stands for NONE."""

    format: str | None = None
    compression: str | None = None
    encoding: str | None = None
    delimiter: str | None = None
    quote: str | None = None
    escape: str | None = None
    trim: bool | None = None
    skip: int | None = None
    comment: str | None = None
    header: bool | None = None
    repeated_headers: str | None = None
    empty_rows: str | None = None
    records: str | None = None
    nested: bool | None = None
    columns: list[str] | None = None
    types: dict[str, Type] = field(default_factory=dict)
    null: str = ""
    decimal: str | None = None
    dates: str | None = None
    epoch: str | None = None
    primary_key: list[str] | None = None
    key_offset: int | None = None
    from_line: int = 0
    to_line: int = NO_LAST_LINE
    given: list[str] = field(default_factory=list)  # The keywords of the options that were given.


def parse_arguments(argument: str) -> tuple[Path, str, Options]:
    """Return the file, the table name and the options. Raises `ShellError` if they are invalid."""
    file, rest = split_word(argument)
    table = TABLE.match(rest)
    if table is None:
        raise _usage_error("")
    options, rest = Options(), rest[table.end() :].strip()
    while rest:
        rest = _parse_option(rest, options).lstrip()
    if options.delimiter is not None and options.delimiter == ('"' if options.quote is None else options.quote):
        raise ShellError("DELIMITER and QUOTE must be different characters")
    return Path(file).expanduser(), parse_table_name(table[0]), options


def _parse_option(text: str, options: Options) -> str:
    """Store the first option of `text` in `options`, and return the rest of the text."""
    value: Any
    if match := re.match(r"(NO\s+)?(HEADER|TRIM|NESTED)\b", text, re.IGNORECASE):
        keyword, value = match[2].upper(), not match[1]
    elif match := re.match(rf"({'|'.join(PARSERS)})\b{VALUE}".replace(" ", r"\s+"), text, re.IGNORECASE):
        keyword = " ".join(match[1].upper().split())
        try:
            value = PARSERS[keyword](match[2])
        except ValueError as error:
            raise ShellError(f"invalid value {match[2][:80]} for {keyword}", f"use {error}") from None
    else:
        raise _usage_error(f" at {text[:40]}")
    if keyword in options.given:
        raise ShellError(f"the option {keyword} is given twice")
    options.given.append(keyword)
    setattr(options, keyword.lower().replace(" ", "_"), value)
    return text[match.end() :]


def _usage_error(where: str) -> ShellError:
    hint = f"usage: .import FILE TABLE [OPTION …], with the options {SYNTAX}"
    return ShellError(f"missing or invalid arguments for .import{where}", hint)


def _text(value: str) -> str:
    return value[1:-1].replace("''", "'") if value.startswith("'") else value


def _text_or_none(value: str) -> str:
    return "" if value.upper() == "NONE" else _text(value)


def _character(value: str) -> str:
    text = "\t" if _text(value).upper() in ("TAB", "\\T") else _text(value)
    if len(text) != 1 or text in "\r\n":
        raise ValueError("one character in single quotes, or TAB")
    return text


def _character_or_none(value: str) -> str:
    return _text_or_none(value) and _character(value)


def _number(value: str) -> int:
    if not re.fullmatch("[0-9]{1,18}", value):
        raise ValueError("a whole number")
    return int(value)


def _choice(*choices: str) -> Callable[[str], str]:
    def parse(value: str) -> str:
        if _text(value).lower() not in choices:
            raise ValueError(" or ".join(each.upper() if each.isalnum() else f"'{each}'" for each in choices))
        return _text(value).lower()

    return parse


def _encoding(value: str) -> str:
    """Return Python's name for an encoding. PostgreSQL's names such as WIN1252 are accepted too."""
    try:
        name = codecs.lookup(re.sub(r"(?i)^win(?=[0-9])", "cp", _text(value))).name
        "\n".encode(name)  # Raises LookupError for codecs that are not text encodings, such as zlib.
    except LookupError, ValueError:
        raise ValueError("the name of an encoding, such as 'utf-8', 'windows-1252' or 'shift-jis'") from None
    if name in ("idna", "punycode", "unicode-escape", "raw-unicode-escape"):
        raise ValueError("the name of a character encoding")
    return "utf-8" if name == "utf-8-sig" else name


def _items(value: str) -> list[str]:
    items = LIST_ITEM.findall(value[1:-1])
    if not value.startswith("(") or not items:
        raise ValueError("a list in parentheses")
    return items


def _names(value: str) -> list[str]:
    return parse_names(",".join(_items(value)))


def _types(value: str) -> dict[str, Type]:
    known = {str(each): each for each in CASTS if not each.element}
    types = {}
    for item in _items(value):
        name, _, type_name = item.strip().rpartition(" ")
        if not name or type_name.upper() not in known:
            raise ValueError(f"a column name and one of {', '.join(known)} for each item")
        types[parse_name(name)] = known[type_name.upper()]
    return types


PARSERS: dict[str, Callable[[str], Any]] = {
    "FORMAT": _choice("csv", "tsv", "json", "jsonl"),
    "COMPRESSION": _choice("gzip", "bzip2", "xz", "zip", "none"),
    "ENCODING": _encoding,
    "DELIMITER": _character,
    "QUOTE": _character_or_none,
    "ESCAPE": _character_or_none,
    "SKIP": _number,
    "COMMENT": _text_or_none,
    "REPEATED HEADERS": _choice("keep", "skip"),
    "EMPTY ROWS": _choice("keep", "skip"),
    "RECORDS": _text_or_none,
    "COLUMNS": _names,
    "TYPES": _types,
    "NULL": _text,
    "DECIMAL": _choice(".", ","),
    "DATES": _choice("dmy", "mdy", "ymd"),
    "EPOCH": _choice("seconds", "milliseconds", "microseconds", "days", "excel"),
    "PRIMARY KEY": _names,
    "KEY OFFSET": _number,
    "FROM LINE": _number,
    "TO LINE": _number,
}
