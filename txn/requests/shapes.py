"""The methods that follow from the shape of a request: one key, several keys, a span or a wrapped query.

These classes have no fields, so they do not change the encoding. A message declares the annotated fields itself.
A mixin must precede `RangeCommand` or `RangeQuery` in the bases.
"""

from collections.abc import Sequence

from argosy.node.base.permissions import KeyAccess
from argosy.ranges.state.requests import RangeCommand, RangeQuery
from argosy.ranges.state.split_finder import KeyedRequest
from argosy.ranges.state.timestamp_cache import RangeLeaderState
lazy from argosy.node.base.footprint import Footprint

SHORT_READ_KEYS_MAX = 64  # A read of up to this many keys is answered regardless of the step's scan budget.


class AtKey:
    """A mixin for requests that go to the range of one key."""

    __slots__ = ()
    key: bytes

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the key is in [start, end)."""
        return start <= self.key < end


class AtSpanStart:
    """A mixin for requests that go to the range in which their span begins."""

    __slots__ = ()
    start: bytes

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the span begins in [start, end). It may continue in another range."""
        return start <= self.start < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the key at which the span begins as both bounds, because its extent is not known in advance."""
        return self.start, self.start


class ReadsSpan(AtSpanStart):
    """A mixin for requests whose sender must be allowed to read all of [start, end)."""

    __slots__ = ()
    end: bytes

    def key_access(self) -> KeyAccess:
        """Return the span."""
        return KeyAccess(spans=((self.start, self.end),))


class KeyWrite(AtKey, RangeCommand, KeyedRequest):
    """A command that registers an in-flight write of one key."""

    __slots__ = ()

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the key as both the lowest and the highest key."""
        return self.key, self.key

    def release(self, leader_state: RangeLeaderState, commit_ts: int, key_commit_ts: Sequence[int]) -> Sequence[bytes]:
        """Unregister the in-flight write, and return its key if it has waiters."""
        return (self.key,) if leader_state.release_write(self.key, commit_ts) else ()


class SnapshotQuery(RangeQuery):
    """A query at `read_ts`. If that is 0, the serving node fetches a timestamp."""

    __slots__ = ()
    read_ts: int

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Whether the serving node must fetch the read timestamp."""
        return not self.read_ts


class PointRead(SnapshotQuery, KeyedRequest):
    """A query for several keys of one range, in any order."""

    __slots__ = ()
    keys: tuple[bytes, ...]

    def key_access(self) -> KeyAccess:
        """Return the keys."""
        return KeyAccess(self.keys)

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Whether the read has enough keys to be subject to the step's scan budget."""
        return len(self.keys) > SHORT_READ_KEYS_MAX

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether all keys are in [start, end)."""
        return start <= min(self.keys) and max(self.keys) < end

    def key_bounds(self) -> tuple[bytes, bytes]:
        """Return the lowest and the highest key."""
        return min(self.keys), max(self.keys)


class WrappingQuery(RangeQuery):
    """A query that is routed, authorized and scheduled like the one that it wraps."""

    __slots__ = ()
    query: RangeQuery

    def key_access(self) -> KeyAccess | None:
        """Return the keys or the span of the wrapped query."""
        return self.query.key_access()

    @property
    def needs_timestamp(self) -> bool:  # type: ignore[override]
        """Whether the serving node must fetch the read timestamp."""
        return self.query.needs_timestamp

    @property
    def is_long(self) -> bool:  # type: ignore[override]
        """Whether the wrapped query may visit many keys."""
        return self.query.is_long

    def footprint(self) -> Footprint:
        """Return that of the wrapped query."""
        return self.query.footprint()

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the wrapped query belongs to the range [start, end)."""
        return self.query.within(start, end)
