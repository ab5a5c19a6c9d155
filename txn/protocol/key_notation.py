"""The notation in which users read and write range keys (docs/reference/commands.md#the-notation-of-keys).

`parse` inverts `format` for every key. Bytes that have no better form are written in hexadecimal.
"""

import ast
import re
from contextlib import suppress
from datetime import UTC, date, datetime
from typing import Final
from uuid import UUID

from argosy.ranges.base.keys import SPACE_NAMES, SQL_SPACE, USER_SPACE
from argosy.ranges.base.sql_layout import encode_ids, id_end
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.mapping_keys import MARKER, Key, pack, unpack

QUOTED: Final = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""  # a text, as `repr` writes it
TAIL: Final = r"(?:\+0x(?P<tail>(?:[0-9a-f]{2})+))?"  # the result of `format_tail`
_SPACES: Final = {SPACE_NAMES.get(each, f"0x{each:02x}"): bytes((each,)) for each in range(256)}
_MAPPING_NAME: Final = rf"[\w./-]+|{QUOTED}"
_MAPPING: Final = re.compile(rf"(?P<name>{_MAPPING_NAME})\[(?P<key>.*)\]{TAIL}")
# Any other text is a key of the Python API, such as `system:config` or `mapping:x`.
_RESERVED: Final = re.compile(
    rf"""etcd: | 0x..: | (system|sql|coordination):(0x|\Z) | coordination:\w+/ | sql:("|\w+[.@(])
    | mapping:({_MAPPING_NAME})\[""",
    re.VERBOSE,
)
_IN_UTC: Final = "tzinfo=datetime.timezone.utc"  # as `repr` writes it
_TEXT: Final = re.compile(rf"(?P<text>.*?){TAIL}", re.DOTALL)


class KeyNotation:
    """The notation of all keys but those of tables, which `SqlNotation` adds."""

    def format(self, key: bytes) -> str:
        """Return a printable text for a range key."""
        if key.startswith(USER_SPACE + MARKER):
            with suppress(BadInput):
                return _format_item(key.removeprefix(USER_SPACE + MARKER))
        rest = key[1:]
        text = _leading_text(rest)
        if key.startswith(USER_SPACE):
            is_plain = text and text.encode() == rest and not text.startswith(("-", " ")) and not space_of(text)
            return text if is_plain else f"0x{rest.hex()}"
        space = SPACE_NAMES.get(key[0], f"0x{key[0]:02x}")
        if rest and (not text or space == "sql" or not space_of(f"{space}:{text}")):
            return f"{space}:0x{rest.hex()}"
        return f"{space}:{text}{format_tail(rest.removeprefix(text.encode()))}"

    def parse(self, text: str) -> bytes:
        """Return the range key for a text. Raises BadInput."""
        space = space_of(text)
        rest = text.partition(":")[2] if space else text
        if space == "mapping":
            if (item := _MAPPING.fullmatch(rest)) is None:
                raise BadInput(f"{text} is not a key of a mapping; write it like mapping:stock['pear']")
            name = parse_literal(item["name"]) if item["name"][0] in "'\"" else item["name"]
            packed = pack(parse_literal(item["key"])) if item["key"] else b""
            return USER_SPACE + MARKER + pack(name) + packed + bytes.fromhex(item["tail"] or "")
        if space and (parts := _TEXT.fullmatch(rest)):
            return _SPACES[space] + parse_bytes(parts["text"]) + bytes.fromhex(parts["tail"] or "")
        return USER_SPACE + parse_bytes(text)


def space_of(text: str) -> str:
    """Return the word before the colon, or "" if the text is a plain key of the Python API."""
    space = text.partition(":")[0]
    return space if _RESERVED.match(text) and (space in _SPACES or space == "mapping") else ""


def _leading_text(data: bytes) -> str:
    """Return the printable start of some bytes, as far as it cannot be mistaken for hexadecimal."""
    text = data.decode(errors="surrogateescape").partition("+0x")[0]
    if not text.isprintable():
        text = text[: [each.isprintable() for each in text].index(False)]
    return "" if text.startswith("0x") else text.rstrip()


def _format_item(packed: bytes) -> str:
    head, terminator, key = packed.partition(b"\x00")
    name = unpack(head + terminator)
    if not isinstance(name, str):
        raise BadInput("the key belongs to no mapping")
    shown = name if re.fullmatch(r"[\w./-]+", name) else repr(name)
    with suppress(BadInput):
        return f"mapping:{shown}[{unpack(key)!r}]"
    return f"mapping:{shown}[]{format_tail(key)}"


def leading_ids(key: bytes) -> list[int]:
    """Return the storage id and the index id of a range key, as far as it has them."""
    ids: list[int] = []
    rest = key[1:] if key.startswith(SQL_SPACE) else b""
    while rest and len(ids) < 2:
        number = int.from_bytes(rest[1 : id_end(rest)][:8])
        if not rest.startswith(encode_ids(number)):
            break
        ids.append(number)
        rest = rest[id_end(rest) :]
    return ids


def format_tail(rest: bytes) -> str:
    """Format the bytes that follow the readable part of a key."""
    return f"+0x{rest.hex()}" if rest else ""


def parse_bytes(text: str) -> bytes:
    """Return the bytes for UTF-8 text, or for hexadecimal after `0x`. Raises BadInput."""
    try:
        return bytes.fromhex(text[2:]) if text.startswith("0x") else text.encode()
    except ValueError:
        problem = "hexadecimal after 0x" if text.startswith("0x") else "UTF-8; write its bytes in hexadecimal after 0x"
        raise BadInput(f"{text} is not valid {problem}") from None


def parse_literal(text: str) -> Key:
    """Return the key of a mapping from its `repr`. Nothing is executed. Raises BadInput."""
    try:
        return _literal(ast.parse(text, mode="eval").body)
    except SyntaxError, ValueError, TypeError, OverflowError, RecursionError, MemoryError:
        raise BadInput(f"{text} is not a Python literal; write it like 7, 'pear' or ('eu', 7)") from None


def _literal(node: ast.expr) -> Key:
    match node:
        case ast.Tuple(elements):
            return tuple(map(_literal, elements))
        case ast.Call(ast.Name("UUID"), [ast.Constant(str(digits))]):
            return UUID(digits)
        case ast.Call(ast.Attribute(ast.Name("datetime"), "date"), numbers, []):
            return date(*map(ast.literal_eval, numbers))
        case ast.Call(ast.Attribute(ast.Name("datetime"), "datetime"), numbers, [zone]) if ast.unparse(zone) == _IN_UTC:
            return datetime(*map(ast.literal_eval, numbers)).replace(tzinfo=UTC)
    value: Key = ast.literal_eval(node)  # `pack` refuses the other types.
    return value
