"""What stood when: whatever a node has answered of a time must be so for ever, and each attempt has one fate.

Owns `Timeline`, which hears every reply of every host and sees every version as it is applied first. Workloads find a
broken rule only where clients see something odd; here it is found as soon as it is broken:

    a read at T       tells the newest version below T of each key, whatever is written later            (R1 to R4, L2)
    a commit at C     has a version of each written key, all at C, and of each key at most one           (C2 to C5, X5)
                      what it read has not changed between its S and C                                         (C2, C5)
                      is not sent anew to a changed range; at its S it takes a verdict if an answer was lost   (M4, C4)
    a version         is never put under another attempt's intent                                             (C2, C2a)
    an abort          is for ever: no version comes of it                                                          (F3)
    what is closed    gets no intent any more, and what is safe holds none                                     (F4, F5)

Does not own what clients see (workloads/). Read next: txn/protocol/replies.py.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, cast

from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.base.keys import INTENT_SUFFIX, VERSION_SUFFIX, decode_key, version_commit_ts
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import VERSION_TXN_ID, VERSION_VALUE, decode_intent
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.state_store import RowMutation
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.replies import (
    Committed,
    PrewriteResponse,
    ReadConflict,
    ReadResponse,
    RollbackRefused,
    RolledBack,
    ScanResponse,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
)
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.gc import RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.write import OnePhaseCommit, Prewrite

RequestResponse = tuple[Any, Any]  # what was asked, what was answered
Versions = dict[bytes, dict[int, bytes]]  # key -> timestamp -> row


class MvccModel:
    """Remembers versions, and what was said of them.

    1. `note_rows` is told of each entry's rows, by whoever applies them; the first one counts.
    2. `_made` has, for each index that somebody has applied up to, how many rows were made by then: all make the same.
    """

    def __init__(self) -> None:
        self._applied: dict[int, int] = {}  # group -> index up to which its rows are known
        self._row_counts: dict[int, dict[int, int]] = defaultdict(dict)  # group -> index -> rows
        self._rows: list[RowMutation] = []  # all that were made
        self._write_sets: dict[bytes, tuple[bytes, ...]] = {}  # attempt -> W, of those over several ranges
        self.safe_point = 0  # of every range: up to there one has been told that it is safe
        self._min_start_ts: dict[int, int] = {}  # group -> up to when it is closed
        self._pending_min_start_ts: dict[int, int] = {}  # the same as of the entries that it is about to be told of
        self._intents: dict[bytes, Intent] = {}  # by key
        self._rollbacks: set[tuple[bytes, bytes]] = set()  # (key, attempt)
        # group -> the same, of the entries not told of yet
        self._pending_rollbacks: dict[int, list[tuple[bytes, bytes]]] = {}
        self._outcomes: dict[bytes, int] = {}  # attempt -> its C, 0: aborted
        self._prewritten: set[tuple[bytes, bytes]] = set()  # (key, attempt)
        self._prewritten_twice: set[bytes] = set()  # attempts that were told so twice of a key
        # attempts that took no verdict, though they read more than they wrote
        self._committed_at_start_ts: set[bytes] = set()
        self._range_versions: dict[bytes, int] = {}  # attempt -> the span version of its Write; 0 over several ranges
        self._reads: list[RequestResponse] = []
        self._commits: list[RequestResponse] = []

    def attach(self, store: Any) -> None:
        """Listen to a host from its start on: a `WatchedHost` (promises.py)."""
        reply = store.reply

        def heard(request: Request, response: Any) -> None:
            handler = _RESPONSE_HANDLERS.get(type(response))
            if handler is not None and type(request.message) is not ProxyRequest:  # it was heard where it comes from
                handler(self, request, response)
            reply(request, response)

        store.reply = heard

    def record_rows(self, group_id: int, index: int, rows: Sequence[RowMutation], prev_index: int = 0) -> None:
        """A range has applied its entries behind `after`, up to `index`, and made these rows: known ones come first."""
        row_counts, known = self._row_counts[group_id], self._applied.get(group_id, 0)
        before = row_counts[prev_index] if prev_index > 1 else 0
        row_counts[index] = before + len(rows)
        if not group_id or index <= known:
            return
        self._applied[group_id] = index
        if 0 < prev_index < known:
            rows = rows[row_counts[known] - before :]
        self._rows += rows
        for prefix, suffix, value in rows:
            if suffix == INTENT_SUFFIX:
                self._record_intent(group_id, decode_key(prefix), value)
            elif self._intents and value is not None and suffix[:1] == VERSION_SUFFIX:
                self._record_version(decode_key(prefix), value[VERSION_TXN_ID])
        if group_id in self._pending_min_start_ts:
            self._min_start_ts[group_id] = self._pending_min_start_ts.pop(group_id)
        if group_id in self._pending_rollbacks:
            self._rollbacks.update(self._pending_rollbacks.pop(group_id))

    def _record_version(self, key: bytes, txn_id: bytes) -> None:
        intent = self._intents.get(key)
        if intent is not None and intent.txn_id != txn_id:
            raise Violation(f"the attempt {txn_id.hex()} writes {key!r} under the intent of {intent.txn_id.hex()}")

    def _record_intent(self, group_id: int, key: bytes, row: bytes | None) -> None:
        if row is None:
            self._intents.pop(key, None)
            return
        intent = decode_intent(key, row)
        self._intents[key] = intent
        if intent.write_keys:
            self._write_sets[intent.txn_id] = intent.write_keys
        if (key, intent.txn_id) in self._rollbacks:
            raise Violation(f"the attempt {intent.txn_id.hex()} is barred from {key!r}, and puts an intent there")
        if max(self.safe_point, self._min_start_ts.get(group_id, 0)) >= intent.start_ts:
            raise Violation(f"group {group_id} is closed, and takes an intent of {intent.start_ts} on {key!r}")

    # -- what is said ------------------------------------------------------------------------------------------------

    def _on_done(self, request: Request, _: Any) -> None:
        message = request.message
        if type(message) is RaiseMinStartTs:
            self._pending_min_start_ts[request.group_id] = max(
                message.timestamp, self._min_start_ts.get(request.group_id, 0)
            )
        elif type(message) is RaiseSafePoint:
            self.safe_point = max(message.timestamp, self.safe_point)
            left = [key for key, intent in self._intents.items() if message.timestamp >= intent.start_ts]
            if left:
                raise Violation(
                    f"all up to {message.timestamp} is called safe, but an intent of then stands on {left[0]!r}"
                )

    def _on_read(self, request: Request, response: Any) -> None:
        message = request.message
        self._reads.append((message.query if type(message) is FollowerQuery else message, response))

    def _on_prewritten(self, request: Request, _: Any) -> None:
        message = cast(Prewrite, request.message)
        for key, *_ in message.writes:
            if (key, message.txn_id) in self._prewritten:
                self._prewritten_twice.add(message.txn_id)
            self._prewritten.add((key, message.txn_id))

    def _on_committed(self, request: Request, response: Any) -> None:
        message: Any = request.message
        if (
            type(message) is not Put
            and self._range_versions.setdefault(message.txn_id, request.range_version) != request.range_version
        ):
            raise Violation(
                f"the attempt {message.txn_id.hex()} is committed, and sent again after its range has changed"
            )
        implicit = type(message) is CommitRequest and message.txn_id not in self._outcomes
        if implicit and not message.chunk_count and not dict(message.writes).keys() >= set(message.reads):
            self._committed_at_start_ts.add(message.txn_id)
        self._commits.append((message, response))
        self._record_outcome(message.txn_id, response.commit_ts)

    def _on_txn_status(self, request: Request, response: Any) -> None:
        message: Any = request.message
        if response.commit_ts is not None:
            self._record_outcome(message.txn_id, response.commit_ts)

    def _on_rollback_refused(self, request: Request, response: Any) -> None:
        message: Any = request.message
        if response.commit_ts:
            self._record_outcome(message.txn_id, response.commit_ts)

    def _on_rolled_back(self, request: Request, _: Any) -> None:
        message: Any = request.message
        self._record_outcome(message.txn_id, 0)
        self._pending_rollbacks.setdefault(request.group_id, []).append((message.key, message.txn_id))

    def _on_aborted(self, request: Request, _: Any) -> None:
        message: Any = request.message
        self._record_outcome(message.txn_id, 0)

    def _record_outcome(self, txn_id: bytes, commit_ts: int) -> None:
        first = self._outcomes.setdefault(txn_id, commit_ts)
        if first != commit_ts:
            raise Violation(
                f"the attempt {txn_id.hex()} {_describe_outcome(first)}, and later {_describe_outcome(commit_ts)}"
            )

    # -- what must be so ---------------------------------------------------------------------------------------------

    def check(self) -> None:
        """Once every intent is settled: all that was said is so."""
        versions: Versions = {}
        for prefix, suffix, value in self._rows:
            if suffix[:1] == VERSION_SUFFIX and value is not None:
                versions.setdefault(decode_key(prefix), {})[version_commit_ts(suffix)] = value
        history = _VersionHistory(versions)
        for message, response in self._reads:
            if type(message) is ReadRequest:
                history.check_values(zip(message.write_keys, response.values, strict=True), response.read_ts)
            elif type(message) is ScanRequest:
                first, last = message.start, message.end
                if response.resume_key is not None:
                    first, last = (response.resume_key, last) if message.reverse else (first, response.resume_key)
                found = dict(response.rows)
                history.check_values(
                    ((key, found.get(key)) for key in history.keys_in_span(first, last)), response.read_ts
                )
        self._check_atomicity(versions)
        if unsure := self._prewritten_twice & self._committed_at_start_ts:
            raise Violation(f"the attempt {min(unsure).hex()} has missed an answer, and is committed without a verdict")
        for message, response in self._commits:
            if type(message) in (OnePhaseCommit, CommitRequest) and response.commit_ts > message.start_ts:
                history.check_read_set_unchanged(message, response.commit_ts)

    def _check_atomicity(self, versions: Versions) -> None:
        """All of an attempt's writes stand at one time, or none."""
        made: dict[bytes, dict[bytes, int]] = {}  # attempt -> key -> when
        for key, rows in versions.items():
            for commit_ts, row in rows.items():
                txn_id = row[VERSION_TXN_ID]
                outcome = self._outcomes.setdefault(txn_id, commit_ts)
                if outcome != commit_ts:
                    raise Violation(
                        f"the attempt {txn_id.hex()} {_describe_outcome(outcome)}, and wrote {key!r} at {commit_ts}"
                    )
                made.setdefault(txn_id, {})[key] = commit_ts
        write_sets = dict(self._write_sets)
        for message, _ in self._commits:
            write_sets[message.txn_id] = (
                (message.key,) if type(message) is Put else tuple(key for key, _ in message.writes)
            )
        for txn_id, keys in write_sets.items():
            outcome = self._outcomes.get(txn_id, 0)
            missing = set(keys) - made.get(txn_id, {}).keys()
            if outcome and missing:
                raise Violation(
                    f"the attempt {txn_id.hex()} {_describe_outcome(outcome)}, but never wrote {min(missing)!r}"
                )


