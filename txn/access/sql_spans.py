"""The spans that the grants of SQL open to a role, found key by key (rules AC2 and AC3).

A lookup consults only the database that holds the key, so its cost does not depend on the grants of the others.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from argosy.node.base.permissions import KeyAccess
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import (
    DEFAULT_DATABASE_ID,
    PRIVATE_CLUSTER_PARTS,
    PUBLIC_CLUSTER_PARTS,
    CatalogPart,
    catalog_key,
    part_key,
)
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.txn.access.grants import DatabaseGrants, Storage
from argosy.txn.access.rights import ADVISORY_LOCK_KEYS, Span, prefix_span, without_prefixes

_LOGIN_SPANS: Final = tuple(prefix_span(SQL_SPACE + part_key(part)) for part in PUBLIC_CLUSTER_PARTS)
_HIDDEN_PREFIXES: Final = tuple(SQL_SPACE + part_key(part) for part in PRIVATE_CLUSTER_PARTS)


class Place(NamedTuple):
    """The span of a prefix with its database, or the gap between two prefixes with None."""

    span: Span
    database_id: int | None


class PrefixIndex:
    """The databases of some prefixes of range keys, none of which begins with another."""

    def __init__(self) -> None:
        self._database_ids: dict[bytes, int] = {}
        self._sorted: list[bytes] = []

    def add(self, prefix: bytes, database_id: int) -> None:
        """Assign a prefix to a database."""
        if prefix not in self._database_ids:
            self._sorted.insert(bisect_right(self._sorted, prefix), prefix)
        self._database_ids[prefix] = database_id

    def remove(self, prefix: bytes) -> None:
        """Remove a prefix, if it is present."""
        if self._database_ids.pop(prefix, None) is not None:
            del self._sorted[bisect_right(self._sorted, prefix) - 1]

    def locate(self, key: bytes) -> Place:
        """Return the place of a key. The outermost gaps end with the SQL key space."""
        start, end = prefix_span(SQL_SPACE)
        position = bisect_right(self._sorted, key)
        if position:
            prefix = self._sorted[position - 1]
            if key.startswith(prefix):
                return Place(prefix_span(prefix), self._database_ids[prefix])
            start = prefix_span(prefix)[1]
        return Place((start, self._sorted[position] if position < len(self._sorted) else end), None)


class SqlSpans:
    """An index of the keys of the managed `databases`, which all users of a node share."""

    def __init__(self) -> None:
        self.databases: Mapping[int, DatabaseGrants] = {}
        self._storage = PrefixIndex()
        self._created = PrefixIndex()  # the catalogs and the advisory locks of created databases

    def update(self, databases: Mapping[int, DatabaseGrants]) -> None:
        """Follow the databases that have changed."""
        for database_id in self.databases.keys() | databases.keys():
            old = self.databases.get(database_id)
            new = databases.get(database_id)
            if old is new:
                continue
            before = old.storage if old else frozenset()
            after = new.storage if new else frozenset()
            for each in before - after:
                self._storage.remove(SQL_SPACE + each)
            for each in sorted(after - before):
                self._storage.add(SQL_SPACE + each, database_id)
            for each in (SQL_SPACE + catalog_key(database_id), _advisory_locks(database_id)) if database_id else ():
                if new:
                    self._created.add(each, database_id)
                else:
                    self._created.remove(each)
        self.databases = databases

    def storage_in(self, access: KeyAccess) -> Iterator[tuple[int, bytes]]:
        """Yield the database and the prefix of each recorded storage that a request reads, perhaps repeatedly."""
        start = end = b""
        for key, last in chain(((key, key) for key in access.reads), access.spans):
            while key.startswith(SQL_SPACE):
                if not start <= key < end:
                    (start, end), database_id = self._storage.locate(key)
                    if database_id is not None:
                        yield database_id, start.removeprefix(SQL_SPACE)
                if last <= end:
                    break
                key = end

    def for_gateway(self, rules: AccessRules, role_id: int, is_write: bool, key: bytes) -> Span | None:
        """Return a permitted span around a key. A gateway gets all of SQL, except storage that the role cannot need."""
        span, database_id = self._storage.locate(key)
        if database_id is None:
            return _span_around(key, [span, prefix_span(ADVISORY_LOCK_KEYS)])
        return span if _has(self.databases[database_id].for_gateway(rules, role_id), span, is_write) else None

    def for_client(self, rules: AccessRules, role_id: int, is_write: bool, key: bytes) -> Span | None:
        """Return a permitted span around a key. A client that runs its own SQL can write no catalog."""
        if not is_write and (login := _span_around(key, _LOGIN_SPANS)):
            return login
        span, storage_database_id = self._storage.locate(key)
        database_id = storage_database_id or self._created.locate(key).database_id or DEFAULT_DATABASE_ID
        grants = self.databases.get(database_id)
        storage = None if grants is None else grants.for_client(rules, role_id)
        if storage is None:
            return None
        if storage_database_id is not None:
            return span if _has(storage, span, is_write) else None
        spans = []
        if not is_write:
            spans += without_prefixes([_catalog_span(database_id)], () if database_id else _HIDDEN_PREFIXES)
        if storage.writable:
            spans.append(_catalog_span(database_id, CatalogPart.NOTIFICATIONS))
        if storage.writable and database_id:  # The names of the default database's locks have no prefix of their own.
            spans.append(prefix_span(_advisory_locks(database_id)))
        return _span_around(key, spans)


def _has(storage: Storage, span: Span, is_write: bool) -> bool:
    return span[0].removeprefix(SQL_SPACE) in (storage.writable if is_write else storage.readable)


def _span_around(key: bytes, spans: Iterable[Span]) -> Span | None:
    return next(((start, end) for start, end in spans if start <= key < end), None)


def _catalog_span(database_id: int, *parts: CatalogPart) -> Span:
    return prefix_span(SQL_SPACE + catalog_key(database_id, *parts))


def _advisory_locks(database_id: int) -> bytes:
    return b"%s%d/" % (ADVISORY_LOCK_KEYS, database_id)
