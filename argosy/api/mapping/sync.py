"""`ObjectMapping`, the mapping of the sync API, and its views."""

from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, MutableMapping, ValuesView
from functools import partial
from typing import Any, Self, cast, overload

from argosy.api.mapping.rows import CLEAR_BATCH_KEYS, MISSING, RowFormat
from argosy.api.mapping.watch import MappingWatch, prepare_watch
from argosy.node.base.clock import Duration
from argosy.txn.protocol.mapping_keys import Key
lazy from argosy.api.sync import KeyValueBase, Transaction


class ObjectMapping[K: Key = Any, V = Any](MutableMapping[K, V]):
    """A mapping of Python objects in key order, which `mapping(name)` of a database or transaction returns.

    On a database, each call is one transaction, and each iteration reads one snapshot. On a transaction, all calls are
    part of it. Reading a value returns a new copy, so a change to the copy must be assigned to the key again.
    """

    def __init__(self, owner: "KeyValueBase", row_format: RowFormat) -> None:
        self._owner = owner
        self._format = row_format

    @property
    def prefix(self) -> bytes:
        """The prefix of this mapping's rows in the database. The rest of a row's key is `argosy.pack(key)`."""
        return self._format.prefix

    def __repr__(self) -> str:
        return f"<argosy.ObjectMapping {self._format.name!r}>"

    # -- Reads -------------------------------------------------------------------------------------------------------

    @overload
    def get(self, key: K) -> V | None: ...

    @overload
    def get[T](self, key: K, default: T) -> V | T: ...

    def get(self, key: K, default: Any = None) -> Any:
        """Return the value of `key`, or `default` if the key does not exist."""
        data = self._owner.get(self._format.encode_key(key))
        return default if data is None else self._format.decode_value(key, data)

    def scan(
        self,
        start: Key | None = None,
        end: Key | None = None,
        *,
        prefix: Key | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[tuple[K, V]]:
        """Iterate over the (key, value) pairs with `start <= key < end`, in key order or in reverse.

        A bound of None is unbounded, and `limit` caps the number of items. `prefix` is a str, bytes or tuple, and
        restricts the scan to keys of that type that start with it.
        """
        rows = self._owner.scan(*self._format.span(start, end, prefix), reverse=reverse, limit=limit)
        return map(self._format.decode_item, rows)

    def count(self, start: Key | None = None, end: Key | None = None, *, prefix: Key | None = None) -> int:
        """Return the number of items that `scan` would yield, without fetching them."""
        return self._owner.count(*self._format.span(start, end, prefix))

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
    ) -> MappingWatch:
        """Watch all items, or `key`, or the items that `scan` would yield: `with mapping.watch() as watch:`.

        The other arguments are those of a database's `watch`. The changes have decoded keys and values.
        """
        owner, span = self._owner, (start, end, prefix)
        return MappingWatch(
            owner._runner, *prepare_watch(owner._reader, self._format, key, span, after, previous, progress)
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
        return (self._format.decode_key(key) for key, _ in self._owner.scan(prefix=self.prefix))

    def __reversed__(self) -> Iterator[K]:
        return (self._format.decode_key(key) for key, _ in self._owner.scan(prefix=self.prefix, reverse=True))

    def __len__(self) -> int:
        return self.count()

    def __bool__(self) -> bool:
        return bool(list(self._owner.scan(prefix=self.prefix, limit=1)))

    # -- Writes ------------------------------------------------------------------------------------------------------

    def put(self, key: K, value: V, *, ttl: Duration | None = None, keep_ttl: bool = False) -> None:
        """Set `key` to `value`. With `ttl`, the item is deleted after that many seconds, unless it is written again.

        With `keep_ttl`, an existing item keeps its TTL, and only a new one gets `ttl`.
        """
        write = self._owner._put_keeping if keep_ttl else self._owner.put
        write(self._format.encode_key(key), self._format.encode_value(key, value), ttl=ttl)

    def ttl(self, key: K) -> float | None:
        """Return the seconds until `key` expires, `math.inf` if it is permanent, or None if it does not exist."""
        return self._owner.ttl(self._format.encode_key(key))

    def expire(self, key: K, ttl: Duration) -> bool:
        """Delete `key` after `ttl` seconds, in place of any earlier TTL or lease. Returns whether the key exists."""
        return self._owner.expire(self._format.encode_key(key), ttl)

    def persist(self, key: K) -> bool:
        """Remove any TTL or lease from `key`. Returns whether the key exists."""
        return self._owner.persist(self._format.encode_key(key))

    def delete(self, key: K) -> None:
        """Delete `key` without reading it. Unlike with `del`, a missing key is not an error."""
        self._owner.delete(self._format.encode_key(key))

    def __setitem__(self, key: K, value: V) -> None:
        self.put(key, value)

    def __delitem__(self, key: K) -> None:
        row_key = self._format.encode_key(key)

        def remove(transaction: "Transaction") -> None:
            if row_key not in transaction:
                raise KeyError(key)
            transaction.delete(row_key)

        self._owner._atomically(remove)

    @overload
    def pop(self, key: K) -> V: ...

    @overload
    def pop[T](self, key: K, default: T) -> V | T: ...

    def pop(self, key: K, default: Any = MISSING) -> Any:
        """Delete `key` and return its value. If it is missing, return `default`, or raise KeyError without one."""
        row_key = self._format.encode_key(key)

        def take(transaction: "Transaction") -> Any:
            data = transaction.get(row_key)
            if data is None:
                if default is MISSING:
                    raise KeyError(key)
                return default
            value = self._format.decode_value(key, data)  # This comes first, so that an undecodable value is kept.
            transaction.delete(row_key)
            return value

        return self._owner._atomically(take)

    def popitem(self, last: bool = True) -> tuple[K, V]:
        """Delete and return the item with the highest key, or the lowest if `last` is false. Raises KeyError."""

        def take(transaction: "Transaction") -> tuple[K, V]:
            for row in transaction.scan(prefix=self.prefix, reverse=last, limit=1):
                item = self._format.decode_item(row)
                transaction.delete(row[0])
                return item
            raise KeyError(f"mapping {self._format.name!r} is empty")

        return self._owner._atomically(take)

    def setdefault(self, key: K, default: V | None = None) -> V:
        """Return the value of `key`. If it is missing, store and return `default`."""
        row_key = self._format.encode_key(key)

        def get_or_put(transaction: "Transaction") -> Any:
            data = transaction.get(row_key)
            if data is not None:
                return self._format.decode_value(key, data)
            transaction.put(row_key, self._format.encode_value(key, default))
            return default

        return cast(V, self._owner._atomically(get_or_put))

    def update(self, items: Any = (), /, **named: Any) -> None:
        """Store all items or none. Takes the arguments of `dict.update`. Raises `BadInput` beyond one transaction."""
        rows = self._format.encode_update(items, named)
        self._owner._atomically(lambda transaction: transaction._txn.write_many(rows))

    def __ior__(self, items: Mapping[K, V] | Iterable[tuple[K, V]]) -> Self:
        self.update(items)
        return self

    def clear(self, *, atomic: bool = True) -> None:
        """Delete all items. Raises `BadInput` and deletes nothing if they exceed the limits of a transaction.

        With `atomic=False`, a database's mapping of any size is cleared in several transactions.
        """
        if atomic:
            self._owner._atomically(lambda transaction: transaction.delete_range(prefix=self.prefix))
            return
        start: bytes | None = b""
        while start is not None:
            start = self._owner._atomically(partial(self._delete_from, start, CLEAR_BATCH_KEYS))

    def _delete_from(self, start: bytes, limit: int, transaction: "Transaction") -> bytes | None:
        """Delete up to `limit` rows. Returns the key at which to continue, or None at the end."""
        row_keys = [key for key, _ in transaction.scan(start, prefix=self.prefix, limit=limit)]
        transaction._txn.write_many(dict.fromkeys(row_keys))
        return row_keys[-1] if len(row_keys) == limit else None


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
        return (value for _, value in self._mapping.scan())

    def __reversed__(self) -> Iterator[Any]:
        return (value for _, value in self._mapping.scan(reverse=True))

    def __contains__(self, value: object) -> bool:
        return value in iter(self)


class _Items(_View, ItemsView[Any, Any]):
    def __iter__(self) -> Iterator[tuple[Any, Any]]:
        return self._mapping.scan()

    def __reversed__(self) -> Iterator[tuple[Any, Any]]:
        return self._mapping.scan(reverse=True)
