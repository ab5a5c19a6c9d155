"""The spans of range keys that a user's roles and grants cover."""

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from argosy.node.base.permissions import KeyAccess
from argosy.ranges.base.keys import (
    COORDINATION_SPACE,
    ETCD_SPACE,
    LOCK_MARKS,
    MAX_KEY,
    SQL_SPACE,
    USER_SPACE,
    format_key,
    format_range_key,
    is_pinnable,
)
from argosy.ranges.placement.protocol.access import AccessRules, Grant, User
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.privileges import catalog_key
from argosy.txn.leases.records import ATTACHMENTS_START, ID_BYTES, LEASE_OWNER_SHIFT, RECORDS_START, is_attachable
from argosy.txn.recipes.names import ADVISORY_LOCKS, BACKUP_LOCK, KINDS, LOCK, NAME_END, kind_prefix, name_prefix

_RECORDS: Final = COORDINATION_SPACE + RECORDS_START
_ATTACHMENTS: Final = COORDINATION_SPACE + ATTACHMENTS_START
_MAPPINGS: Final = USER_SPACE + b"\xfe\x20"  # argosy/api/mapping/rows.py defines this format, which never changes.
_ETCD_COMPACTION: Final = (ETCD_SPACE, ETCD_SPACE + b"\x00")  # Every read of an etcd revision needs this key.

_ADVISORY_LOCKS: Final = COORDINATION_SPACE + kind_prefix(LOCK) + ADVISORY_LOCKS.encode()
_BACKUP_LOCK: Final = COORDINATION_SPACE + name_prefix(LOCK, BACKUP_LOCK)
# Parts of the catalog, by their numbers in sql_lite_frontend/storage/key_encoding.py.
_LOGIN_PARTS: Final = (1, 21, 30, 31)  # the next id, the defaults of the cluster, and the names of its databases
_CLUSTER_PARTS: Final = (3, 9, 10, 32, 41)  # These lie in the default database's catalog, but concern all databases.
_NOTIFICATIONS_PART: Final = 50
_NEXT_ID: Final = SQL_SPACE + catalog_key(0, 1)

Span = tuple[bytes, bytes]


class SpanSet:
    """A union of [start, end) spans."""

    def __init__(self, spans: Iterable[Span]) -> None:
        self._bounds: list[bytes] = []  # starts and ends in turn, ascending
        for start, end in sorted(spans):
            if self._bounds and start <= self._bounds[-1]:
                self._bounds[-1] = max(self._bounds[-1], end)
            else:
                self._bounds += [start, end]

    def has_key(self, key: bytes) -> bool:
        """Return whether the key lies in one of the spans."""
        return bisect_right(self._bounds, key) % 2 == 1

    def has_span(self, start: bytes, end: bytes) -> bool:
        """Return whether all of [start, end) is covered."""
        index = bisect_right(self._bounds, start)
        return index % 2 == 1 and end <= self._bounds[index]

    def covered_until(self, key: bytes) -> bytes:
        """Return the end of the span that holds a key, or else the key."""
        index = bisect_right(self._bounds, key)
        return self._bounds[index] if index % 2 else key


class LayeredSpans(SpanSet):
    """The union of some spans with a large set that many users share."""

    def __init__(self, spans: Iterable[Span], shared: SpanSet) -> None:
        super().__init__(spans)
        self._shared = shared

    def has_key(self, key: bytes) -> bool:
        """Return whether the key lies in one of the spans."""
        return bisect_right(self._bounds, key) % 2 == 1 or self._shared.has_key(key)

    def has_span(self, start: bytes, end: bytes) -> bool:
        """Return whether all of [start, end) is covered."""
        while self.has_key(start):
            start = max(self.covered_until(start), self._shared.covered_until(start))
            if end <= start:
                return True
        return False


class GrantedSpans(NamedTuple):
    """The spans that the grants of SQL add to a user's roles. Those in `shared` can be read and written."""

    readable: Sequence[Span] = ()
    writable: Sequence[Span] = ()
    shared: SpanSet | None = None


NO_GRANTS: Final = GrantedSpans()


