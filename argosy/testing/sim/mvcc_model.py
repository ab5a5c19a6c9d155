"""A reference model of MVCC, which checks every reply of every node against the versions that were applied.

Workloads detect a broken rule only if a client observes an anomaly. This model detects the violation itself:

- A read returns the newest version below its timestamp, whatever is written later (rules R1 to R4 and L2).
- A get without a timestamp is such a read, above all timestamps that were in use when it arrived (rules R7 and R8).
- A committed transaction has exactly one version of each written key, all at commit_ts (rules C2 to C5 and X5).
- Its read set did not change between start_ts and commit_ts (rules C2 and C5).
- It is not sent again to a range that has changed (rule M4).
- A commit at start_ts needs a transaction record if a prewrite response was lost (rule C4).
- A conditional put or an add acts on the version just below its timestamp, also when it is refused (rule K2).
- No version is written under another transaction's intent (rules C2 and C2a).
- An abort is final, and the transaction leaves no version (rule F3).
- No intent is written at or below min_start_ts, and none remains at or below the safe point (rules F4 and F5).
- A SQL row vanishes without a tombstone only after the safe point has reached its drop (rules DR1 and DR2).
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, cast

from argosy.node.base.codec import decode_object
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.base.config import READ_BYTES_MAX
from argosy.ranges.base.keys import INTENT_SUFFIX, SQL_SPACE, VERSION_SUFFIX, decode_key, encode_key, version_commit_ts
from argosy.ranges.base.messages import Intent
from argosy.ranges.placement.protocol.messages import RaiseGcBounds
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.version_rows import (
    VERSION_TXN_ID,
    VERSION_VALUE,
    without_lease,
)
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.clearing_model import Removal, check_removals
from argosy.testing.sim.get_model import GetPositions
from argosy.testing.sim.state_store import RowMutation
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.programs import PROGRAM_LOADERS
from argosy.txn.protocol.replies import (
    Added,
    Committed,
    ComputeResponse,
    ConditionFailed,
    CountResponse,
    PrewriteResponse,
    ReadConflict,
    ReadResponse,
    RollbackRefused,
    RolledBack,
    ScanResponse,
    SpansResponse,
    TxnAborted,
    TxnRecordResponse,
    TxnStatusResponse,
    VersionedResponse,
)
from argosy.txn.requests.check import MUST_EXIST, CheckKeys
from argosy.txn.requests.compute import ComputeRequest
from argosy.txn.requests.conditional import Add, ConditionalCommand, ConditionalPut, KeepingPut
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.gc import RaiseMinStartTs, RaiseSafePoint
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.large import CommitLargeTxn, LargeRefresh
from argosy.txn.requests.locked_commit import LockedCommit, LockedCommitRequest
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.spans import ScanSpans
from argosy.txn.requests.versioned import ProbeScan, ScanHeads
from argosy.txn.requests.write import OnePhaseCommit, Prewrite

RequestResponse = tuple[Any, Any]  # a request and its response
Versions = dict[bytes, dict[int, bytes]]  # key -> timestamp -> row


def _counter(value: bytes | None, add: Add) -> int:
    """Return the number in a counter, without the parser that the ranges use."""
    return int(decode_object(value, 1) if value and add.is_cbor else value or 0)


class MvccModel:
    """A record of all applied versions, and of the replies that describe them.

    1. Every replica calls `record_rows` for each batch that it applies. Only the first report of an entry counts.
    2. `_row_counts` holds the cumulative number of rows at each reported index, which is equal on all replicas.
    """

    def __init__(self) -> None:
        self._applied: dict[int, int] = {}  # group -> index up to which its rows are recorded
        self._row_counts: dict[int, dict[int, int]] = defaultdict(dict)  # group -> index -> cumulative rows
        self._rows: list[RowMutation] = []  # all applied mutations
        self._write_sets: dict[bytes, tuple[bytes, ...]] = {}  # txn_id -> write set, for multi-range transactions
        self.safe_point = 0  # the highest safe point of any range
        self._safe_point_bound = 0  # No range has a higher safe point, even if a reply to RaiseSafePoint was lost.
        self._removals: list[Removal] = []
        self._min_start_ts: dict[int, int] = {}  # by group
        self._pending_min_start_ts: dict[int, int] = {}  # by group; takes effect with the next `record_rows`
        self._intents: dict[bytes, Intent] = {}  # by key
        self._rollbacks: set[tuple[bytes, bytes]] = set()  # (key, txn_id)
        # Group -> rollbacks that take effect with the next `record_rows`.
        self._pending_rollbacks: dict[int, list[tuple[bytes, bytes]]] = {}
        self._outcomes: dict[bytes, int] = {}  # txn_id -> commit_ts, or 0 if aborted
        self._prewritten: set[tuple[bytes, bytes]] = set()  # (key, txn_id)
        self._prewritten_twice: set[bytes] = set()  # transactions with two prewrite responses for one key
        # Transactions that committed without a transaction record, although they read keys that they did not write.
        self._committed_at_start_ts: set[bytes] = set()
        # txn_id -> range version of its one-phase commit; 0 if multi-range
        self._range_versions: dict[bytes, int] = {}
        self._reads: list[RequestResponse] = []
        self._commits: list[RequestResponse] = []
        self._locked_commits: list[tuple[LockedCommit, int]] = []  # with their timestamps
        # The key, the key whose version it may be reported with (rule E11), read_ts, and the reported version.
        self._versioned_reads: list[tuple[bytes, int, int]] = []
        self._refusals: list[RequestResponse] = []
        self._large_refreshes: list[LargeRefresh] = []  # those that found no change
        self.large_commit_count = 0
        self.gets = GetPositions()

    def attach(self, store: Any) -> None:
        """Intercept the replies of a newly started `ObservedStore`."""
        reply = store.reply
        self.gets.attach(store)

        def recording_reply(request: Request, response: Any) -> None:
            checked = self.gets.with_timestamp(store, request, response)
            handler = _RESPONSE_HANDLERS.get(type(response))
            # A proxied reply is recorded on the node that made it.
            if handler is not None and type(request.message) is not ProxyRequest:
                handler(self, request, checked)
            reply(request, response)

        store.reply = recording_reply

    def record_rows(self, group_id: int, index: int, rows: Sequence[RowMutation], prev_index: int = 0) -> None:
        """Record the rows written by the entries from `prev_index` + 1 to `index`, skipping those already known."""
        row_counts, recorded_index = self._row_counts[group_id], self._applied.get(group_id, 0)
        prev_count = row_counts[prev_index] if prev_index > 1 else 0
        row_counts[index] = prev_count + len(rows)
        if not group_id or index <= recorded_index:
            return
        self._applied[group_id] = index
        if 0 < prev_index < recorded_index:
            rows = rows[row_counts[recorded_index] - prev_count :]
        self._rows += rows
        for prefix, suffix, value in rows:
            if suffix == INTENT_SUFFIX:
                self._record_intent(group_id, decode_key(prefix), value)
            elif self._intents and value is not None and suffix[:1] == VERSION_SUFFIX:
                self._record_version(decode_key(prefix), value[VERSION_TXN_ID])
            elif value is None and prefix[:1] == SQL_SPACE and suffix[:1] == VERSION_SUFFIX:
                self._removals.append(Removal(decode_key(prefix), version_commit_ts(suffix), self._safe_point_bound))
        if group_id in self._pending_min_start_ts:
            self._min_start_ts[group_id] = self._pending_min_start_ts.pop(group_id)
        if group_id in self._pending_rollbacks:
            self._rollbacks.update(self._pending_rollbacks.pop(group_id))

    def record_restore(self, group_id: int, first: bytes, last: bytes) -> None:
        """Forget the intents of a span of encoded keys if a new group takes it over, as for a lost range (rule LR4)."""
        if group_id not in self._applied:
            self._intents = {key: each for key, each in self._intents.items() if not first <= encode_key(key) < last}

    def _record_version(self, key: bytes, txn_id: bytes) -> None:
        intent = self._intents.get(key)
        if intent is not None and intent.txn_id != txn_id:
            raise Violation(f"transaction {txn_id.hex()} wrote {key!r} under the intent of {intent.txn_id.hex()}")

    def _record_intent(self, group_id: int, key: bytes, row: bytes | None) -> None:
        if row is None:
            self._intents.pop(key, None)
            return
        intent = decode_intent(key, row)
        self._intents[key] = intent
        if intent.write_keys:
            self._write_sets[intent.txn_id] = intent.write_keys
        elif intent.is_large:
            self._write_sets[intent.txn_id] = (*self._write_sets.get(intent.txn_id, ()), key)
        if (key, intent.txn_id) in self._rollbacks:
            raise Violation(f"transaction {intent.txn_id.hex()} wrote an intent on {key!r} despite its rollback record")
        if max(self.safe_point, self._min_start_ts.get(group_id, 0)) >= intent.start_ts:
            raise Violation(
                f"group {group_id} accepted an intent on {key!r} whose start_ts {intent.start_ts} is at or below "
                "its min_start_ts or the safe point"
            )

    # -- Replies -----------------------------------------------------------------------------------------------------

    def _on_done(self, request: Request, _: Any) -> None:
        message = request.message
        if type(message) is LargeRefresh:
            self._large_refreshes.append(message)
        elif type(message) is RaiseMinStartTs:
            self._safe_point_bound = max(message.timestamp, self._safe_point_bound)
            self._pending_min_start_ts[request.group_id] = max(
                message.timestamp, self._min_start_ts.get(request.group_id, 0)
            )
        elif type(message) is RaiseSafePoint:
            self._on_safe_point(message.timestamp)
        elif type(message) is RaiseGcBounds:
            self._safe_point_bound = max(message.min_start_ts, self._safe_point_bound)
            self._on_safe_point(message.safe_point)

    def _on_safe_point(self, safe_point: int) -> None:
        self.safe_point = max(safe_point, self.safe_point)
        unresolved = [key for key, intent in self._intents.items() if safe_point >= intent.start_ts]
        if unresolved:
            raise Violation(
                f"the safe point was raised to {safe_point}, but an older intent remains on {unresolved[0]!r}"
            )

    def _on_read(self, request: Request, response: Any) -> None:
        message = request.message
        query: object = message.query if isinstance(message, (FollowerQuery, ProbeScan)) else message
        self._reads += (
            zip(query.scans(), response.pages, strict=False) if type(query) is ScanSpans else [(query, response)]
        )

    def _on_versioned_read(self, request: Request, response: Any) -> None:
        message: Any = request.message
        query = ReadRequest(message.keys, 0) if type(message) is GetRequest else message.query
        inner = response.response
        self._reads.append((message, response) if type(message) is ScanHeads else (query, inner))
        keys = query.keys if type(query) is ReadRequest else [key for key, _ in inner.rows]
        self._versioned_reads += [
            (key, inner.read_ts, version) for key, version in zip(keys, response.versions, strict=False)
        ]

    def _on_condition_failed(self, request: Request, response: Any) -> None:
        self._refusals.append((request.message, response))

    def _on_prewritten(self, request: Request, _: Any) -> None:
        message = cast(Prewrite, request.message)
        for key, *_ in message.writes:
            if (key, message.txn_id) in self._prewritten:
                self._prewritten_twice.add(message.txn_id)
            self._prewritten.add((key, message.txn_id))

    def _on_committed(self, request: Request, response: Any) -> None:
        message: Any = request.message
        if isinstance(message, LockedCommit):
            self._locked_commits.append((message, response.commit_ts))
            message = message.commit
        elif isinstance(message, LockedCommitRequest):
            commit = OnePhaseCommit(message.txn_id, message.start_ts, message.priority, 0, (), (), message.writes)
            dependencies = CheckKeys(message.reads, message.since_ts, 0)
            terms = LockedCommit(commit, dependencies, message.owner_id, message.max_commit_ts)
            self._locked_commits.append((terms, response.commit_ts))
        if (
            not isinstance(message, (Put, ConditionalCommand))
            and self._range_versions.setdefault(message.txn_id, request.range_version) != request.range_version
        ):
            raise Violation(f"transaction {message.txn_id.hex()} was committed, and sent again after its range changed")
        implicit = isinstance(message, CommitRequest) and message.txn_id not in self._outcomes
        if implicit and not message.chunk_count and not dict(message.writes).keys() >= set(message.reads):
            self._committed_at_start_ts.add(message.txn_id)
        self._commits.append((message, response))
        self._record_outcome(message.txn_id, response.commit_ts)

    def _on_txn_status(self, request: Request, response: Any) -> None:
        message: Any = request.message
        self.large_commit_count += type(message) is CommitLargeTxn and bool(response.commit_ts)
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
        if isinstance(message, LockedCommit):
            message = message.commit
        if type(message) is not LargeRefresh:  # An attempt at an earlier timestamp may still commit (rule B5).
            self._record_outcome(message.txn_id, 0)

    def _record_outcome(self, txn_id: bytes, commit_ts: int) -> None:
        first = self._outcomes.setdefault(txn_id, commit_ts)
        if first != commit_ts:
            raise Violation(
                f"transaction {txn_id.hex()} {_describe_outcome(first)}, and later {_describe_outcome(commit_ts)}"
            )

    # -- Final checks ------------------------------------------------------------------------------------------------

    def has_intent(self, start: bytes, end: bytes) -> bool:
        """Return whether a key in [start, end) has an intent."""
        return any(start <= key < end for key in self._intents)

    def intents(self) -> list[Intent]:
        """Return all intents."""
        return list(self._intents.values())

    def versions(self) -> Versions:
        """Return all versions that have been applied, including those that were garbage collected since.

        The rows lack the names of their leases.
        """
        versions: Versions = {}
        for prefix, suffix, value in self._rows:
            if suffix[:1] == VERSION_SUFFIX and value is not None:
                versions.setdefault(decode_key(prefix), {})[version_commit_ts(suffix)] = without_lease(value)
        return versions

    def values(self) -> dict[bytes, dict[int, bytes | None]]:
        """Return the values of all `versions`, with None for a delete."""
        return {
            key: {ts: None if row[0] else row[VERSION_VALUE] for ts, row in rows.items()}
            for key, rows in self.versions().items()
        }

    def check(self) -> None:
        """Check all recorded replies against the versions. Every intent must be resolved first."""
        versions = self.versions()
        history = _VersionHistory(versions, check_removals(self._removals, versions))
        for message, response in self._reads:
            if type(message) in (ReadRequest, GetRequest):
                is_full = sum(len(each or b"") for each in response.values) >= READ_BYTES_MAX  # It may then end early.
                history.check_values(zip(message.keys, response.values, strict=not is_full), response.read_ts)
            elif type(message) is ScanRequest:
                first, last = message.start, message.end
                if response.resume_key is not None:
                    first, last = (response.resume_key, last) if message.reverse else (first, response.resume_key)
                rows = dict(response.rows)
                history.check_values(
                    ((key, rows.get(key)) for key in history.keys_in_span(first, last)), response.read_ts
                )
            elif type(message) is ScanHeads:
                history.check_heads(message, response)
            elif type(message) is CountRequest:
                history.check_count(message, response)
            elif type(message) is ComputeRequest and response.result is not None:
                history.check_computation(message, response)
        self._check_atomicity(versions)
        self._check_versions(history)
        if ambiguous := self._prewritten_twice & self._committed_at_start_ts:
            raise Violation(
                f"transaction {min(ambiguous).hex()} lost a prewrite response, but committed without a transaction "
                "record"
            )
        for message, response in self._commits:
            if isinstance(message, (OnePhaseCommit, CommitRequest)) and response.commit_ts > message.start_ts:
                history.check_read_set_unchanged(message, response.commit_ts)
        for locked_commit, commit_ts in self._locked_commits:
            history.check_dependencies(locked_commit, commit_ts)
        for refresh in self._large_refreshes:
            if self._outcomes.get(refresh.txn_id) == refresh.commit_ts:
                history.check_read_set_unchanged(refresh, refresh.commit_ts)

    def _check_versions(self, history: "_VersionHistory") -> None:
        """Check the versions that reads returned, and what each conditional put and add must have found."""
        for key, read_ts, version in self._versioned_reads:
            if not version and history.may_be_cleared(key, read_ts):
                continue
            allowed = [history.version_before(key, ts) for ts in (read_ts, read_ts + 1)]
            if version not in allowed:
                raise Violation(f"a read of {key!r} at {read_ts} returned the wrong version, {version}")
        for message, response in self._refusals:
            version = history.version_before(message.key, response.read_ts + 1)
            if version != response.version:
                raise Violation(
                    f"a write of {message.key!r} was refused at {response.read_ts} because of version "
                    f"{response.version}, but the committed version is {version}"
                )
        for message, response in self._commits:
            if isinstance(message, ConditionalCommand):
                history.check_conditional(message, response)

    def _check_atomicity(self, versions: Versions) -> None:
        """Check that either all writes of a transaction exist at one timestamp, or none do."""
        written: dict[bytes, dict[bytes, int]] = {}  # txn_id -> key -> commit_ts
        for key, rows in versions.items():
            for commit_ts, row in rows.items():
                txn_id = row[VERSION_TXN_ID]
                outcome = self._outcomes.setdefault(txn_id, commit_ts)
                if outcome != commit_ts:
                    raise Violation(
                        f"transaction {txn_id.hex()} {_describe_outcome(outcome)}, but wrote {key!r} at {commit_ts}"
                    )
                written.setdefault(txn_id, {})[key] = commit_ts
        write_sets = dict(self._write_sets)
        for message, _ in self._commits:
            write_sets[message.txn_id] = (
                (message.key,)
                if isinstance(message, (Put, ConditionalCommand))
                else tuple(key for key, _ in message.writes)
            )
        for txn_id, keys in write_sets.items():
            outcome = self._outcomes.get(txn_id, 0)
            missing = set(keys) - written.get(txn_id, {}).keys()
            if outcome and missing:
                raise Violation(
                    f"transaction {txn_id.hex()} {_describe_outcome(outcome)}, but never wrote {min(missing)!r}"
                )


class _VersionHistory:
    """All versions of all keys, sorted for lookup by timestamp."""

    def __init__(self, versions: Versions, dropped_at: dict[bytes, int]) -> None:
        self._dropped_at = dropped_at
        self._keys = sorted(versions)
        self._versions = versions
        self._timestamps = {key: sorted(rows) for key, rows in versions.items()}

    def keys_in_span(self, first: bytes, last: bytes) -> list[bytes]:
        """Return the keys in [first, last) that ever had a version."""
        return self._keys[bisect_left(self._keys, first) : bisect_left(self._keys, last)]

    def may_be_cleared(self, key: bytes, read_ts: int) -> bool:
        """Return whether a read may miss a key, because its snapshot has the drop of the key's table or index."""
        return key in self._dropped_at and self._dropped_at[key] <= read_ts

    def check_values(self, values: Iterable[tuple[bytes, bytes | None]], read_ts: int) -> None:
        """Check the values returned by a read at `read_ts`.

        A transaction may later commit at the timestamp at which it read, so the value before or after a write at
        exactly `read_ts` is accepted.
        """
        for key, value in values:
            if value is None and self.may_be_cleared(key, read_ts):
                continue
            if value != self._value_before(key, read_ts) and value != self._value_before(key, read_ts + 1):
                raise Violation(
                    f"a read of {key!r} at {read_ts} returned {value!r}, but the committed value is "
                    f"{self._value_before(key, read_ts)!r}"
                )

    def check_heads(self, message: ScanHeads, response: Any) -> None:
        """Check the heads and sizes of a forward scan, with the same allowance as `check_values`."""
        page = response.response
        found = {key: (head, size) for (key, head), size in zip(page.rows, response.sizes, strict=True)}
        for key in self.keys_in_span(message.query.start, page.resume_key or message.query.end):
            values = [self._value_before(key, ts) for ts in (page.read_ts, page.read_ts + 1)]
            heads = [None if each is None else (each[: message.head_bytes], len(each)) for each in values]
            if found.get(key) not in heads:
                raise Violation(f"a scan at {page.read_ts} returned {found.get(key)} for {key!r}, not {heads[0]}")

    def check_count(self, message: CountRequest, response: CountResponse) -> None:
        """Check a count. As in `check_values`, a write at exactly the read timestamp may or may not be visible."""
        read_ts, least, most = response.read_ts, 0, 0
        for key in set(self.keys_in_span(message.start, response.resume_key or message.end)) - set(message.excluded):
            exists = [self._value_before(key, ts) is not None for ts in (read_ts, read_ts + 1)]
            least += all(exists) and not self.may_be_cleared(key, read_ts)
            most += any(exists)
        if not least <= response.count <= most:
            raise Violation(
                f"a count from {message.start!r} at {read_ts} returned {response.count}, but between {least} and "
                f"{most} keys are committed"
            )

    def check_computation(self, message: ComputeRequest, response: ComputeResponse) -> None:
        """Run the program again over the committed values, unless a write at exactly the read timestamp blurs them."""
        keys, read_ts = self.keys_in_span(message.start, response.covered_end), response.read_ts
        if any(read_ts in self._versions[key] or self.may_be_cleared(key, read_ts) for key in keys):
            return
        values = [value for key in keys if (value := self._value_before(key, read_ts)) is not None]
        run = PROGRAM_LOADERS[message.start[:1]](message.program, message.arguments)
        run.bytes_max += sum(map(len, values))  # The node may have needed several slices for these values.
        run.add(values)
        if (run.result(), len(values)) != (response.result, response.row_count):
            raise Violation(
                f"a computation from {message.start!r} at {read_ts} returned {response.result!r} for "
                f"{response.row_count} values, but the {len(values)} committed values give {run.result()!r}"
            )

    def check_conditional(self, message: Any, response: Any) -> None:
        """Check that a committed conditional put replaced the expected version, or that an add produced its total."""
        key, commit_ts = message.key, response.commit_ts
        is_conditional = message.is_conditional if type(message) is KeepingPut else type(message) is ConditionalPut
        if is_conditional and self.version_before(key, commit_ts) != message.version:
            raise Violation(f"a put of {key!r} at {commit_ts} did not replace the expected version {message.version}")
        if isinstance(message, Add):
            before, after = (_counter(self._value_before(key, ts), message) for ts in (commit_ts, commit_ts + 1))
            minimum, maximum = message.bounds or (after, after)
            if not minimum <= before + message.amount == after == response.total <= maximum:
                raise Violation(
                    f"an add of {message.amount} changed {key!r} from {before} to {after} at {commit_ts}, and returned "
                    f"{response.total}"
                )

    def version_before(self, key: bytes, ts: int) -> int:
        """Return the timestamp of the key's newest version below `ts`, or 0 if the key does not exist then."""
        if self._value_before(key, ts) is None:
            return 0
        return self._timestamps[key][bisect_left(self._timestamps[key], ts) - 1]

    def _value_before(self, key: bytes, ts: int) -> bytes | None:
        timestamps = self._timestamps.get(key, [])
        position = bisect_left(timestamps, ts)
        row = self._versions[key][timestamps[position - 1]] if position else b"\x01"
        return None if row[0] else row[VERSION_VALUE]

    def check_read_set_unchanged(self, message: OnePhaseCommit | CommitRequest | LargeRefresh, commit_ts: int) -> None:
        """Check that no other transaction wrote a key of the read set in (start_ts, commit_ts]."""
        for key in self._read_set(message):
            timestamps = self._timestamps.get(key, [])
            for version_ts in timestamps[
                bisect_left(timestamps, message.start_ts + 1) : bisect_left(timestamps, commit_ts + 1)
            ]:
                if self._versions[key][version_ts][VERSION_TXN_ID] != message.txn_id:
                    raise Violation(
                        f"transaction {message.txn_id.hex()} read {key!r} at {message.start_ts} and "
                        f"committed at {commit_ts}, but another transaction wrote that key at {version_ts}"
                    )

    def check_dependencies(self, message: LockedCommit, commit_ts: int) -> None:
        """Check that a commit in one request has kept all its terms (rule N13)."""
        subject = f"transaction {message.commit.txn_id.hex()} committed at {commit_ts}"
        if commit_ts > message.max_commit_ts:
            raise Violation(f"{subject}, above its limit of {message.max_commit_ts}")
        for key, since_ts in zip(message.dependencies.keys, message.dependencies.since_ts, strict=True):
            if since_ts != MUST_EXIST:
                self.check_read_set_unchanged(message.commit.replace(start_ts=since_ts, reads=(key,)), commit_ts)
            elif not (self.version_before(key, commit_ts) or self.version_before(key, commit_ts + 1)):
                raise Violation(f"{subject}, where its locked key {key!r} does not exist")

    def _read_set(self, message: OnePhaseCommit | CommitRequest | LargeRefresh) -> Iterator[bytes]:
        yield from message.reads
        for first, last in message.spans:
            yield from self.keys_in_span(first, last)


def _describe_outcome(commit_ts: int) -> str:
    return f"was committed at {commit_ts}" if commit_ts else "was aborted"


_RESPONSE_HANDLERS: dict[type, Callable[[MvccModel, Request, Any], None]] = {
    Done: MvccModel._on_done,
    ReadResponse: MvccModel._on_read,
    ScanResponse: MvccModel._on_read,
    SpansResponse: MvccModel._on_read,
    CountResponse: MvccModel._on_read,
    ComputeResponse: MvccModel._on_read,
    PrewriteResponse: MvccModel._on_prewritten,
    Committed: MvccModel._on_committed,
    Added: MvccModel._on_committed,
    ConditionFailed: MvccModel._on_condition_failed,
    VersionedResponse: MvccModel._on_versioned_read,
    TxnRecordResponse: MvccModel._on_txn_status,
    TxnStatusResponse: MvccModel._on_txn_status,
    RollbackRefused: MvccModel._on_rollback_refused,
    RolledBack: MvccModel._on_rolled_back,
    ReadConflict: MvccModel._on_aborted,
    TxnAborted: MvccModel._on_aborted,
}
