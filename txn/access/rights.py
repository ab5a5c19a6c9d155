"""The spans of range keys that a user's roles and grants cover."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from argosy.node.base.permissions import KeyAccess
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import (
    CODEC_RECORDS,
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
from argosy.ranges.base.sql_layout import (
    CatalogPart,
    part_key,
)
from argosy.ranges.placement.protocol.access import Grant, User
from argosy.txn.leases.records import ATTACHMENTS_START, ID_BYTES, LEASE_OWNER_SHIFT, RECORDS_START, is_attachable
from argosy.txn.protocol.key_names import MAPPINGS, name_key
from argosy.txn.recipes.names import ADVISORY_LOCKS, BACKUP_LOCK, KINDS, LOCK, NAME_END, kind_prefix, name_prefix

_RECORDS: Final = COORDINATION_SPACE + RECORDS_START
_ATTACHMENTS: Final = COORDINATION_SPACE + ATTACHMENTS_START
_ETCD_COMPACTION: Final = (ETCD_SPACE, ETCD_SPACE + b"\x00")  # Every read of an etcd revision needs this key.

ADVISORY_LOCK_KEYS: Final = COORDINATION_SPACE + kind_prefix(LOCK) + ADVISORY_LOCKS.encode()
_BACKUP_LOCK: Final = COORDINATION_SPACE + name_prefix(LOCK, BACKUP_LOCK)
_NEXT_ID: Final = SQL_SPACE + part_key(CatalogPart.NEXT_ID)
_WRITE_TABLE: Final = (
    "write SQL data on this connection, which needs all of SELECT, INSERT, UPDATE and DELETE on the table; the "
    "PostgreSQL port accepts each privilege by itself"
)

Span = tuple[bytes, bytes]
# The function takes whether the access is a write, and a key. It returns a granted span around the key, or None.
FindGrant = Callable[[bool, bytes], Span | None]


class SpanSet:
    """A union of [start, end) spans. For a key outside them, `find` may supply another, which is then kept."""

    def __init__(self, spans: Iterable[Span], find: Callable[[bytes], Span | None] | None = None) -> None:
        self._bounds: list[bytes] = []  # starts and ends in turn, ascending
        self._find = find
        for start, end in spans:
            self._add(start, end)

    def _add(self, start: bytes, end: bytes) -> None:
        first = bisect_left(self._bounds, start)
        last = bisect_right(self._bounds, end)
        self._bounds[first:last] = [bound for bound, index in ((start, first), (end, last)) if index % 2 == 0]

    def _extend_to(self, key: bytes) -> bool:
        span = None if self._find is None else self._find(key)
        if span is not None:
            assert span[0] <= key < span[1], "a span that was found for a key holds that key"
            self._add(*span)
        return span is not None

    def has_key(self, key: bytes) -> bool:
        """Return whether the key lies in one of the spans."""
        return bisect_right(self._bounds, key) % 2 == 1 or self._extend_to(key)

    def has_span(self, start: bytes, end: bytes) -> bool:
        """Return whether all of [start, end) is covered."""
        while self.has_key(start):
            start = self._bounds[bisect_right(self._bounds, start)]
            if end <= start:
                return True
        return False


class Rights:
    """The keys that one user may read and write. Writing includes reading. This does not apply to an admin."""

    def __init__(self, user: User, find_grant: FindGrant | None = None) -> None:
        self.is_admin, self.number = user.is_admin, user.number
        writable = [span for grant in user.grants if grant.role == "write" for span in _spans_of(grant)]
        writable = without_prefixes(writable, [_BACKUP_LOCK])
        self.depends_on_grants = user.sql is not None and not user.writes_all_tables
        self.reads_by_role_id = 0 if user.sql is None or user.reads_all_tables else user.sql.id
        self.first_lease_id = user.number << LEASE_OWNER_SHIFT if writable or find_grant else 0
        if self.first_lease_id:
            owner = self.first_lease_id.to_bytes(ID_BYTES)[: ID_BYTES - LEASE_OWNER_SHIFT // 8]
            writable += [prefix_span(_RECORDS + owner), prefix_span(_ATTACHMENTS + owner)]
        self.writable = SpanSet(writable, partial(find_grant, True) if find_grant else None)
        granted = [span for grant in user.grants for span in _spans_of(grant)]
        readable = [*writable, *granted, *_descriptions(user.grants), *([_ETCD_COMPACTION] if granted else [])]
        self.readable = SpanSet(readable, partial(find_grant, False) if find_grant else None)

    def refused_action(self, access: KeyAccess) -> str:
        """Return the first part of an access that is not permitted, such as "read key 'a'", or an empty string."""
        for key, value in access.writes:
            if not self.writable.has_key(key):
                if self.depends_on_grants and any(each == _NEXT_ID or is_pinnable(each) for each, _ in access.writes):
                    return "change the schema on this connection; connect to the PostgreSQL port instead"
                if self.depends_on_grants and key.startswith(SQL_SPACE):
                    return _WRITE_TABLE
                return f"write {_describe(key)}"
            if value is not None and key.startswith(COORDINATION_SPACE):
                if key.startswith(_RECORDS):
                    return "write the record of a lease"
                # The cluster deletes the key that an attachment row names, with its own rights.
                if key.startswith(_ATTACHMENTS) and not (is_attachable(value) and self.writable.has_key(value)):
                    return f"attach {_describe(value)} to a lease"
        for start, end in access.write_spans:
            if not self.writable.has_span(start, end):
                is_table = self.depends_on_grants and start.startswith(SQL_SPACE)
                return _WRITE_TABLE if is_table else f"write {_describe_span(start, end)}"
        for key in access.reads:
            if not self.readable.has_key(key):
                return f"read {_describe(key)}"
        for start, end in access.spans:
            if not self.readable.has_span(start, end):
                return f"read {_describe_span(start, end)}"
        return ""


def without_prefixes(spans: Iterable[Span], prefixes: Iterable[bytes]) -> list[Span]:
    """Return the parts of some spans whose keys have none of `prefixes`."""
    holes = sorted(map(prefix_span, prefixes))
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
        return [prefix_span(SQL_SPACE), prefix_span(ADVISORY_LOCK_KEYS)]
    kinds = () if NAME_END in grant.prefix else KINDS
    spaces = [USER_SPACE, LOCK_MARKS, ETCD_SPACE, *[COORDINATION_SPACE + kind_prefix(kind) for kind in kinds]]
    escaped = grant.prefix.replace(b"\x01", b"\x01\x02").replace(b"\x00", b"\x01\x01")  # as the names of mappings are
    prefixes = [space + grant.prefix for space in spaces] + [MAPPINGS + escaped, CODEC_RECORDS + escaped]
    return list(map(prefix_span, prefixes))


def _descriptions(grants: Iterable[Grant]) -> list[Span]:
    """Return the descriptions of the mappings whose items a role covers by their bytes. It needs them to read those."""
    prefixes = [USER_SPACE + each.prefix for each in grants if each.scope == "prefix"]
    names = [each[len(MAPPINGS) :] for each in prefixes if each.startswith(MAPPINGS) or MAPPINGS.startswith(each)]
    return [prefix_span(CODEC_RECORDS + each[: each.find(0) + 1 or None]) for each in names]


def prefix_span(prefix: bytes) -> Span:
    """Return the span of the keys that have a prefix."""
    return prefix, after_prefix(prefix)


def _describe(key: bytes) -> str:
    """Name a range key as its user knows it."""
    if key.startswith((MAPPINGS, ETCD_SPACE)):
        return name_key(key)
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
    if start.startswith(MAPPINGS):
        return f"all keys from {name_key(start)} to {name_key(end) if end.startswith(USER_SPACE) else 'the end'}"
    last = f"'{format_key(end[1:])}'" if end.startswith(USER_SPACE) else "the end"
    return f"all keys from '{format_key(start[1:])}' to {last}"
