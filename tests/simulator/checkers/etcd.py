"""Checks of etcd revisions, responses and events against the versions that were applied."""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest

from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.base.timestamp import LOGICAL_MAX
from argosy.ranges.state.version_rows import (
    VERSION_TXN_ID,
    VERSION_VALUE,
)
from argosy.testing.checkers.history import Operation, Violation
from argosy.txn.etcd.model import DELETE, PUT, Event, KeyValue, WatchResponse
from argosy.txn.etcd.rows import revision_of, unpack


@dataclass(frozen=True, slots=True)
class RevisionOp(Operation):
    """A request that succeeded at `revision`. `keys` is what it showed of some keys at `keys_revision`."""

    revision: int
    keys_revision: int
    keys: Mapping[bytes, KeyValue | None]

    def describe(self) -> str:
        """Describe the revision."""
        return f"revision {self.revision}"


@dataclass(slots=True)
class EventHistory:
    """The responses of one watch of [start, end) from `start_revision` on, with previous values."""

    start: bytes
    end: bytes
    start_revision: int
    responses: list[WatchResponse] = field(default_factory=list)

    @property
    def position(self) -> int:
        """The revision up to which the watch has reported."""
        return self.responses[-1].revision if self.responses else self.start_revision - 1


def check_real_time_order(operations: Sequence[RevisionOp]) -> None:
    """Check that no two requests have the same revision, and that one that began after another has a higher one."""
    latest: RevisionOp | None = None  # among those with lower revisions, the one that began last
    for operation in sorted(operations, key=lambda each: each.revision):
        if latest is not None and operation.end < latest.begin:
            raise Violation(f"revisions are not in real-time order: {operation} ended before {latest} began")
        if latest is None or operation.begin > latest.begin:
            latest = operation
    if len({each.revision for each in operations}) < len(operations):
        raise Violation("two requests have the same revision")


class EventLog:
    """All versions of the etcd key space as events. The constructor checks rule G1, and the envelopes."""

    def __init__(self, versions: Mapping[bytes, Mapping[int, bytes]]) -> None:
        self._by_key: dict[bytes, list[Event]] = {}
        writers: dict[int, bytes] = {}
        for range_key, rows in versions.items():
            if range_key[:1] != ETCD_SPACE:
                continue
            key, old = range_key[1:], None
            for commit_ts, row in sorted(rows.items()):
                if commit_ts & LOGICAL_MAX or writers.setdefault(commit_ts, row[VERSION_TXN_ID]) != row[VERSION_TXN_ID]:
                    raise Violation(f"{key!r} was written at {commit_ts}, which is not a timestamp of its own")
                new = None if row[0] else unpack(key, row[VERSION_VALUE], commit_ts)
                expected = (revision_of(commit_ts), 1) if old is None else (old.create_revision, old.version + 1)
                if new is not None and (new.create_revision, new.version) != expected:
                    raise Violation(f"{new} does not follow {old}")
                event = Event(DELETE if new is None else PUT, new or KeyValue(key, 0, revision_of(commit_ts)), old)
                self._by_key.setdefault(key, []).append(event)
                old = new

    def check_keys(self, operation: RevisionOp) -> None:
        """Check the keys that a response showed."""
        for key, shown in operation.keys.items():
            events = self._by_key.get(key, [])
            count = bisect_right(events, operation.keys_revision, key=lambda event: event.kv.mod_revision)
            stored = events[count - 1].kv if count and events[count - 1].type == PUT else None
            if shown != stored:
                raise Violation(f"{operation} showed {shown} for {key!r} at {operation.keys_revision}, not {stored}")

    def check_watch(self, history: EventHistory) -> None:
        """Check that each response holds exactly the events since the previous one."""
        events = [each for key, found in self._by_key.items() if history.start <= key < history.end for each in found]
        events.sort(key=lambda event: (event.kv.mod_revision, event.kv.key))
        revisions, position = [event.kv.mod_revision for event in events], history.start_revision - 1
        for response in history.responses:
            if response.revision < position:
                raise Violation(f"a watch that had reached revision {position} went back to {response.revision}")
            if response.revision < history.start_revision:
                raise Violation(f"a watch from revision {history.start_revision} reported {response.revision}")
            due = events[bisect_right(revisions, position) : bisect_right(revisions, response.revision)]
            for actual, expected in zip_longest(response.events, due):
                # The value before a deletion may have been garbage collected.
                if actual != expected and not (expected and actual == Event(DELETE, expected.kv)):
                    raise Violation(f"a watch after revision {position} has {actual} in place of {expected}")
            position = response.revision
