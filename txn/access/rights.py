"""The spans of range keys that a user's roles cover."""

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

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
)
from argosy.ranges.placement.protocol.access import Grant, User
from argosy.txn.leases.records import ATTACHMENTS_START, ID_BYTES, LEASE_OWNER_SHIFT, RECORDS_START, is_attachable
from argosy.txn.recipes.names import ADVISORY_LOCKS, KINDS, LOCK, NAME_END, kind_prefix

_RECORDS: Final = COORDINATION_SPACE + RECORDS_START
_ATTACHMENTS: Final = COORDINATION_SPACE + ATTACHMENTS_START
_MAPPINGS: Final = USER_SPACE + b"\xfe\x20"  # argosy/api/mapping/rows.py defines this format, which never changes.
_ETCD_COMPACTION: Final = (ETCD_SPACE, ETCD_SPACE + b"\x00")  # Every read of an etcd revision needs this key.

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


class Rights:
    """The keys that one user may read and write. Writing includes reading. This does not apply to an admin."""

    def __init__(self, user: User) -> None:
        self.is_admin, self.number = user.is_admin, user.number
        writable = [span for grant in user.grants if grant.role == "write" for span in _spans_of(grant)]
        self.first_lease_id = user.number << LEASE_OWNER_SHIFT if writable else 0
        if writable:
            owner = self.first_lease_id.to_bytes(ID_BYTES)[: ID_BYTES - LEASE_OWNER_SHIFT // 8]
            writable += [_prefix_span(_RECORDS + owner), _prefix_span(_ATTACHMENTS + owner)]
        self.writable = SpanSet(writable)
        granted = [span for grant in user.grants for span in _spans_of(grant)]
        self.readable = SpanSet([*writable, *granted, *([_ETCD_COMPACTION] if granted else [])])

    def refused_action(self, access: KeyAccess) -> str:
        """Return the first part of an access that is not permitted, such as "read key 'a'", or an empty string."""
        for key, value in access.writes:
            if not self.writable.has_key(key):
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


def _spans_of(grant: Grant) -> list[Span]:
    """Return the spans of a role. A prefix also covers the etcd keys, mappings and recipes whose names have it."""
    if grant.scope == "all":
        return [(USER_SPACE, MAX_KEY)]
    if grant.scope == "sql":
        return [_prefix_span(SQL_SPACE), _prefix_span(COORDINATION_SPACE + kind_prefix(LOCK) + ADVISORY_LOCKS.encode())]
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