class _VersionHistory:
    """All versions, in order."""

    def __init__(self, versions: Versions) -> None:
        self._keys = sorted(versions)
        self._versions = versions
        self._timestamps = {key: sorted(found) for key, found in versions.items()}

    def keys_in_span(self, first: bytes, last: bytes) -> list[bytes]:
        """The keys in [first, last) that ever had a version."""
        return self._keys[bisect_left(self._keys, first) : bisect_left(self._keys, last)]

    def check_values(self, values: Iterable[tuple[bytes, bytes | None]], read_ts: int) -> None:
        """A transaction that read at its S may have written at just that time, later: both sides of it are right."""
        for key, value in values:
            if value != self._value_before(key, read_ts) and value != self._value_before(key, read_ts + 1):
                raise Violation(
                    f"a read of {key!r} at {read_ts} found {value!r}, but there stands {self._value_before(key, read_ts)!r}"
                )

    def _value_before(self, key: bytes, ts: int) -> bytes | None:
        timestamps = self._timestamps.get(key, [])
        position = bisect_left(timestamps, ts)
        row = self._versions[key][timestamps[position - 1]] if position else b"\x01"
        return None if row[0] else row[VERSION_VALUE]

    def check_read_set_unchanged(self, message: OnePhaseCommit | CommitRequest, commit_ts: int) -> None:
        """Nobody else has written what an attempt read, after its S and up to its C."""
        for key in self._read_set(message):
            timestamps = self._timestamps.get(key, [])
            for version_ts in timestamps[
                bisect_left(timestamps, message.start_ts + 1) : bisect_left(timestamps, commit_ts + 1)
            ]:
                if self._versions[key][version_ts][VERSION_TXN_ID] != message.txn_id:
                    raise Violation(
                        f"the attempt {message.txn_id.hex()} read {key!r} at {message.start_ts} and is committed at {commit_ts}, "
                        f"but somebody else wrote that key at {version_ts}"
                    )

    def _read_set(self, message: OnePhaseCommit | CommitRequest) -> Iterator[bytes]:
        yield from message.reads
        for first, last in message.spans:
            yield from self.keys_in_span(first, last)


def _describe_outcome(commit_ts: int) -> str:
    return f"is committed at {commit_ts}" if commit_ts else "is aborted"


_RESPONSE_HANDLERS: dict[type, Callable[[MvccModel, Request, Any], None]] = {
    Done: MvccModel._on_done,
    ReadResponse: MvccModel._on_read,
    ScanResponse: MvccModel._on_read,
    PrewriteResponse: MvccModel._on_prewritten,
    Committed: MvccModel._on_committed,
    TxnRecordResponse: MvccModel._on_txn_status,
    TxnStatusResponse: MvccModel._on_txn_status,
    RollbackRefused: MvccModel._on_rollback_refused,
    RolledBack: MvccModel._on_rolled_back,
    ReadConflict: MvccModel._on_aborted,
    TxnAborted: MvccModel._on_aborted,
}
