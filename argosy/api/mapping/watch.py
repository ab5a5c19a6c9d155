"""The watches of mappings, whose changes have decoded keys and values."""

from functools import partial
from typing import Any, NamedTuple

from argosy.api.coordination.watch import AsyncStream, SyncStream
from argosy.api.mapping.rows import RowFormat
from argosy.api.runners import AsyncRunner
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Unavailable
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

    def __init__(
        self, runner: AsyncRunner, core: KvWatch, database: KvDatabase, row_format: RowFormat, previous: bool
    ) -> None:
        super().__init__(runner, core, partial(_decode, row_format, previous))
        self._database, self._format = database, row_format

    def _pop(self) -> MappingBatch | None:
        return super()._pop() if self._format.is_checked(self._database) else None

    async def _pop_prepared(self) -> MappingBatch | None:
        if not self._core.batches:
            return None
        if not self._format.is_checked(self._database):
            try:
                await self._runner.run(self._format.check(self._database))
            except Unavailable:  # A watch waits through any outage.
                return None
        return super()._pop()


def _decode(row_format: RowFormat, has_previous: bool, batch: Batch) -> MappingBatch:
    changes = []
    for row_key, new, old, transaction in batch.changes:
        key = row_format.decode_key(row_key)
        value = None if new is None else row_format.decode_value(key, new)
        previous = None if old is None else row_format.decode_value(key, old)
        existed = old is not None if has_previous else None
        changes.append(MappingChange(key, value, previous, transaction, new is None, existed))
    return MappingBatch(batch.timestamp, tuple(changes))
