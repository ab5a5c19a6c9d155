"""`AsyncObjectMapping`, the mapping of the async API. `ObjectMapping` binds its methods."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import chain
from typing import Any, NoReturn, cast, overload

from argosy.api.arguments import chunk_rows
from argosy.api.awaiting import calls_of_reader, checked_at_commit
from argosy.api.mapping.rows import MISSING, RowFormat, pairs
from argosy.node.base.clock import Duration
from argosy.node.protocol.versions import OBJECTS_VERSION
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.commit.autocommit import check_version
from argosy.txn.client.context import Refusal
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import Row
from argosy.txn.protocol.errors import BadInput, BadType, VersionMismatch
from argosy.txn.protocol.mapping_keys import Key
lazy from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
lazy from argosy.api.coordination.leases import LeaseBase, keep_put
lazy from argosy.api.coordination.watch import new_watch
lazy from argosy.api.mapping.adds import CborItemAddition, JsonItemAddition
lazy from argosy.api.mapping.watch import AsyncMappingWatch
lazy from argosy.txn.leases.attachments import Lifetime, buffer_add
lazy from argosy.txn.leases.keeping import add_keeping
lazy from argosy.txn.leases.records import check_key_ttl
lazy from argosy.txn.protocol.counters import check_addition

MERGED_ROWS_MAX = 256  # in one transaction of `batch`


class AsyncObjectMapping[K: Key = Any, V = Any]:
    """A mapping of Python objects in key order, which `mapping(name)` of an async database or transaction returns.

    Await every method, also on a transaction, except `scan`, `keys`, `values`, `items` and `watch`, which are for
    `async for`. On a database, each call is one transaction, and each iteration reads one snapshot.
    """

    def __init__(self, owner: AsyncDatabase | AsyncTransaction, row_format: RowFormat) -> None:
        self._owner = owner
        self._reader, self._runner = owner._reader, owner._runner
        self._format = row_format

    @property
    def prefix(self) -> bytes:
        """The prefix of this mapping's rows in the database. The rest of a row's key is `argosy.pack(key)`."""
        return self._format.prefix

    def __repr__(self) -> str:
        return f"<argosy.AsyncObjectMapping {self._format.name!r}>"

    async def _check_codec(self, writing: bool = False) -> None:
        if not self._format.is_checked(self._owner._core, writing):
            await self._runner.run(self._format.check(self._reader, writing))

    async def _check_bounds(self, start: Key | None, end: Key | None) -> None:
        if start is not None or end is not None:
            await self._runner.run(self._format.check_bounds(self._owner._read_txn(), start, end))

    async def _encode(self, key: K, value: object) -> bytes:
        if not self._format.is_checked(self._owner._core, writing=True):
            self._format.encode_value(key, value)  # A value that is refused must not record a codec.
            await self._check_codec(writing=True)
        return self._format.encode_value(key, value)

    async def _merged(self, transaction: AsyncTransaction, rows: dict[bytes, bytes]) -> dict[bytes, bytes]:
        """Return new rows with the fields of the stored ones that the type does not know."""
        row_format, found = self._format, await transaction.get_many(rows)
        return {
            row_key: row_format.merge_value(row_format.decode_key(row_key), stored, data)
            for (row_key, data), stored in zip(rows.items(), found, strict=True)
        }

    async def _decode(self, key: K, data: bytes | None, default: Any = None) -> Any:
        if data is None:
            return default
        await self._check_codec()
        return self._format.decode_value(key, data)

    def _database(self, what: str, instead: str) -> AsyncDatabase:
        if not isinstance(self._owner, AsyncDatabase):
            raise BadInput(f"{what} needs the mapping of a database; in a transaction, {instead}")
        return self._owner

    # -- Reads -------------------------------------------------------------------------------------------------------

    @overload
    async def get(self, key: K, *, for_update: bool = False) -> V | None: ...

    @overload
    async def get[T](self, key: K, default: T, *, for_update: bool = False) -> V | T: ...

    async def get(self, key: K, default: Any = None, *, for_update: bool = False) -> Any:
        """Return the value of `key`, or `default`. In a transaction, `for_update` first locks the key."""
        row_key = self._format.encode_key(key)
        if not for_update:
            return await self._decode(key, await self._owner.get(row_key), default)
        if isinstance(self._owner, AsyncDatabase):
            raise BadInput("for_update locks a key until its transaction ends; call tx.mapping(name).get instead")
        return await self._decode(key, await self._owner.get(row_key, for_update=True), default)

    async def get_many(self, keys: Iterable[K]) -> list[V | None]:
        """Return the values of `keys` in the same order, from one snapshot. A missing key gives None."""
        if isinstance(keys, (str, bytes)):
            raise BadType(f"expected an iterable of keys, not the single key {keys!r}; put it in a list")
        wanted = list(keys)
        found = await self._owner.get_many(map(self._format.encode_key, wanted))
        return [await self._decode(key, data) for key, data in zip(wanted, found, strict=True)]

    async def get_versioned(self, key: K) -> tuple[V | None, int]:
        """Return the value of `key` and its version, or (None, 0) if the key does not exist."""
        data, version = await self._owner.get_versioned(self._format.encode_key(key))
        return await self._decode(key, data), version

    async def contains(self, key: K) -> bool:
        """Return whether `key` exists."""
        return await self._owner.get(self._format.encode_key(key)) is not None

    async def count(self, start: Key | None = None, end: Key | None = None, *, prefix: Key | None = None) -> int:
        """Return the number of items that `scan` would yield, without fetching them."""
        span = self._format.span(start, end, prefix)
        await self._check_bounds(start, end)
        return await self._owner.count(*span)

    async def is_empty(self) -> bool:
        """Return whether the mapping has no items. This reads at most one."""
        return not [row async for row in self._owner.scan(prefix=self.prefix, limit=1)]

    def scan(
        self,
        start: Key | None = None,
        end: Key | None = None,
        *,
        prefix: Key | None = None,
        after: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> _Decoded[tuple[K, V]]:
        """Iterate over the (key, value) pairs with `start <= key < end`, as `ObjectMapping.scan` does."""
        span, last = self._format.span(start, end, prefix), self._format.encode_after(after)
        rows = self._owner.scan(*span, after=last, reverse=reverse, limit=limit)
        return _Decoded(rows, self._format.decode_item, self, partial(self._check_bounds, start, end))

    def watch(
        self,
        key: Key | None = None,
        *,
        prefix: Key | None = None,
        start: Key | None = None,
        end: Key | None = None,
        after: int | None = None,
        previous: bool = False,
        progress: bool = False,
    ) -> AsyncMappingWatch[K, V]:
        """Watch items, as `ObjectMapping.watch` does: `async with mapping.watch() as watch:`."""
        if not isinstance(core := self._reader, KvDatabase):
            raise BadInput("a watch outlives a transaction; call db.mapping(name).watch(after=tx.timestamp) instead")
        if key is None:
            watch = new_watch(core, None, *self._format.span(start, end, prefix), None, after, previous, progress)
        elif (start, end, prefix) == (None, None, None):
            watch = new_watch(core, self._format.encode_key(key), None, None, None, after, previous, progress)
        else:
            raise BadInput("a watch takes either a key, or a span given by prefix, start or end, but not both")
        row_format = self._format
        return AsyncMappingWatch(
            self._runner,
            watch,
            core,
            row_format,
            bool(previous),
            lambda: row_format.check_bounds(core.begin(), start, end),
        )

    def keys(self) -> _Decoded[K]:
        """Iterate over the keys."""
        return _Decoded(self._owner.scan(prefix=self.prefix), lambda row: self._format.decode_key(row[0]))

    def values(self) -> _Decoded[V]:
        """Iterate over the values."""
        return _Decoded(self._owner.scan(prefix=self.prefix), lambda row: self._format.decode_item(row)[1], self)

    def items(self) -> _Decoded[tuple[K, V]]:
        """Iterate over the (key, value) pairs."""
        return self.scan()

    async def copy(self) -> dict[K, V]:
        """Return all items as a `dict` in memory, from one scan."""
        return {key: value async for key, value in self.scan()}

    def __aiter__(self) -> _Decoded[K]:
        return self.keys()

    async def __getitem__(self, key: K) -> V:
        value: V = await self.get(key, MISSING)
        if value is MISSING:
            raise KeyError(key)
        return value

    # -- Writes ------------------------------------------------------------------------------------------------------

    @checked_at_commit(calls_of_reader)
    async def put(
        self,
        key: K,
        value: V,
        *,
        if_version: int | None = None,
        lease: LeaseBase | int | None = None,
        ttl: Duration | None = None,
        keep_ttl: bool = False,
    ) -> int | None:
        """Set `key` to `value`, and return its new version, or None in a transaction.

        The options are those of a database's `put`. A transaction takes all but `if_version`.
        """
        row_format, owner = self._format, self._owner
        row_key, is_checked = row_format.encode_key(key), row_format.is_checked(owner._core, writing=True)
        data = row_format.encode_value(key, value) if is_checked else await self._encode(key, value)
        if if_version is not None:
            self._database("if_version", "compare the result of get_versioned")
        if row_format.must_merge:

            async def write(transaction: AsyncTransaction) -> AsyncTransaction:
                stored, version = await transaction.get_versioned(row_key)
                if if_version is not None and version != check_version(if_version):
                    raise VersionMismatch(stored, version)
                merged = row_format.merge_value(key, stored, data)
                if keep_ttl:
                    await transaction._runner.run(keep_put(transaction._txn, row_key, merged, lease, ttl))
                else:
                    transaction.put(row_key, merged, lease=lease, ttl=ttl)
                return transaction

            transaction = await owner._atomically(write)
            return None if transaction is owner else transaction.timestamp
        if isinstance(owner, AsyncDatabase):
            return await owner.put(row_key, data, if_version=if_version, lease=lease, ttl=ttl, keep_ttl=keep_ttl)
        if keep_ttl:
            await self._runner.run(keep_put(owner._txn, row_key, data, lease, ttl))
        else:
            owner.put(row_key, data, lease=lease, ttl=ttl)
        return None

    @checked_at_commit(calls_of_reader)
    async def add(
        self,
        key: K,
        amount: int = 1,
        *,
        minimum: int | None = None,
        maximum: int | None = None,
        ttl: Duration | None = None,
    ) -> int | Any:
        """Add to the integer at `key`, as `add` of a database or a transaction does. Only the first returns the sum.

        Adds neither conflict nor wait. An add locks the item and reads it only with a custom codec, with a type other
        than `int`, or with `ttl` in a transaction.
        """
        row_format, owner, core = self._format, self._owner, self._owner._core
        row_key, arguments = row_format.encode_key(key), check_addition(amount, minimum, maximum)
        lifetime = Lifetime(ttl=0.0 if ttl is None else check_key_ttl(ttl))
        await self._check_codec(writing=True)
        is_counter = row_format.has_counters
        kind = CborItemAddition if is_counter and row_format.codec_name == "cbor" else JsonItemAddition
        is_blind = is_counter and (ttl is None or isinstance(owner, AsyncDatabase))
        if is_blind and kind is CborItemAddition and core.context.cluster_version < OBJECTS_VERSION:
            is_blind = await self._runner.run(has_cluster_version(core, OBJECTS_VERSION))
        if is_blind and isinstance(owner, AsyncDatabase):
            return await self._runner.run(add_keeping(core, row_key, amount, lifetime, minimum, maximum, kind))
        if is_blind:
            buffer_add(owner._read_txn(), row_key, amount, minimum, maximum, kind)
            return None

        async def add_locked(transaction: AsyncTransaction) -> int | None:
            addition, stored = kind(*arguments), await transaction.get(row_key, for_update=True)
            value = stored if is_counter else repr(await self._decode(key, stored, 0)).encode()
            if (total := addition.added_to(value)) is None:  # The commit raises the error, as for any other add.
                transaction._txn.add_guard(Refusal(addition.refusal(row_key, value)))
                return None
            data = total if is_counter else row_format.encode_value(key, int(total))
            await transaction._runner.run(keep_put(transaction._txn, row_key, data, None, ttl))
            return addition.parse(total) if isinstance(owner, AsyncDatabase) else None

        return await owner._atomically(add_locked)

    async def ttl(self, key: K) -> float | None:
        """Return the seconds until `key` expires, `math.inf` if it is permanent, or None if it does not exist."""
        return await self._owner.ttl(self._format.encode_key(key))

    @checked_at_commit(calls_of_reader)
    async def expire(self, key: K, ttl: Duration) -> bool:
        """Delete `key` after `ttl` seconds, in place of any earlier TTL or lease. Returns whether the key exists."""
        return await self._owner.expire(self._format.encode_key(key), ttl)

    @checked_at_commit(calls_of_reader)
    async def persist(self, key: K) -> bool:
        """Remove any TTL or lease from `key`. Returns whether the key exists."""
        return await self._owner.persist(self._format.encode_key(key))

    @checked_at_commit(calls_of_reader)
    async def delete(self, key: K, *, if_version: int | None = None) -> None:
        """Delete `key` without reading it. A missing key is not an error. `if_version` is as for `put`."""
        row_key = self._format.encode_key(key)
        if isinstance(self._owner, AsyncDatabase) or if_version is not None:
            await self._database("if_version", "compare the result of get_versioned").delete(
                row_key, if_version=if_version
            )
        else:
            self._owner.delete(row_key)

    @checked_at_commit(calls_of_reader)
    async def delete_range(self, start: Key | None = None, end: Key | None = None, *, prefix: Key | None = None) -> int:
        """Delete the items that `scan` would yield, and return their number. Outside a transaction it is not atomic."""
        if start is None and end is None and prefix is None:
            raise BadInput("delete_range needs start, end or prefix; to delete every item, call clear")
        span = self._format.span(start, end, prefix)
        await self._check_bounds(start, end)
        return await self._owner.delete_range(*span)

    @overload
    async def pop(self, key: K) -> V: ...

    @overload
    async def pop[T](self, key: K, default: T) -> V | T: ...

    @checked_at_commit(calls_of_reader)
    async def pop(self, key: K, default: Any = MISSING) -> Any:
        """Delete `key` and return its value. If it is missing, return `default`, or raise KeyError without one."""
        row_key = self._format.encode_key(key)

        async def take(transaction: AsyncTransaction) -> Any:
            data = await transaction.get(row_key)
            if data is None and default is MISSING:
                raise KeyError(key)
            value = await self._decode(key, data, default)  # This comes first, so that an undecodable value is kept.
            if data is not None:
                transaction.delete(row_key)
            return value

        return await self._owner._atomically(take)

    @checked_at_commit(calls_of_reader)
    async def popitem(self, last: bool = True) -> tuple[K, V]:
        """Delete and return the item with the highest key, or the lowest if `last` is false. Raises KeyError."""

        async def take(transaction: AsyncTransaction) -> tuple[K, V]:
            rows = [row async for row in transaction.scan(prefix=self.prefix, reverse=last, limit=1)]
            if not rows:
                raise KeyError(f"mapping {self._format.name!r} is empty")
            await self._check_codec()
            item = self._format.decode_item(rows[0])
            transaction.delete(rows[0][0])
            return item

        return await self._owner._atomically(take)

    @checked_at_commit(calls_of_reader)
    async def setdefault(self, key: K, default: V | None = None) -> V:
        """Return the value of `key`. If it is missing, store and return `default`."""
        row_key = self._format.encode_key(key)

        async def get_or_put(transaction: AsyncTransaction) -> Any:
            data = await transaction.get(row_key)
            if data is not None:
                return await self._decode(key, data)
            transaction.put(row_key, await self._encode(key, default))
            return default

        if isinstance(self._owner, AsyncDatabase) and (data := await self._owner.get(row_key)) is not None:
            return cast(V, await self._decode(key, data))
        return cast(V, await self._owner._atomically(get_or_put))

    @checked_at_commit(calls_of_reader)
    async def update(self, items: Any = (), /, **named: Any) -> None:
        """Store all items or none. Takes the arguments of `dict.update`. Raises `BadInput` beyond one transaction."""
        if isinstance(items, AsyncObjectMapping):
            raise TypeError("update cannot read an async mapping; pass [item async for item in mapping.items()]")
        await self._check_codec(writing=True)
        rows = self._format.encode_update(items, named)

        async def write(transaction: AsyncTransaction) -> None:
            transaction._txn.write_many(await self._merged(transaction, rows) if self._format.must_merge else rows)

        await self._owner._atomically(write)

    @checked_at_commit(calls_of_reader)
    async def clear(self, *, atomic: bool = True) -> None:
        """Delete all items. Raises `BadInput` and deletes nothing if they exceed the limits of a transaction.

        With `atomic=False`, a database's mapping of any size is cleared in several transactions.
        """
        if atomic:
            await self._owner._atomically(lambda transaction: transaction.delete_range(prefix=self.prefix))
        else:
            await self._owner.delete_range(prefix=self.prefix)

    async def batch(
        self,
        items: Mapping[K, V] | Iterable[tuple[K, V]],
        progress: Callable[[int], None] | None = None,
        *,
        ttl: Duration | None = None,
    ) -> int:
        """Bulk-load any number of items, as a database's `batch` does, and return their number. It is not atomic."""
        database, encoder = self._database("batch", "call update"), self._format
        await self._check_codec(writing=True)
        rows = ((encoder.encode_key(key), encoder.encode_value(key, value)) for key, value in pairs(items, {}))
        held_back: list[Row] = []

        def replacing_rows() -> Iterator[Row]:  # `items` may itself read the first unknown field.
            for row in rows:
                if encoder.must_merge:
                    held_back.append(row)
                    return
                yield row

        async def write(transaction: AsyncTransaction, chunk: list[Row]) -> None:
            for row_key, data in (await self._merged(transaction, dict(chunk))).items():
                transaction.put(row_key, data, ttl=ttl)

        written = await database.batch(replacing_rows(), progress, ttl=ttl)
        for chunk in chunk_rows(chain(held_back, rows), MERGED_ROWS_MAX):
            await database.run(write, chunk)
            written += len(chunk)
            if progress is not None:
                progress(written)
        return written

    # -- Syntax that cannot be awaited -------------------------------------------------------------------------------

    def __setitem__(self, key: K, value: V) -> NoReturn:
        raise _not_awaitable("await mapping.put(key, value)")

    def __delitem__(self, key: K) -> NoReturn:
        raise _not_awaitable("await mapping.delete(key)")

    def __contains__(self, key: K) -> NoReturn:
        raise _not_awaitable("await mapping.contains(key)")

    def __iter__(self) -> NoReturn:
        raise _not_awaitable("async for key in mapping")

    def __or__(self, other: object) -> NoReturn:
        raise _not_awaitable("await mapping.copy() | other")

    def __ror__(self, other: object) -> NoReturn:
        raise _not_awaitable("other | await mapping.copy()")

    def __ior__(self, other: object) -> NoReturn:
        raise _not_awaitable("await mapping.update(other)")

    def __len__(self) -> NoReturn:
        raise _not_awaitable("await mapping.count()")

    def __bool__(self) -> NoReturn:
        raise _not_awaitable("await mapping.is_empty()")


def _not_awaitable(replacement: str) -> TypeError:
    return TypeError(f"this operation cannot be awaited, so an async mapping does not support it; use `{replacement}`")


class _Decoded[T]:
    """An async iterator that decodes each row of a scan. Unlike a generator, it can go on after a `DecodeError`.

    It awaits `prepare` before the scan, and checks the codec of the `unchecked` mapping at the first row.
    """

    def __init__(
        self,
        rows: AsyncGenerator[Row],
        decode: Callable[[Row], T],
        unchecked: AsyncObjectMapping | None = None,
        prepare: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self._rows, self._decode, self._unchecked, self._prepare = rows, decode, unchecked, prepare

    def __aiter__(self) -> _Decoded[T]:
        return self

    async def __anext__(self) -> T:
        if self._prepare is not None:
            await self._prepare()
            self._prepare = None
        row = await anext(self._rows)
        if self._unchecked is not None:
            await self._unchecked._check_codec()
            self._unchecked = None
        return self._decode(row)

    async def aclose(self) -> None:
        """End the scan."""
        self._prepare = None
        await self._rows.aclose()
