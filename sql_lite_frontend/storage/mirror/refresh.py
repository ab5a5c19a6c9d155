"""The update of sections to the catalog version of a snapshot, and to a transaction's own writes (rule SC2)."""

from collections.abc import Mapping
from typing import NamedTuple, cast

from argosy.node.base.coroutine import Coro
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.mirror.sections import Kind, Section
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
lazy from argosy.sql.storage.mirror.change_log import read_log
lazy from argosy.txn.protocol.catalog_log import Change, keys_between


class _Committed(NamedTuple):
    version: bytes | None
    section: Section[object]


class CatalogMirror:
    """The committed section of each kind that an engine has used last. It never holds an uncommitted write."""

    def __init__(self) -> None:
        self._latest: dict[Kind[object], _Committed] = {}
        self._log: list[Change] = []
        self._log_read_for: bytes | None = None  # the version for which the log was read last

    def section[T](self, kind: Kind[T], version: bytes | None, snapshot: KvTransaction) -> Coro[Section[T]]:
        """Return a section as of a read-only `snapshot`, whose catalog has `version`."""
        known = self._latest.get(kind)
        section = Section(kind) if known is None else cast(Section[T], known.section)
        changed = None if known is None else (yield from self._changed_keys(known.version, version, snapshot))
        if changed is None:
            section = yield from _scanned_again(section, snapshot)
        elif keys := sorted({each for each in changed if each.startswith(kind.prefix)}):
            section = section.with_values(dict(zip(keys, (yield from snapshot.get_many(keys)), strict=True)))
        self._latest[kind] = _Committed(version, section)
        return section

    def follow(self, version: bytes | None, snapshot: KvTransaction) -> Coro[None]:
        """Update the sections in use as far as the log allows, so that no later statement has a backlog to work off."""
        for kind, known in list(self._latest.items()):
            if (yield from self._changed_keys(known.version, version, snapshot)) is not None:
                yield from self.section(kind, version, snapshot)

    def _changed_keys(self, old: bytes | None, new: bytes | None, snapshot: KvTransaction) -> Coro[list[bytes] | None]:
        if old == new:
            return []
        if keys_between(self._log, new, old) is None:
            yield from self.log_up_to(new, snapshot.database)
        return keys_between(self._log, new, old)

    def log_up_to(self, version: bytes | None, database: KvDatabase) -> Coro[list[Change]]:
        """Return the log as it was at some time since a version was committed. It is read once for each version."""
        if version != self._log_read_for:
            self._log = yield from read_log(database)
            self._log_read_for = version
        return self._log


def _scanned_again[T](section: Section[T], snapshot: KvTransaction) -> Coro[Section[T]]:
    prefix = section.kind.prefix
    # A scan of a created database returns its keys with the prefix of that database.
    skipped = len(snapshot.range_key(prefix)) - len(snapshot.keyspace.prefix) - len(prefix)
    values: dict[bytes, bytes | None] = {each.key: None for each in section.entries()}
    for key, value in (yield from snapshot.scan(prefix, prefix_end(prefix))):
        values[key[skipped:]] = value
    return section.with_values(values)


class Overlay:
    """A committed section with the writes of one transaction, each of which it decodes only once."""

    def __init__(self, committed: Section[object]) -> None:
        self.committed = committed
        self._section = committed
        self._writes: Mapping[bytes, bytes | None] = {}

    def with_writes(self, writes: Mapping[bytes, bytes | None]) -> Section[object]:
        """Return the section with exactly these writes. A rollback to a savepoint may have undone earlier ones."""
        undone = {key: self.committed.stored(key) for key in self._writes if key not in writes}
        self._section = self._section.with_values({**undone, **writes})
        self._writes = writes
        return self._section
