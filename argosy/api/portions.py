"""The rows of a batch in portions, taken from the caller's iterable while no flow runs.

What makes the rows may take its time, ask the same database, or fail: all of that happens in the caller, between two
portions. Owns their size. Does not own how a portion is written (txn/client/database.py). Read next: argosy/api/sync.py.
"""

from collections.abc import Iterable, Iterator, Mapping

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.txn.protocol.errors import BadType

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
