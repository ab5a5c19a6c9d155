"""A runner for scripts in the sqllogictest format.

It supports statement and query records, column type letters, sort modes and hashed results. Labels are ignored.
"""

import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

DEFAULT_HASH_THRESHOLD = 8  # Results with more values are hashed, unless the script sets hash-threshold.


@dataclass(frozen=True)
class Record:
    """A statement or query of a script, and the line on which it starts."""

    line: int
    words: tuple[str, ...]
    sql: str
    expected: tuple[str, ...]


def parse_records(text: str) -> Iterator[Record]:
    lines = text.splitlines()
    position = 0
    while position < len(lines):
        words = lines[position].split("#")[0].split()
        if not words:
            position += 1
            continue
        start, body = position, []
        position += 1
        if words[0] in ("statement", "query"):
            while position < len(lines) and lines[position].strip() and lines[position] != "----":
                body.append(lines[position])
                position += 1
        expected = []
        if position < len(lines) and lines[position] == "----":
            position += 1
            while position < len(lines) and lines[position].strip():
                expected.append(lines[position])
                position += 1
        yield Record(start + 1, tuple(words), "\n".join(body), tuple(expected))


def format_cell(value: Any, kind: str) -> str:
    """Format a result value according to its column's type letter."""
    if value is None:
        return "NULL"
    if kind == "I":
        return str(int(value))
    if kind == "R":
        return f"{float(value):.3f}"
    text = str(value)
    return "".join(each if " " <= each <= "~" else "@" for each in text) or "(empty)"


def format_cells(rows: list[tuple[Any, ...]], kinds: str, mode: str) -> list[str]:
    formatted = [[format_cell(value, kind) for value, kind in zip(row, kinds, strict=True)] for row in rows]
    if mode == "rowsort":
        formatted.sort()
    flat = [cell for row in formatted for cell in row]
    return sorted(flat) if mode == "valuesort" else flat


def hash_if_long(values: list[str], threshold: int) -> list[str]:
    """Return the values, or their count and hash if there are more than `threshold`."""
    if not threshold or len(values) <= threshold:
        return values
    digest = hashlib.md5("".join(each + "\n" for each in values).encode()).hexdigest()
    return [f"{len(values)} values hashing to {digest}"]


def run_script(text: str, run: Callable[[str], Any], error_type: type[Exception]) -> None:
    """Run a script. Raises AssertionError with the line number at the first mismatch."""
    threshold = DEFAULT_HASH_THRESHOLD
    for record in parse_records(text):
        match record.words:
            case ("hash-threshold", count):
                threshold = int(count)
            case ("statement", "ok"):
                run(record.sql)
            case ("statement", "count", count):
                actual = run(record.sql)
                assert actual == int(count), f"line {record.line}: {actual} rows"
            case ("statement", "error", *pattern):
                try:
                    actual = run(record.sql)
                except error_type as error:
                    assert " ".join(pattern) in str(error), f"line {record.line}: {error}"
                else:
                    raise AssertionError(f"line {record.line}: expected an error, got {actual}")
            case ("query", kinds, *rest):
                mode = rest[0] if rest else "nosort"
                actual = hash_if_long(format_cells(run(record.sql), kinds, mode), threshold)
                # A script lists either one value per line, or one row per line with spaces between the values.
                expected = list(record.expected)
                if len(expected) != len(actual):
                    expected = [cell for line in expected for cell in line.split()]
                assert actual == expected, f"line {record.line}: {actual}"
            case ("halt",):
                return
            case _:
                raise AssertionError(f"line {record.line}: unknown record type {record.words[0]}")
