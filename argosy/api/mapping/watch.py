"""The watches of mappings, whose changes have decoded keys and values."""

from functools import partial
from typing import Any, NamedTuple

from argosy.api.coordination.watch import AsyncStream, SyncStream, new_watch
from argosy.api.mapping.rows import RowFormat
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.mapping_keys import Key
from argosy.txn.watch.buffer import Batch
from argosy.txn.watch.client import KvWatch


class MappingChange(NamedTuple):
    """One committed write of one item. None is a value in a mapping, so two flags tell it from a missing item.

    `value` is None if `deleted`. `previous` is None unless `existed`, and both are None if the watch did not ask for
    previous values. `transaction` is an id that all writes of one transaction share.
    """

    key: Any
    value: Any
    previous: Any
    transaction: bytes
    deleted: bool
    existed: bool | None


class MappingBatch(NamedTuple):
    """All changes of the watched items at one commit timestamp, in key order. A progress mark has no changes."""

    timestamp: int
    changes: tuple[MappingChange, ...]


class MappingWatch(SyncStream[MappingBatch]):
    """A `Watch` on a mapping. A batch that cannot be decoded raises `DecodeError`, and the next call skips it."""


class AsyncMappingWatch(AsyncStream[MappingBatch]):
    """The async form of `MappingWatch`."""


def prepare_watch(
    reader: KvDatabase | KvTransaction,
    row_format: RowFormat,
    key: Key | None,
    span: tuple[Key | None, Key | None, Key | None],
    after: int | None,
    previous: bool,
    progress: bool,
) -> tuple[KvWatch, partial[MappingBatch]]:
    """Return a watch that is not open yet, and its decoder. `span` is (start, end, prefix). Raises BadInput."""
    if not isinstance(reader, KvDatabase):
        raise BadInput("a watch outlives a transaction; call db.mapping(name).watch(after=tx.timestamp) instead")
    if key is None:
        watch = new_watch(reader, None, *row_format.span(*span), None, after, previous, progress)
    elif span == (None, None, None):
        watch = new_watch(reader, row_format.encode_key(key), None, None, None, after, previous, progress)
    else:
        raise BadInput("a watch takes either a key, or a span given by prefix, start or end, but not both")
    return watch, partial(_decode, row_format, bool(previous))


def _decode(row_format: RowFormat, has_previous: bool, batch: Batch) -> MappingBatch:
    changes = []
    for row_key, new, old, transaction in batch.changes:
        key = row_format.decode_key(row_key)
        value = None if new is None else row_format.decode_value(key, new)
        previous = None if old is None else row_format.decode_value(key, old)
        existed = old is not None if has_previous else None
        changes.append(MappingChange(key, value, previous, transaction, new is None, existed))
    return MappingBatch(batch.timestamp, tuple(changes))
