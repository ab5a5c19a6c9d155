"""Paged reads of a secondary index that put long entries in order (see sql_lite_frontend/storage/long_keys.py)."""

from collections.abc import Callable
from operator import itemgetter

from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import OPERATOR_MEMORY_MAX
from argosy.sql.executor.operators import ExecutionContext
from argosy.sql.storage.buckets import Buckets
from argosy.sql.storage.long_keys import HEAD_SIZE, LONG_KEY_LENGTH_MIN, head_of
from argosy.sql.storage.row_decoder import KeyValues
from argosy.txn.client.transaction import ScanPage

FullKeys = Callable[[KeyValues], list[bytes]]
_key = itemgetter(0)


def in_full_key_order(
    execution: ExecutionContext,
    buckets: Buckets | None,
    page: ScanPage,
    span: tuple[bytes, bytes],
    reverse: bool,
    full_keys: FullKeys,
) -> Coro[ScanPage]:
    """Return a page of `span` with the rest of its last group, in the order of the full keys. Raises 53200."""
    if not page.rows or max(map(len, map(_key, page.rows))) < LONG_KEY_LENGTH_MIN:
        return page
    rows, resume_key, head = list(page.rows), page.resume_key, head_of(page.rows[-1][0])
    if head is not None and resume_key is not None and (resume_key.startswith(head)):
        start, end = (max(head, span[0]), resume_key) if reverse else (resume_key, min(after_prefix(head), span[1]))
        rows += yield from _read_group(execution, buckets, start, end)
        resume_key = start if reverse else end
    ordered = sorted(zip(full_keys(rows), rows, strict=True), key=_key, reverse=reverse)
    return ScanPage([row for _, row in ordered], resume_key)


def _read_group(
    execution: ExecutionContext, buckets: Buckets | None, start: bytes | None, end: bytes
) -> Coro[KeyValues]:
    rows, size = KeyValues(), 0
    while start is not None:
        page = yield from execution.scan_page((start, end), buckets, limit=None, reverse=False)
        rows += page.rows
        size += sum(len(key) + len(value) for key, value in page.rows)
        if size > OPERATOR_MEMORY_MAX:
            message = f"the index entries that share their first {HEAD_SIZE} bytes exceed the memory limit"
            raise SqlError("53200", message, hint="index an expression that tells the values apart, such as a suffix")
        start = page.resume_key
    return rows
