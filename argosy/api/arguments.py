"""What callers may give as a key or a value: bytes, or text, which is taken as UTF-8; and as the bounds of a scan.

Owns nothing else: limits are checked where a transaction takes the bytes (txn/client/transaction.py).

The rows of a batch in portions, taken from the caller's iterable while no flow runs.

What makes the rows may take its time, ask the same database, or fail: all of that happens in the caller, between two
portions. Owns their size. Does not own how a portion is written (txn/client/database.py). Read next: argosy/api/sync.py.
"""

from collections.abc import Iterable, Iterator, Mapping

from argosy.txn.protocol.errors import BadType

BytesOrStr = bytes | str


def as_bytes(value: BytesOrStr) -> bytes:
    """The bytes. Raises BadType for anything but bytes, bytearray, memoryview and str."""
    if type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode("utf-8")
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    raise BadType(f"keys and values are bytes or str, not {type(value).__name__}")


def as_keys(keys: Iterable[BytesOrStr]) -> list[bytes]:
    """The bytes of several keys. Raises BadType for a single one, whose letters would be taken for keys."""
    if isinstance(keys, str | bytes):
        raise BadType(f"several keys are wanted, in a list or the like, not {keys!r}")
    return [as_bytes(key) for key in keys]


def as_span(start: BytesOrStr, end: BytesOrStr | None, prefix: BytesOrStr | None) -> tuple[bytes, bytes | None]:
    """The bytes of a scan's bounds, drawn in to the keys that begin with `prefix`; None as the end is the last key."""
    first, last = as_bytes(start), None if end is None else as_bytes(end)
    if prefix is None:
        return first, last
    prefix_bytes = as_bytes(prefix)
    prefix_end = prefix_bytes.rstrip(b"\xff")
    if prefix_end:
        prefix_end = prefix_end[:-1] + bytes((prefix_end[-1] + 1,))
        last = prefix_end if last is None else min(last, prefix_end)
    return max(first, prefix_bytes), last


CHUNK_BYTES = 16 << 20  # keys and values; after each portion nothing is under way, so few are better
CHUNK_ROWS = 100_000


def chunk_rows(rows: Iterable[tuple[BytesOrStr, BytesOrStr]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """The rows as bytes, each portion in the order of its keys. Of rows with the same key the last one counts."""
    if isinstance(rows, Mapping):  # whose keys of two letters would be taken for rows
        raise BadType("rows are pairs of a key and its value: give the mapping's items()")
    chunk: dict[bytes, bytes] = {}
    size = 0
    for key, value in rows:
        key_bytes, value_bytes = as_bytes(key), as_bytes(value)
        chunk[key_bytes] = value_bytes
        size += len(key_bytes) + len(value_bytes)
        if size >= CHUNK_BYTES or len(chunk) >= CHUNK_ROWS:
            yield sorted(chunk.items())
            chunk, size = {}, 0
    if chunk:
        yield sorted(chunk.items())
