"""What a transaction needs of the catalog, so that only a schema change which concerns it aborts it.

A transaction reads the catalog version, and commits with it in its read set. If the version has changed, the
transaction compares the descriptors of the tables whose keys it has used at the two snapshots, and goes on with the new
version if they are equal. docs/internals/schema-changes.md gives the argument.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TypeVar

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.catalog import Schema, SchemaCache
from argosy.sql.storage.key_encoding import (
    VERSION_BYTES,
    VERSION_KEY,
    new_version,
    prefix_end,
    storage_prefix_of,
    table_key,
    table_prefix,
    view_key,
)
from argosy.sql.storage.unpublished.transaction import published
from argosy.txn.client.commit.committer import conflict_error
from argosy.txn.client.context import Revalidation
from argosy.txn.client.reads.pinned import PinnedKey
from argosy.txn.client.transaction import KvTransaction, ScanPage
from argosy.txn.client.txn_state import ReadSet, TxnState

T = TypeVar("T")
CatalogQuery = Callable[[KvTransaction], Coro[object]]


class CatalogDependency(Revalidation):
    """The dependency of one attempt on the catalog.

    1. `_version` is the committed catalog version at the snapshot `_ts`. The attempt has used no descriptor that
       differs from those of that version, except for its own changes.
    2. `searches` and `queries` hold reads of the catalog whose results must not change. The first are those of
       `find_in_catalog`. The others follow from the schemas in `_used`, are added only when the version has changed,
       and have a name that avoids repeats.
    3. A version that the attempt has written itself names a cached schema. It is `_outdated` once another transaction
       has changed the catalog, and must then neither be used nor be committed.
    """

    def __init__(self, schemas: SchemaCache, pinned: PinnedKey) -> None:
        self.key, self._pinned = pinned.key, pinned
        self.newest: Schema | None = None  # the last result of `current`
        self.searches: list[CatalogQuery] = []
        self.queries: dict[object, CatalogQuery] = {}
        self.recheck_constraints: Callable[[], Coro[None]] | None = None
        self._schemas = schemas
        self._version: bytes | None = None
        self._ts = 0
        self._used: dict[Schema, None] = {}
        self._outdated: tuple[bytes | None, ...] = ()

    def current(self, transaction: KvTransaction) -> Coro[Schema]:
        """Return the schema that the transaction sees. It reads the version once per snapshot."""
        state = transaction.state
        if state.on_snapshot is not None:
            yield from state.ensure_start_ts()
        if state.start_ts != self._ts or not self._ts:
            yield from self.read(transaction, state.earlier_reads)
        if self._outdated:
            self.replace_outdated_version(transaction)
        schema = self._schemas.of(state.writes.get(self.key, self._version))
        self._used[schema], self.newest = None, schema
        return schema

    def is_changed(self, transaction: KvTransaction) -> bool:
        """Return whether the transaction's own changes, or their rollback, have outdated `newest`."""
        return self.newest is None or transaction.state.writes.get(self.key, self._version) != self.newest.version

    def pinned_schema(self, state: TxnState) -> tuple[Schema, int] | None:
        """Return the schema that the attempt's next snapshot has if that is not above the returned timestamp."""
        pin, schema = self._pinned.current, self._schemas.latest
        if pin is None or state.start_ts or state.before_snapshot is not None or self.key in state.writes:
            return None
        is_same = pin.value == schema.version and (not self._ts or pin.value == self._version)
        return (schema, pin.until_ts) if is_same and len(pin.value or b"") == VERSION_BYTES else None

    def confirm(self, schema: Schema, state: TxnState) -> None:
        """Record that the attempt's snapshot has the `pinned_schema`."""
        self._version, self._ts, self._used[schema] = schema.version, state.start_ts, None
        state.reads[self.key] = None

    def read(self, transaction: KvTransaction, earlier: Sequence[ReadSet]) -> Coro[None]:
        """Read the committed version. Raises Aborted if a schema change since the last read concerns the attempt."""
        state = transaction.state
        version = yield from self._pinned.read(state)
        if self._ts and version != self._version:
            self._add_queries(transaction, earlier)
            snapshots = [transaction.database.read_at(each) for each in (self._ts, state.start_ts)]
            for query in (*self.searches, *self.queries.values()):
                before, after = yield from Gather(tuple(map(query, snapshots)))
                if before != after:
                    raise conflict_error(self.key)
            if version is None and state.writes:  # The database was dropped, but its catalog is not purged yet.
                raise conflict_error(self.key)
            self._outdated += tuple(each.version for each in self._used)
            self._used = {}
            self.replace_outdated_version(transaction)
        self._version, self._ts = version, state.start_ts

    def replace_outdated_version(self, transaction: KvTransaction) -> None:
        """Write another catalog version if the attempt's own is outdated, as it can be after ROLLBACK TO."""
        writes = transaction.state.writes
        if self.key in writes and writes[self.key] in self._outdated:
            transaction.put(VERSION_KEY, new_version(transaction.database.router.rng))

    def recheck(self, transaction: KvTransaction) -> Coro[None]:
        """Repeat the checks of constraints that have scanned other rows."""
        if self.recheck_constraints is not None:
            yield from self.recheck_constraints()

    def _add_queries(self, transaction: KvTransaction, earlier: Sequence[ReadSet]) -> None:
        """Add the queries for the tables whose keys the attempt has read, locked or written, and for their views."""
        state = transaction.state
        writes = state.recent_writes
        used = _storage_of(key for keys in (writes, *(each.keys for each in earlier)) for key in keys)
        used |= _storage_of(() if state.locks is None else state.locks.wanted)
        shrunk = _storage_of(key for key, value in writes.items() if value is None)
        spans = [span for each in earlier for span in each.spans]
        for schema in self._used:
            names = set(schema.views)
            for table in filter(None, schema.tables.values()):
                prefix = SQL_SPACE + table_prefix(table.storage_id)
                if state.is_large and transaction.first_write(prefix, prefix_end(prefix)) is not None:
                    used.add(prefix)
                    shrunk.add(prefix)  # Only reading the whole temporary file could rule that out.
                if prefix in used or any(start < prefix_end(prefix) and prefix < end for start, end in spans):
                    self.queries[table_key(table.name)] = partial(_stored, table_key(table.name))
                    names.add(table.name)
                if prefix in shrunk:
                    self.queries["references", table.name] = partial(_foreign_keys_to, table.name)
            for view in () if state.is_read_committed else filter(None, schema.views.values()):
                if not view.dependencies or names.intersection(view.dependencies):
                    self.queries[view_key(view.name)] = partial(_stored, view_key(view.name))


