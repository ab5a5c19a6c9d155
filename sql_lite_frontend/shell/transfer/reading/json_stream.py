"""Incremental decoding of JSON, so that a large array is never in memory as a whole."""

import json
import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator
from decimal import Decimal, InvalidOperation
from typing import TextIO

from argosy.node.base.nesting import TOO_DEEP, is_too_deep
from argosy.sql.base.limits import RECORD_CHARS_MAX
from argosy.sql.base.rows import Value
from argosy.sql.base.values import NUMERIC_PLACES_MAX
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import show
from argosy.sql.shell.transfer.columns.numbers import REAL_DIGITS

BLOCK_CHARACTERS = 1 << 18
VALUE_CHARACTERS_MAX = RECORD_CHARS_MAX
TOKEN_CHARACTERS_MAX = 16  # A syntax error this close to the end of the buffer may be a token that was cut off.
# Comments and Markdown fences are not JSON, but people add them.
COMMENT_PREFIXES = ("//", "```")
SPACE = re.compile(r"(?>\s++|(?://|```)[^\r\n]*+)*+")


def _parse_fraction(text: str) -> float | Decimal:
    """Return a float if that keeps the number's digits, and otherwise a `Decimal`. Raises `ValueError`."""
    if (len(text) <= REAL_DIGITS and text[-1] != "0" and "e" not in text.lower()) or repr(float(text)) == text:
        return float(text)
    try:
        if abs((number := Decimal(text)).adjusted()) <= NUMERIC_PLACES_MAX:
            return number
    except InvalidOperation:
        pass
    raise ValueError(f"{text} is too large or too small")


def _build_object(pairs: list[tuple[str, Value]]) -> dict[str, Value]:
    """Build a JSON object. Raises `ValueError` for a duplicate key, because one of its values would be lost."""
    members = dict(pairs)
    if len(members) < len(pairs):
        raise ValueError(f"duplicate key {Counter(name for name, _ in pairs).most_common(1)[0][0]}")
    return members


def _reject_constant(text: str) -> Value:
    raise ValueError(f"{text} is not a valid JSON number")


DECODER = json.JSONDecoder(
    parse_float=_parse_fraction, parse_constant=_reject_constant, object_pairs_hook=_build_object
)
FLAT_DECODER = json.JSONDecoder(parse_float=_parse_fraction, parse_constant=_reject_constant)  # Allows duplicate keys.
LENIENT_DECODER = json.JSONDecoder(parse_int=str)  # Finds the end of a value that `DECODER` rejects.


class JsonSyntaxError(ShellError):
    """Invalid JSON, after which the start of the next record is unknown."""


class JsonStream:
    """A cursor in a JSON text. `characters` counts the characters that have been read from the file."""

    def __init__(self, file: TextIO, name: str) -> None:
        self._file, self._name = file, name
        self._text, self._position, self._line = "", 0, 1
        self._is_cut = False  # The buffer ends inside a value that is too deep.
        self.characters = 0

    def peek(self) -> str:
        """Return the next character after any white space, or empty text at the end of the file."""
        while True:
            match = SPACE.match(self._text, self._position)
            end = match.end() if match else self._position
            if end < len(self._text) - 2 or not self._read_more():
                self._position = end
                return self._text[end : end + 1]

    def value(self) -> tuple[Value, str]:
        """Decode the next value. Returns it, or None and the reason if it is well-formed but cannot be stored."""
        self.peek()
        try:
            return self._decode(DECODER), ""
        except ValueError as error:
            self._decode(LENIENT_DECODER)
            return None, f"invalid JSON: {str(error)[:80]}"

    def items(self, brackets: str) -> Iterator[None]:
        """Step through an array or object. The caller consumes one item each time. A trailing comma is accepted."""
        self._expect(brackets[0])
        while self.peek() != brackets[1]:
            yield
            if self.peek() != brackets[1]:
                self._expect(",")
        self._expect(brackets[1])

    def members(self) -> Iterator[str]:
        """Yield the keys of an object. The caller consumes each value."""
        for _ in self.items("{}"):
            if self.peek() != '"':
                raise self.error("expected a key in double quotes")
            key = self.value()[0]
            self._expect(":")
            yield key

    def error(self, reason: str, position: int | None = None) -> JsonSyntaxError:
        """Return an error with the line and the text at `position`, by default at the cursor."""
        position = self._position if position is None else position
        line, rest = self._line + self._text.count("\n", 0, position), self._text[position : position + 20]
        where = f"at {show(rest)}" if rest else "at the end of the file"
        return JsonSyntaxError(
            f"invalid JSON in line {line:,} of {self._name}, {where}: {reason}",
            "correct the file; if it has one object per line, add FORMAT jsonl to reject only the bad lines",
        )

    def _expect(self, character: str) -> None:
        if self.peek() != character:
            raise self.error(f"expected {character}")
        self._position += 1

    def _decode(self, decoder: json.JSONDecoder) -> Value:
        while True:
            try:
                value, end = decoder.raw_decode(self._text, self._position)
            except json.JSONDecodeError as error:
                cut_off = error.pos >= len(self._text) - TOKEN_CHARACTERS_MAX or error.msg.startswith("Unterminated")
                if not cut_off or not self._read_more():
                    raise self.error(error.msg, error.pos) from None
            except RecursionError:
                raise self.error(TOO_DEEP) from None
            else:
                if end < len(self._text) - TOKEN_CHARACTERS_MAX or not self._read_more():
                    self._position = end
                    return value

    def _read_more(self) -> bool:
        """Extend the buffer, and return False at the end of the file. The buffer doubles for a long value."""
        if self._is_cut:
            raise self.error(TOO_DEEP)
        pending = len(self._text) - self._position
        if pending > VALUE_CHARACTERS_MAX:
            raise ShellError(f"a value in {self._name} has more than {VALUE_CHARACTERS_MAX:,} characters")
        block = self._file.read(max(BLOCK_CHARACTERS, pending))
        if block:
            self._line += self._text.count("\n", 0, self._position)
            self._text, self._position = self._text[self._position :] + block, 0
            self.characters += len(block)
            if is_too_deep(text := self._text):
                end = bisect_left(range(len(text)), True, key=lambda end: is_too_deep(text[:end]))
                self._text, self._is_cut = text[:end], True
        return bool(block)
