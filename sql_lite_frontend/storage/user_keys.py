"""The keys and mappings of the key-value API, as the rows of `argosy_keys` and `argosy_mapping`.

The scans are those of `db.scan`, and the nodes check them against the roles of the session's user. No grant or view can
therefore open a key. Only the decoders of JSON and CBOR see the stored bytes, and neither runs code.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress

from argosy.node.base.codec import decode_object
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import USER_SPACE
from argosy.sql.base import json_text
from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_objects import json_value
from argosy.sql.base.limits import BATCH_ROWS, SHORT_SPAN_ROWS
from argosy.sql.base.rows import Row, Rows
from argosy.sql.storage.key_spans import KeySpan, item_spans, plain_spans
from argosy.txn.client.codec_records import BUILT_IN_CODECS, Description, mapping_record
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import DecodeError, PermissionDenied
from argosy.txn.protocol.key_notation import KeyNotation
from argosy.txn.protocol.mapping_keys import MARKER, pack, unpack

PLAIN = "plain"  # in place of a codec, for the rows of `argosy_keys`
CBOR_DEPTH_MAX = 2 * json_text.DEPTH_MAX + 4  # A tuple or a set is a tag around an array.


class KeyScan:
    """A scan of ascending spans of user keys. Its rows have the key, the value and the name of the value's codec."""

    def __init__(self, start: bytes, end: bytes | None, codec: str = PLAIN, mapping: str = "") -> None:
        self._spans: list[KeySpan] = [(start, end)]
        self._codec = codec  # This is empty until the record is read, unless the query names a codec.
        self._mapping = mapping
        self.row_count = 0
        self.is_done = False

    def narrow(self, text: str, is_prefix: bool) -> bool:
        """Leave out keys whose `key_text` cannot be `text`, or cannot start with it. Returns whether any are left."""
        ((start, end),) = self._spans
        wanted = plain_spans(text, is_prefix) if self._codec == PLAIN else item_spans(start, text, is_prefix)
        spans = [(max(start, low), high if end is None else min(end, high or end)) for low, high in wanted]
        self._spans = [(low, high) for low, high in spans if high is None or low < high]
        return bool(self._spans)

    def next_page(self, transaction: KvTransaction) -> Coro[Rows]:
        """Return the next rows, which may be none. The first page is short, because a LIMIT may need no more."""
        limit, (start, end) = BATCH_ROWS if self.row_count else SHORT_SPAN_ROWS, self._spans[0]
        page = yield from transaction.in_keyspace(USER_SPACE).scan_page(start, end, limit)
        if page.rows and not self.row_count and self._codec != PLAIN:
            self._codec = yield from _checked_codec(self._mapping, self._codec, transaction)
        self._spans[:1] = [] if page.resume_key is None else [(page.resume_key, end)]
        self.is_done = not self._spans
        self.row_count += len(page.rows)
        return [(key, value, self._codec) for key, value in page.rows]


def _checked_codec(name: str, named: str, transaction: KvTransaction) -> Coro[str]:
    """Return the codec of a mapping that has items. Raises 55000 or 22023 rather than risk misreading them."""
    record, found = mapping_record(name), None
    with suppress(PermissionDenied):  # A role's prefix may cover the items alone.
        found = yield from record.read(transaction)
        if not (found and found.codec):  # The record of the transaction's own first items is newer than its snapshot.
            found = yield from record.read(transaction.database.begin())
    if found and (conflict := found.conflict(Description(named))):
        raise SqlError("22023", f"mapping {name!r} {conflict}", hint="leave out the second argument")
    if not (codec := named or (found and found.codec)):
        hint = "pass 'cbor' or 'json' as the second argument, or record the codec with db.set_codec"
        raise SqlError("55000", f"the codec of mapping {name!r} is not recorded", hint=hint)
    return codec


def narrowed(scans: Callable[..., Iterable[Row]], is_prefix: bool, *arguments: str | bytes | None) -> Rows:
    """Call `scans` with all but the last argument. Its scan then reads only the keys that may have that text."""
    rows, text = scans(*arguments[:-1]), arguments[-1]
    return [row for row in rows if isinstance(text, str) and row[0].narrow(text, is_prefix)]


def scan_keys(*bounds: str | bytes | None) -> Rows:
    """Return the scan for the arguments of `argosy_keys`: none, a prefix, or two bounds, of which NULL is open."""
    match [each.encode() if isinstance(each, str) else each for each in bounds or (b"",)]:
        case [bytes(prefix)]:
            return [(KeyScan(prefix, after_prefix(prefix) or None),)]
        case [start, end]:
            return [(KeyScan(start or b"", end),)]
    return []


def scan_mapping(name: str | None, codec: str | None = None) -> Rows:
    """Return the scan for the arguments of `argosy_mapping`. Raises 22023."""
    if codec is not None and codec not in BUILT_IN_CODECS:
        raise SqlError("22023", f"the codec must be 'cbor' or 'json', not {codec[:40]!r}")
    if name is None:
        return []
    prefix = MARKER + pack(name)
    return [(KeyScan(prefix, after_prefix(prefix), codec or "", name),)]


def key_text(key: bytes, codec: str) -> str | None:
    """Return the column `key`. In a mapping, it is NULL for None, for invalid text, and for malformed bytes."""
    if codec == PLAIN:
        text = _text(key)
        return KeyNotation().format(USER_SPACE + key) if text is None else text
    with suppress(DecodeError, ValueError):
        item = json_value(unpack(key.partition(b"\x00")[2]))
        text = item if item is None or isinstance(item, str) else json_text.dump(item, canonical=True)
        return text and _text(text.encode())
    return None


def value_json(key: bytes, value: bytes, codec: str) -> str | None:
    """Return the column `value` as canonical JSONB, or None if JSON cannot hold it."""
    if codec == "cbor":
        with suppress(ValueError):
            document = json_text.dump(json_value(decode_object(value, CBOR_DEPTH_MAX)), canonical=True)
            document.encode()  # This refuses an unpaired surrogate.
            return document
        return None
    # Without its codec, the value of a mapping would be misread: CBOR writes -22 as JSON writes 5.
    is_plain = codec == PLAIN and not key.startswith(MARKER)
    if not (is_plain or codec == "json") or (text := _text(value)) is None:
        return None
    try:
        return json_text.to_jsonb(text)
    except SqlError as error:
        if error.state != "22P02":
            raise
        return json_text.quote(text) if is_plain else None


def _text(data: bytes) -> str | None:
    """Return the bytes as text, or None if they are binary."""
    try:
        return None if 0 in data else data.decode()
    except UnicodeDecodeError:
        return None
