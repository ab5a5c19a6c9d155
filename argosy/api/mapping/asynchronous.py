"""`AsyncObjectMapping`, the mapping of the async API. Its methods mirror those of `argosy/api/mapping/sync.py`."""

from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, NoReturn, cast, overload

from argosy.api.awaiting import calls_of_reader, checked_at_commit
from argosy.api.mapping.rows import CLEAR_BATCH_KEYS, MISSING, RowFormat
from argosy.api.mapping.watch import AsyncMappingWatch, prepare_watch
from argosy.node.base.clock import Duration
from argosy.txn.protocol.mapping_keys import Key
lazy from argosy.api.asynchronous import AsyncKeyValueBase, AsyncTransaction


class AsyncObjectMapping[K: Key = Any, V = Any]:
    """A mapping of Python objects in key order, which `mapping(name)` of an async database or transaction returns.

    Await every method, also on a transaction, except `scan`, `keys`, `values`, `items` and `watch`, which are for
    `async for`. On a database, each call is one transaction, and each iteration reads one snapshot.
    """

    def __init__(self, owner: "AsyncKeyValueBase", row_format: RowFormat) -> None:
        self._owner = owner
        self._reader = owner._reader
        self._format = row_format

    @property
    def prefix(self) -> bytes:
        """The prefix of this mapping's rows in the database. The rest of a row's key is `argosy.pack(key)`."""
        return self._format.prefix

    def __repr__(self) -> str:
        return f"<argosy.AsyncObjectMapping {self._format.name!r}>"

    # -- Reads -------------------------------------------------------------------------------------------------------

    @overload
    async def get(self, key: K) -> V | None: ...

    @overload
    async def get[T](self, key: K, default: T) -> V | T: ...

    async def get(self, key: K, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        data = await self._owner.get(self._format.encode_key(key))
        return default if data is None else self._format.decode_value(key, data)

    async def contains(self, key: K) -> bool:
        """Return whether `key` exists."""
        return await self._owner.get(self._format.encode_key(key)) is not None

    async def count(self, start: Key | None = None, end: Key | None = None, *, prefix: Key | None = None) -> int:
        """Return the number of items that `scan` would yield, without fetching them."""
        return await self._owner.count(*self._format.span(start, end, prefix))

    async def is_empty(self) -> bool:
        """Return whether the mapping has no items. This reads at most one."""
        return not [row async for row in self._owner.scan(prefix=self.prefix, limit=1)]

    def scan(
        self,
        start: Key | None = None,
        end: Key | None = None,
        *,
        prefix: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> AsyncIterator[tuple[K, V]]:
        """Iterate over the (key, value) pairs with `start <= key < end`, in key order or in reverse.

        A bound of None is unbounded, and `limit` caps the number of items. `prefix` is a str, bytes or tuple, and
        restricts the scan to keys of that type that start with it.
        """
        rows = self._owner.scan(*self._format.span(start, end, prefix), reverse=reverse, limit=limit)
        return _Decoded(rows, self._format.decode_item)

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
    ) -> AsyncMappingWatch:
        """Watch all items, or `key`, or the items that `scan` would yield: `async with mapping.watch() as watch:`.

        The other arguments are those of a database's `watch`. The changes have decoded keys and values.
        """
        owner, span = self._owner, (start, end, prefix)
        return AsyncMappingWatch(
            owner._runner, *prepare_watch(self._reader, self._format, key, span, after, previous, progress)
        )

    def keys(self) -> AsyncIterator[K]:
        """Iterate over the keys."""
        return _Decoded(self._owner.scan(prefix=self.prefix), lambda row: self._format.decode_key(row[0]))

    def values(self) -> AsyncIterator[V]:
        """Iterate over the values."""
        return _Decoded(self._owner.scan(prefix=self.prefix), lambda row: self._format.decode_item(row)[1])

    def items(self) -> AsyncIterator[tuple[K, V]]:
        """Iterate over the (key, value) pairs."""
        return self.scan()

    async def copy(self) -> dict[K, V]:
        """Return all items as a `dict` in memory, from one scan."""
        return {key: value async for key, value in self.scan()}

    def __aiter__(self) -> AsyncIterator[K]:
        return self.keys()

    async def __getitem__(self, key: K) -> V:
        value: V = await self.get(key, MISSING)
        if value is MISSING:
            raise KeyError(key)
        return value

    # -- Writes ------------------------------------------------------------------------------------------------------

    @checked_at_commit(calls_of_reader)
    async def put(self, key: K, value: V, *, ttl: Duration | None = None, keep_ttl: bool = False) -> None:
        """Set `key` to `value`. With `ttl`, the item is deleted after that many seconds, unless it is written again.

        With `keep_ttl`, an existing item keeps its TTL, and only a new one gets `ttl`.
        """
        write = self._owner._put_keeping if keep_ttl else self._owner._write
        await write(self._format.encode_key(key), self._format.encode_value(key, value), ttl=ttl)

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
    async def delete(self, key: K) -> None:
        """Delete `key` without reading it. A missing key is not an error."""
        await self._owner._write(self._format.encode_key(key), None)

    @overload
    async def pop(self, key: K) -> V: ...

    @overload
    async def pop[T](self, key: K, default: T) -> V | T: ...

    @checked_at_commit(calls_of_reader)
    async def pop(self, key: K, default: Any = MISSING) -> Any:
        """Delete `key` and return its value. If it is missing, return `default`, or raise KeyError without one."""
        row_key = self._format.encode_key(key)

        async def take(transaction: "AsyncTransaction") -> Any:
            data = await transaction.get(row_key)
            if data is None:
                if default is MISSING:
                    raise KeyError(key)
                return default
            value = self._format.decode_value(key, data)  # This comes first, so that an undecodable value is kept.
            transaction.delete(row_key)
            return value

        return await self._owner._atomically(take)

    @checked_at_commit(calls_of_reader)
    async def popitem(self, last: bool = True) -> tuple[K, V]:
        """Delete and return the item with the highest key, or the lowest if `last` is false. Raises KeyError."""

        async def take(transaction: "AsyncTransaction") -> tuple[K, V]:
            rows = [row async for row in transaction.scan(prefix=self.prefix, reverse=last, limit=1)]
            if not rows:
                raise KeyError(f"mapping {self._format.name!r} is empty")
            item = self._format.decode_item(rows[0])
            transaction.delete(rows[0][0])
            return item

        return await self._owner._atomically(take)

    @checked_at_commit(calls_of_reader)
    async def setdefault(self, key: K, default: V | None = None) -> V:
        """Return the value of `key`. If it is missing, store and return `default`."""
        row_key = self._format.encode_key(key)

        async def get_or_put(transaction: "AsyncTransaction") -> Any:
            data = await transaction.get(row_key)
            if data is not None:
                return self._format.decode_value(key, data)
            transaction.put(row_key, self._format.encode_value(key, default))
            return default

        return cast(V, await self._owner._atomically(get_or_put))

    @checked_at_commit(calls_of_reader)
    async def update(self, items: Any = (), /, **named: Any) -> None:
        """Store all items or none. Takes the arguments of `dict.update`. Raises `BadInput` beyond one transaction."""
        if isinstance(items, AsyncObjectMapping):
            raise TypeError("update cannot read an async mapping; pass [item async for item in mapping.items()]")
        rows = self._format.encode_update(items, named)

        async def write(transaction: "AsyncTransaction") -> None:
            transaction._txn.write_many(rows)

        await self._owner._atomically(write)

    @checked_at_commit(calls_of_reader)
    async def clear(self, *, atomic: bool = True) -> None:
        """Delete all items. Raises `BadInput` and deletes nothing if they exceed the limits of a transaction.

        With `atomic=False`, a database's mapping of any size is cleared in several transactions.
        """
        if atomic:
            await self._owner._atomically(lambda transaction: transaction.delete_range(prefix=self.prefix))
            return
        start: bytes | None = b""
        while start is not None:
            start = await self._owner._atomically(partial(self._delete_from, start, CLEAR_BATCH_KEYS))

    async def _delete_from(self, start: bytes, limit: int, transaction: "AsyncTransaction") -> bytes | None:
        """Delete up to `limit` rows. Returns the key at which to continue, or None at the end."""
        row_keys = [key async for key, _ in transaction.scan(start, prefix=self.prefix, limit=limit)]
        transaction._txn.write_many(dict.fromkeys(row_keys))
        return row_keys[-1] if len(row_keys) == limit else None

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
    """An async iterator that decodes each row of a scan."""

    def __init__(self, rows: AsyncIterator[tuple[bytes, bytes]], decode: Callable[[tuple[bytes, bytes]], T]) -> None:
        self._rows = rows
        self._decode = decode

    def __aiter__(self) -> "_Decoded[T]":
        return self

    async def __anext__(self) -> T:
        return self._decode(await anext(self._rows))
