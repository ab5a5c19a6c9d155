"""The watches of mappings, whose changes have decoded keys and values."""

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from argosy.api.coordination.watch import AsyncStream, SyncStream
from argosy.api.mapping.rows import RowFormat
from argosy.api.runners import AsyncRunner
from argosy.node.base.coroutine import Coro
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import DecodeError, Unavailable
from argosy.txn.watch.buffer import Batch, Change
from argosy.txn.watch.client import KvWatch


class MappingChange[K = Any, V = Any](NamedTuple):
    """One committed write of one item. None is a value in a mapping, so two flags tell it from a missing item.

    `value` is None if `deleted`. `previous` is None unless `existed`, and both are None if the watch did not ask for
    previous values. `transaction` is an id that all writes of one transaction share.
    """

    key: K
    value: V | None
    previous: V | None
    transaction: bytes
    deleted: bool
    existed: bool | None


class MappingBatch[K = Any, V = Any](NamedTuple):
    """All changes of the watched items at one commit timestamp, in key order. A progress mark has no changes."""

    timestamp: int
    changes: tuple[MappingChange[K, V], ...]


class MappingWatch[K = Any, V = Any](SyncStream[MappingBatch[K, V]]):
    """A `Watch` on a mapping. A change that cannot be decoded raises `DecodeError` after the rest of its batch."""


class AsyncMappingWatch[K = Any, V = Any](AsyncStream[MappingBatch[K, V]]):
    """The async form of `MappingWatch`."""

    def __init__(
        self,
        runner: AsyncRunner,
        core: KvWatch,
        database: KvDatabase,
        row_format: RowFormat,
        previous: bool,
        check_bounds: Callable[[], Coro[None]],
    ) -> None:
        super().__init__(runner, core, partial(_decode, row_format, previous, core.batches))
        self._database, self._format, self._check_bounds = database, row_format, check_bounds

    async def _open(self) -> None:
        if not self._is_open:
            await self._runner.run(self._check_bounds())
        await super()._open()

    def _pop(self) -> MappingBatch[K, V] | None:
        return super()._pop() if self._format.is_checked(self._database) else None

    async def _pop_prepared(self) -> MappingBatch[K, V] | None:
        if not self._core.batches:
            return None
        if not self._format.is_checked(self._database):
            try:
                await self._runner.run(self._format.check(self._database))
            except Unavailable:  # A watch waits through any outage.
                return None
        return super()._pop()


def _decode(row_format: RowFormat, has_previous: bool, waiting: deque[Batch], batch: Batch) -> MappingBatch:
    """Decode a batch. Each change that fails goes back to `waiting` as a batch of its own, which raises its error."""
    decode = partial(_decode_change, row_format, has_previous)
    changes, failed = [], []
    for change in batch.changes:
        with suppress(DecodeError):
            changes.append(decode(change))
            continue
        failed.append(change)
    first = failed.pop(0) if failed and not changes else None  # An empty batch would look like a progress mark.
    waiting.extendleft([Batch(batch.timestamp, (each,)) for each in reversed(failed)])
    return MappingBatch(batch.timestamp, tuple(changes) if first is None else (decode(first),))


def _decode_change(row_format: RowFormat, has_previous: bool, change: Change) -> MappingChange:
    row_key, new, old, transaction = change
    key = row_format.decode_key(row_key)
    value = None if new is None else row_format.decode_value(key, new)
    previous = None if old is None else row_format.decode_value(key, old)
    return MappingChange(key, value, previous, transaction, new is None, old is not None if has_previous else None)
