"""TSVECTOR, the sorted lexemes of a document with their positions and weights."""

import re
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from functools import partial
from io import BytesIO
from struct import pack, unpack

from argosy.sql.base.datatypes.definition import CatalogEntry, DataType, Receiver, Sender, SortKey
from argosy.sql.base.datatypes.text_search import lexemes
from argosy.sql.base.datatypes.text_search.lexemes import QUOTED, SPACES, WEIGHTS
from argosy.sql.base.pausing import allow_pause, paced
from argosy.sql.base.text_formats.encodings import Encoding, encode_text
from argosy.sql.base.types import Type

POSITION_BITS = 14
POSITION_MAX = (1 << POSITION_BITS) - 1  # Later words all get this position.
POSITIONS_MAX = 256  # per lexeme. Further ones are dropped.
Positions = dict[int, int]  # the weight at each position

_CANONICAL_ENTRY = re.compile(rf"({QUOTED}):?([^ ]*)")
_ENTRY = re.compile(rf"({QUOTED}|(?>[^'\\]|\\.)(?>[^{SPACES}:\\]++|\\.)*+)(?::([^{SPACES}]*+))?[{SPACES}]*+", re.DOTALL)
_NOT_SPACE = re.compile(rf"[^{SPACES}]")
_POSITION = re.compile(r"0*+([1-9][0-9]{0,8})([A-Da-d]?)")
_SUFFIXES = ("", *WEIGHTS[1:])


class Vector(Mapping[str, Positions]):
    """A view of a canonical text. It decodes positions on demand, because a search needs those of few lexemes."""

    def __init__(self, text: str) -> None:
        self._entries = {lexemes.unquote(each[1]): each[2] for each in paced(_CANONICAL_ENTRY.finditer(text))}
        self._lexemes = list(self._entries)

    def __len__(self) -> int:
        return len(self._lexemes)

    def __iter__(self) -> Iterator[str]:
        return iter(self._lexemes)

    def __getitem__(self, lexeme: str) -> Positions:
        written = self._entries[lexeme].split(",")
        return {int(each.rstrip(WEIGHTS)): max(0, WEIGHTS.find(each[-1])) for each in paced(written) if each}

    def find(self, lexeme: str, is_prefix: bool) -> list[str]:
        """Return the lexemes that equal `lexeme`, or that start with it."""
        if not is_prefix:
            return [lexeme] if lexeme in self._entries else []
        start = bisect_left(self._lexemes, lexeme)
        end = bisect_left(self._lexemes, True, start, key=lambda each: not each.startswith(lexeme))
        return self._lexemes[start:end]

    def word_count(self) -> int:
        """Return the number of positions. A lexeme without any counts once."""
        return sum(each.count(",") + 1 for each in self._entries.values())


def format_vector(vector: Mapping[str, Positions]) -> str:
    """Return the canonical text. Raises 54000."""
    lexemes.check_size("tsvector", _data_bytes(vector))
    entries = []
    for lexeme in paced(sorted(vector)):
        positions = sorted(vector[lexeme].items())[:POSITIONS_MAX]
        written = ",".join([f"{position}{_SUFFIXES[weight]}" for position, weight in positions])
        entries.append(lexemes.quote(lexeme) + (written and f":{written}"))
    return " ".join(entries)


def _data_bytes(vector: Mapping[str, Positions]) -> int:
    """Return the size by which PostgreSQL limits and orders vectors. Positions and their count are aligned pairs."""
    size = 0
    for lexeme, positions in vector.items():
        size += len(lexeme.encode())
        if positions:
            size += size % 2 + 2 + 2 * min(len(positions), POSITIONS_MAX)
    return size


def _read(text: str) -> str:
    vector: dict[str, Positions] = {}
    offset = first.start() if (first := _NOT_SPACE.search(text)) else len(text)
    while offset < len(text):
        allow_pause()
        if (entry := _ENTRY.match(text, offset)) is None:
            raise lexemes.syntax_error("tsvector", text)
        positions = vector.setdefault(lexemes.unquote(entry[1]), {})
        lexemes.check_size("tsvector", len(vector))
        for written in paced(() if entry[2] is None else entry[2].split(",", POSITION_MAX)):
            if (parts := _POSITION.fullmatch(written)) is None:
                raise lexemes.syntax_error("tsvector", text, "positions start at 1, as in fig:1,4A")
            position = min(int(parts[1]), POSITION_MAX)
            positions[position] = max(positions.get(position, 0), WEIGHTS.index(parts[2].upper() or "D"))
        offset = entry.end()
    return format_vector(vector)


def _send(encoding: Encoding, text: str) -> bytes:
    vector = Vector(text)
    parts = [pack("!I", len(vector))]
    for lexeme, positions in vector.items():
        numbers = [weight << POSITION_BITS | position for position, weight in positions.items()]
        parts.append(encode_text(lexeme, encoding) + pack(f"!xH{len(numbers)}H", len(numbers), *numbers))
    return b"".join(parts)


def _receive(encoding: Encoding, data: bytes) -> str:
    stream = BytesIO(data)
    vector: dict[str, Positions] = {}
    (lexeme_count,) = unpack("!I", stream.read(4))
    lexemes.check_size("tsvector", lexeme_count)
    for _ in paced(range(lexeme_count)):
        positions = vector.setdefault(lexemes.receive_lexeme(stream, encoding), {})
        (count,) = unpack("!H", stream.read(2))
        for each in unpack(f"!{count}H", stream.read(2 * count)):
            positions[each & POSITION_MAX] = each >> POSITION_BITS
        if 0 in positions or count > POSITIONS_MAX:
            raise ValueError
    if stream.read(1):
        raise ValueError
    return format_vector(vector)


def _order(text: str) -> bytes:
    """Return a key that sorts by size, and then by ascending lexemes with descending positions."""
    vector = dict(Vector(text))
    parts = [pack("!II", 4 * len(vector) + _data_bytes(vector), len(vector))]
    for lexeme, positions in vector.items():
        parts.append(pack("?", not positions) + lexeme.encode() + pack("!xH", POSITIONS_MAX - len(positions)))
        parts += [pack("!HB", POSITION_MAX - position, len(WEIGHTS) - weight) for position, weight in positions.items()]
    return b"".join(parts)


class TsVector(DataType):
    """TSVECTOR."""

    storage = Type("TSVECTOR")
    catalog = CatalogEntry(3614, "tsvector", 3643, -1, "Uix")
    names = "TSVECTOR"
    filler = ""
    accepts = "literal"
    encode = staticmethod(str.encode)
    decode = staticmethod(bytes.decode)
    parse = read = staticmethod(_read)

    def sort_key(self) -> SortKey:
        return SortKey("tsvector_order", Type.BLOB, _order)

    def sender(self, encoding: Encoding) -> Sender:
        return partial(_send, encoding)

    def receiver(self, encoding: Encoding) -> Receiver:
        return partial(_receive, encoding)