class Rights:
    """The keys that one user may read and write. Writing includes reading. This does not apply to an admin."""

    def __init__(self, user: User, from_sql: GrantedSpans = NO_GRANTS) -> None:
        self.is_admin, self.number = user.is_admin, user.number
        writable = [span for grant in user.grants if grant.role == "write" for span in _spans_of(grant)]
        writable = [*_without(writable, [_BACKUP_LOCK]), *from_sql.writable]
        self.depends_on_grants = user.sql is not None and not user.writes_all_tables
        self.first_lease_id = user.number << LEASE_OWNER_SHIFT if writable else 0
        if writable:
            owner = self.first_lease_id.to_bytes(ID_BYTES)[: ID_BYTES - LEASE_OWNER_SHIFT // 8]
            writable += [_prefix_span(_RECORDS + owner), _prefix_span(_ATTACHMENTS + owner)]
        span_set = SpanSet if from_sql.shared is None else partial(LayeredSpans, shared=from_sql.shared)
        self.writable = span_set(writable)
        granted = [span for grant in user.grants for span in _spans_of(grant)]
        self.readable = span_set([*writable, *granted, *from_sql.readable, *([_ETCD_COMPACTION] if granted else [])])

    def refused_action(self, access: KeyAccess) -> str:
        """Return the first part of an access that is not permitted, such as "read key 'a'", or an empty string."""
        for key, value in access.writes:
            if not self.writable.has_key(key):
                if self.depends_on_grants and any(each == _NEXT_ID or is_pinnable(each) for each, _ in access.writes):
                    return "change the schema on this connection; connect to the PostgreSQL port instead"
                return f"write {_describe(key)}"
            if value is not None and key.startswith(COORDINATION_SPACE):
                if key.startswith(_RECORDS):
                    return "write the record of a lease"
                # The cluster deletes the key that an attachment row names, with its own rights.
                if key.startswith(_ATTACHMENTS) and not (is_attachable(value) and self.writable.has_key(value)):
                    return f"attach {_describe(value)} to a lease"
        for start, end in access.write_spans:
            if not self.writable.has_span(start, end):
                return f"write {_describe_span(start, end)}"
        for key in access.reads:
            if not self.readable.has_key(key):
                return f"read {_describe(key)}"
        for start, end in access.spans:
            if not self.readable.has_span(start, end):
                return f"read {_describe_span(start, end)}"
        return ""


def client_spans(databases: Mapping[int, DatabaseGrants], rules: AccessRules, role_id: int) -> GrantedSpans:
    """Return the spans of a client that runs its own SQL. They include no write of a catalog (rule AC2)."""
    readable = _sql_spans(catalog_key(0, part) for part in _LOGIN_PARTS)
    writable: list[Span] = []
    shared = [SQL_SPACE + catalog_key(0, part) for part in _CLUSTER_PARTS]
    for database_id, grants in databases.items():
        storage = grants.for_client(rules, role_id)
        if storage is None:
            continue
        readable += _without(_sql_spans([catalog_key(database_id)]), () if database_id else shared)
        readable += _sql_spans(storage.readable)
        if storage.writable:
            writable += _sql_spans([*storage.writable, catalog_key(database_id, _NOTIFICATIONS_PART)])
        if storage.writable and database_id:  # The names of the default database's locks have no prefix of their own.
            writable.append(_prefix_span(b"%s%d/" % (_ADVISORY_LOCKS, database_id)))
    return GrantedSpans(readable, writable)


def unrecorded_spans(databases: Mapping[int, DatabaseGrants]) -> SpanSet:
    """Return the SQL keys that belong to no record, such as the catalogs and unpublished storage."""
    recorded = [SQL_SPACE + each for grants in databases.values() for each in grants.storage]
    return SpanSet(_without([_prefix_span(SQL_SPACE)], recorded))


def gateway_spans(
    databases: Mapping[int, DatabaseGrants], rules: AccessRules, role_id: int, unrecorded: SpanSet
) -> GrantedSpans:
    """Return the spans of a SQL gateway: all of SQL, except the storage that the role cannot need (rule AC3)."""
    readable: list[Span] = []
    writable = [_prefix_span(_ADVISORY_LOCKS)]
    for grants in databases.values():
        storage = grants.for_gateway(rules, role_id)
        readable += _sql_spans(storage.readable)
        writable += _sql_spans(storage.writable)
    return GrantedSpans(readable, writable, unrecorded)


def _sql_spans(prefixes: Iterable[bytes]) -> list[Span]:
    return [_prefix_span(SQL_SPACE + each) for each in prefixes]


def _without(spans: Iterable[Span], prefixes: Iterable[bytes]) -> list[Span]:
    """Return the parts of some spans whose keys have none of `prefixes`."""
    holes = sorted(map(_prefix_span, prefixes))
    parts = []
    for start, end in spans:
        for hole_start, hole_end in holes:
            parts.append((start, min(hole_start, end)))
            start = max(start, hole_end)
        parts.append((start, end))
    return [(start, end) for start, end in parts if start < end]


def _spans_of(grant: Grant) -> list[Span]:
    """Return the spans of a role. A prefix also covers the etcd keys, mappings and recipes whose names have it."""
    if grant.scope == "all":
        return [(USER_SPACE, MAX_KEY)]
    if grant.scope == "sql":
        return [_prefix_span(SQL_SPACE), _prefix_span(_ADVISORY_LOCKS)]
    kinds = () if NAME_END in grant.prefix else KINDS
    spaces = [USER_SPACE, LOCK_MARKS, ETCD_SPACE, *[COORDINATION_SPACE + kind_prefix(kind) for kind in kinds]]
    return [_prefix_span(space + grant.prefix) for space in spaces] + [_mappings_span(grant.prefix)]


def _mappings_span(name_prefix: bytes) -> Span:
    """Return the rows of the mappings whose names have a prefix. A name is stored escaped, after two fixed bytes."""
    return _prefix_span(_MAPPINGS + name_prefix.replace(b"\x01", b"\x01\x02").replace(b"\x00", b"\x01\x01"))


def _prefix_span(prefix: bytes) -> Span:
    stem = prefix.rstrip(b"\xff")
    return prefix, stem[:-1] + bytes((stem[-1] + 1,))


def _describe(key: bytes) -> str:
    """Name a range key as its user knows it."""
    if key.startswith(USER_SPACE):
        return f"key '{format_key(key[1:])}'"
    if key.startswith(SQL_SPACE):
        return "SQL data"
    for prefix in (_RECORDS, _ATTACHMENTS):
        if key.startswith(prefix):
            lease_id = key[len(prefix) :][:ID_BYTES]
            return f"lease {int.from_bytes(lease_id)}" if lease_id else "the list of all leases"
    for kind in KINDS:
        prefix = COORDINATION_SPACE + kind_prefix(kind)
        if key.startswith(prefix):
            name = key[len(prefix) :].partition(NAME_END)[0]
            return f"{kind} '{format_key(name)}'" if name else f"every {kind}"
    return f"key '{format_range_key(key)}'"


def _describe_span(start: bytes, end: bytes) -> str:
    if not start.startswith(USER_SPACE) or end == start + b"\x00":
        return _describe(start)
    last = f"'{format_key(end[1:])}'" if end.startswith(USER_SPACE) else "the end"
    return f"all keys from '{format_key(start[1:])}' to {last}"