def find_in_catalog(
    transaction: KvTransaction, prefix: bytes, select: Callable[[bytes, bytes], T | None], end: bytes = b""
) -> Coro[list[T]]:
    """Return what `select` makes of each key with `prefix` and its value, unless that is None.

    With an `end`, it visits the keys from `prefix` up to there instead.
    The transaction depends only on that result, whereas a scan would conflict with every change under the prefix.
    """

    def search(snapshot: KvTransaction) -> Coro[list[T]]:
        found, page = list[T](), ScanPage([], prefix)
        while page.resume_key is not None:
            page = yield from snapshot.peek_page(page.resume_key, end or prefix_end(prefix), SCAN_ROWS_MAX, False)
            found += [each for key, value in page.rows if (each := select(key, value)) is not None]
        return found

    dependency = published(transaction).state.revalidation
    assert isinstance(dependency, CatalogDependency), "only a statement searches the catalog"
    dependency.searches.append(search)
    return search(transaction)


def _storage_of(range_keys: Iterable[bytes]) -> set[bytes]:
    return {SQL_SPACE + storage_prefix_of(key[1:]) for key in range_keys if key.startswith(SQL_SPACE)}


def _stored(key: bytes, snapshot: KvTransaction) -> Coro[object]:
    return snapshot.get(key)


def _foreign_keys_to(name: str, snapshot: KvTransaction) -> Coro[object]:
    return [(child.id, key) for child, key in (yield from Schema(caching=False).referencing(snapshot, name))]
