"""`ObjectMapping`, the mapping of the sync API, and its views."""

from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, MutableMapping, ValuesView
from operator import itemgetter
from typing import Any, Self, overload

from argosy.api.blocking import blocking, finish
from argosy.api.mapping.asynchronous import AsyncObjectMapping
from argosy.api.mapping.rows import MISSING, RowFormat
from argosy.txn.client.transaction import Row
from argosy.txn.protocol.mapping_keys import Key
lazy from argosy.api.asynchronous import AsyncTransaction
lazy from argosy.api.mapping.watch import MappingWatch
lazy from argosy.api.sync import KeyValueBase


class ObjectMapping[K: Key = Any, V = Any](MutableMapping[K, V]):
    """A mapping of Python objects in key order, which `mapping(name)` of a database or transaction returns.

    On a database, each call is one transaction, and each iteration reads one snapshot. On a transaction, all calls are
    part of it. Reading a value returns a new copy, so a change to the copy must be assigned to the key again.
    """

    def __init__(self, owner: KeyValueBase, row_format: RowFormat) -> None:
        self._owner = owner
        self._format = row_format

    @property
    def _twin(self) -> AsyncObjectMapping[K, V]:
        return AsyncObjectMapping(self._owner._twin, self._format)  # The owner has a new twin after a fork.

    def _check_codec(self) -> None:
        if not self._format.is_checked(self._owner._core):
            finish(self._twin._check_codec())

    @property
    def prefix(self) -> bytes:
        """The prefix of this mapping's rows in the database. The rest of a row's key is `argosy.pack(key)`."""
        return self._format.prefix

    def __repr__(self) -> str:
        return f"<argosy.ObjectMapping {self._format.name!r}>"

    # -- Reads -------------------------------------------------------------------------------------------------------

    @overload
    def get(self, key: K, *, for_update: bool = False) -> V | None: ...

    @overload
    def get[T](self, key: K, default: T, *, for_update: bool = False) -> V | T: ...

    def get(self, key: K, default: Any = None, *, for_update: bool = False) -> Any:
        """Return the value of `key`, or `default`. In a transaction, `for_update` first locks the key."""
        if for_update:
            return finish(self._twin.get(key, default, for_update=True))
        data = self._owner.get(self._format.encode_key(key))
        if data is None:
            return default
        if not self._format.is_checked(self._owner._core):
            self._check_codec()
        return self._format.decode_value(key, data)

    get_many = blocking(AsyncObjectMapping[K, V].get_many)
    get_versioned = blocking(AsyncObjectMapping[K, V].get_versioned)
    count = blocking(AsyncObjectMapping[K, V].count)
    ttl = blocking(AsyncObjectMapping[K, V].ttl)

    def scan(
        self,
        start: Key | None = None,
        end: Key | None = None,
        *,
        prefix: Key | None = None,
        after: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[tuple[K, V]]:
        """Iterate over the (key, value) pairs with `start <= key < end`, in key order or in reverse.

        A bound of None is unbounded, and `limit` caps the number of items. `prefix` is a str, bytes or tuple, and
        restricts the scan to keys of that type that start with it. With `after`, the scan continues behind that key, in
        its own direction. An item that cannot be decoded raises `DecodeError`, after which the iterator can go on.
        """
        span, last = self._format.span(start, end, prefix), self._format.encode_after(after)
        finish(self._twin._check_bounds(start, end))
        return map(
            self._format.decode_item, self._checked(self._owner.scan(*span, after=last, reverse=reverse, limit=limit))
        )

    def _checked(self, rows: Iterator[Row]) -> Iterator[Row]:
        def check_at_first() -> Iterator[Row]:
            if (first := next(rows, None)) is not None:
                self._check_codec()
                yield first
            yield from rows

        return rows if self._format.is_checked(self._owner._core) else check_at_first()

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
    ) -> MappingWatch[K, V]:
        """Watch all items, or `key`, or the items that `scan` would yield: `with mapping.watch() as watch:`.

        The other arguments are those of a database's `watch`. The changes have decoded keys and values.
        """
        return MappingWatch(
            self._twin.watch(
                key, prefix=prefix, start=start, end=end, after=after, previous=previous, progress=progress
            )
        )

    def keys(self) -> KeysView[K]:
        """Return a view of the keys."""
        return _Keys(self)

    def values(self) -> ValuesView[V]:
        """Return a view of the values. Iterating over it is one scan."""
        return _Values(self)

    def items(self) -> ItemsView[K, V]:
        """Return a view of the (key, value) pairs. Iterating over it is one scan."""
        return _Items(self)

    def copy(self) -> dict[K, V]:
        """Return all items as a `dict` in memory, from one scan. `mapping | other` and `other | mapping` do so too."""
        return dict(self.scan())

    def __or__(self, other: Mapping[K, V]) -> dict[K, V]:
        if not isinstance(other, Mapping):
            return NotImplemented
        return self.copy() | dict(other.items())

    def __ror__(self, other: Mapping[K, V]) -> dict[K, V]:
        if not isinstance(other, Mapping):
            return NotImplemented
        return dict(other.items()) | self.copy()

    def __getitem__(self, key: K) -> V:
        value: V = self.get(key, MISSING)
        if value is MISSING:
            raise KeyError(key)
        return value

    def __contains__(self, key: Any) -> bool:
        return self._format.encode_key(key) in self._owner

    def __iter__(self) -> Iterator[K]:
        return map(self._format.decode_key, map(itemgetter(0), self._owner.scan(prefix=self.prefix)))

    def __reversed__(self) -> Iterator[K]:
        return map(self._format.decode_key, map(itemgetter(0), self._owner.scan(prefix=self.prefix, reverse=True)))

    def __len__(self) -> int:
        return self.count()

    def __bool__(self) -> bool:
        return bool(list(self._owner.scan(prefix=self.prefix, limit=1)))

    # -- Writes ------------------------------------------------------------------------------------------------------

    put = blocking(AsyncObjectMapping[K, V].put)
    add = blocking(AsyncObjectMapping[K, V].add)
    expire = blocking(AsyncObjectMapping[K, V].expire)
    persist = blocking(AsyncObjectMapping[K, V].persist)
    delete = blocking(AsyncObjectMapping[K, V].delete)
    delete_range = blocking(AsyncObjectMapping[K, V].delete_range)
    batch = blocking(AsyncObjectMapping[K, V].batch)
    popitem = blocking(AsyncObjectMapping[K, V].popitem)
    update = blocking(AsyncObjectMapping[K, V].update)
    clear = blocking(AsyncObjectMapping[K, V].clear)

    def __setitem__(self, key: K, value: V) -> None:
        self.put(key, value)

    def __delitem__(self, key: K) -> None:
        row_key = self._format.encode_key(key)

        async def remove(transaction: AsyncTransaction) -> None:
            if await transaction.get(row_key) is None:
                raise KeyError(key)
            transaction.delete(row_key)

        finish(self._owner._twin._atomically(remove))

    @overload
    def pop(self, key: K) -> V: ...

    @overload
    def pop[T](self, key: K, default: T) -> V | T: ...

    def pop(self, key: K, default: Any = MISSING) -> Any:
        """Delete `key` and return its value. If it is missing, return `default`, or raise KeyError without one."""
        return finish(self._twin.pop(key, default))

    def setdefault(self, key: K, default: V | None = None) -> V:
        """Return the value of `key`. If it is missing, store and return `default`."""
        return finish(self._twin.setdefault(key, default))

    def __ior__(self, items: Mapping[K, V] | Iterable[tuple[K, V]]) -> Self:
        self.update(items)
        return self


class _View:
    """The base of the views. The standard views would count all keys for `bool`, and get each value separately."""

    _mapping: ObjectMapping

    def __bool__(self) -> bool:
        return bool(self._mapping)


class _Keys(_View, KeysView[Any]):
    def __reversed__(self) -> Iterator[Any]:
        return self._mapping.__reversed__()


class _Values(_View, ValuesView[Any]):
    def __iter__(self) -> Iterator[Any]:
        return map(itemgetter(1), self._mapping.scan())

    def __reversed__(self) -> Iterator[Any]:
        return map(itemgetter(1), self._mapping.scan(reverse=True))

    def __contains__(self, value: object) -> bool:
        return value in iter(self)


class _Items(_View, ItemsView[Any, Any]):
    def __iter__(self) -> Iterator[tuple[Any, Any]]:
        return self._mapping.scan()

    def __reversed__(self) -> Iterator[tuple[Any, Any]]:
        return self._mapping.scan(reverse=True)
