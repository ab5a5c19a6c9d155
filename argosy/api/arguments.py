"""Conversion of the caller's keys, values, scan bounds and bulk rows to bytes.

Strings are encoded as UTF-8. Size limits are checked later, in `txn/client/keyspace.py`.
"""

from collections.abc import Iterable, Iterator, Mapping
from operator import itemgetter
from typing import Any

from argosy.node.base.spans import after_prefix
from argosy.txn.protocol.errors import BadInput, BadType

BytesOrStr = bytes | str
UNTYPED: Any = Any  # the default type of values, which are then neither converted nor validated


def as_bytes(value: BytesOrStr) -> bytes:
    """Convert a key or value to bytes. Raises BadType for anything but bytes, bytearray, memoryview and str."""
    if type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode("utf-8")
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise BadType(f"keys and values must be bytes or str, not {type(value).__name__}")


def as_keys(keys: Iterable[BytesOrStr]) -> list[bytes]:
    """Convert several keys to bytes. Raises BadType for a single key, which would be iterated by character."""
    if isinstance(keys, (str, bytes)):
        raise BadType(f"expected an iterable of keys, not the single key {keys!r}; put it in a list")
    return [as_bytes(key) for key in keys]


def as_span(start: BytesOrStr, end: BytesOrStr | None, prefix: BytesOrStr | None) -> tuple[bytes, bytes | None]:
    """Return a scan's bounds as bytes, narrowed to the keys that start with `prefix`. An end of None is unbounded."""
    first, last = as_bytes(start), None if end is None else as_bytes(end)
    if prefix is None:
        return first, last
    prefix_bytes = as_bytes(prefix)
    prefix_end = after_prefix(prefix_bytes)
    if prefix_end:
        last = prefix_end if last is None else min(last, prefix_end)
    return max(first, prefix_bytes), last


def as_delete_span(
    start: BytesOrStr | None, end: BytesOrStr | None, prefix: BytesOrStr | None
) -> tuple[bytes, bytes | None]:
    """Return the bounds of `delete_range`. At least one is required, so that a forgotten argument deletes nothing."""
    if start is None and end is None and prefix is None:
        raise BadInput('delete_range needs start, end or prefix; to delete every key, pass prefix=""')
    return as_span(b"" if start is None else start, end, prefix)


# Total size of the keys and values in a chunk. Chunks are large because the pipeline drains after each one.
CHUNK_BYTES = 16 << 20
CHUNK_ROWS = 100_000


def chunk_rows(rows: Iterable[tuple[BytesOrStr, BytesOrStr]], rows_max: int = 0) -> Iterator[list[tuple[bytes, bytes]]]:
    """Split the rows of a bulk load into chunks sorted by key. If a key is repeated, its last value wins.

    The caller's iterable is consumed between chunks, while no operation is running. It may therefore be slow, query the
    same database, or raise.
    """
    if isinstance(rows, Mapping):  # Iterating over a mapping would unpack its two-character keys as rows.
        raise BadType("rows must be (key, value) pairs, not a mapping; pass mapping.items()")
    chunk: dict[bytes, bytes] = {}
    size = 0
    for key, value in rows:
        key_bytes, value_bytes = as_bytes(key), as_bytes(value)
        chunk[key_bytes] = value_bytes
        size += len(key_bytes) + len(value_bytes)
        if size >= CHUNK_BYTES or len(chunk) >= (rows_max or CHUNK_ROWS):
            yield sorted(chunk.items(), key=itemgetter(0))
            chunk, size = {}, 0
    if chunk:
        yield sorted(chunk.items(), key=itemgetter(0))
