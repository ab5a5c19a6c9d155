"""The state machine of a range, and the encodings of its durable state and its entry headers.

`RangeStateMachine` runs the checks that all requests share, and then delegates to the request's own methods
(`ranges/state/requests.py`). It rejects a wrong range version (rule M1) and requests to a frozen range (rule M3). On a
new leader, it holds back writes until the timestamp cache has a low-water mark (rule L2). It also provides the state
changes that split, merge and GC commands apply.
"""

from collections.abc import Callable, Hashable, Sequence
from math import inf
from struct import Struct, unpack_from
from typing import Any, Final, NamedTuple

from mypy_extensions import mypyc_attr

from argosy.node.base.codec import decode_trusted
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.state_machine import (
    Answer,
    ApplyResult,
    GrantReadIndex,
    Proposal,
    Request,
    StateMachine,
    StateView,
    Wait,
)
from argosy.node.raft.messages import Configuration
from argosy.ranges.base.config import (
    COMMAND_BYTES_PER_WORK,
    COMMAND_WORK,
    EMPTY_RANGE_BYTES,
    IN_FLIGHT_WAIT_SECONDS,
    INTENT_WAIT_SECONDS,
    PIN_TIMESTAMPS,
    REQUEST_WORK,
    ROW_WORK,
    TIMESTAMP_RETRY_SECONDS,
)
from argosy.ranges.base.descriptor import RangeDescriptor, replica_descriptors
from argosy.ranges.base.keys import MIN_KEY, PINNABLE_END, PINNABLE_START, encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.blocks import BlockCache, RangeBlocks
from argosy.ranges.state.endings import unpack_endings
from argosy.ranges.state.large_txns import NO_AGENT, LargeTxnAgent
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand, RangeQuery
from argosy.ranges.state.split_finder import KeyedRequest, LoadDivision, LoadSplitKeyFinder, SplitKeyFinder
from argosy.ranges.state.statistics import EMPTY_SUMMARY, SUMMARY_FORMAT, RangeStatistics, RangeSummary, unpack_summary
from argosy.ranges.state.timestamp_cache import RangeLeaderState
lazy from argosy.node.base.containment import contain
lazy from argosy.node.base.footprint import Footprint
lazy from argosy.ranges.state.footprints import row_footprint
lazy from argosy.ranges.state.owed_reads import OwedReads

_RANGE_STATE_FORMAT = Struct(">QQQQQQQQHH")


class RangeState(NamedTuple):
    """The durable state of a range apart from its rows.

    Four fields describe merges, and are 0 for none. `summary` is an encoded `RangeSummary`, or empty if it is unknown.
    Only a state with a summary can have `endings` (`ranges/state/endings.py`).
    """

    start: bytes
    end: bytes
    range_version: int = 1
    min_start_ts: int = 0
    safe_point: int = 0
    size: int = 0
    frozen_merge_id: int = 0
    merge_target: int = 0
    finished_merge_id: int = 0
    committed_merge_id: int = 0
    summary: bytes = b""
    endings: bytes = b""

    def pack(self) -> bytes:
        """Encode the state for storage."""
        start, end, *numbers, summary, endings = self
        return _RANGE_STATE_FORMAT.pack(*numbers, len(start), len(end)) + start + end + summary + endings


def unpack_range_state(data: bytes) -> RangeState:
    """Decode a stored range state."""
    *fields, start_length, end_length = _RANGE_STATE_FORMAT.unpack_from(data)
    keys_end = _RANGE_STATE_FORMAT.size + start_length + end_length
    keys = data[_RANGE_STATE_FORMAT.size : keys_end]
    summary_end = keys_end + SUMMARY_FORMAT.size
    fields += data[keys_end:summary_end], data[summary_end:]
    assert len(data) == keys_end or len(data) >= summary_end, (
        f"the stored range state has an unexpected length of {len(data)} bytes"
    )
    return RangeState(keys[:start_length], keys[start_length:], *fields)


_ENTRY_HEADER: Final = Struct(">QQII")  # commit_ts, request_ts, request's range version, number of per-key timestamps
EMPTY_CONFIGURATION: Final = Configuration(0, 0, ())


def pack_entry_header(range_version: int, commit_ts: int = 0, request_ts: int = 0, extra_count: int = 0) -> bytes:
    """Encode the header that precedes the command in a log entry. `extra_count` integers of the command follow it."""
    return _ENTRY_HEADER.pack(commit_ts, request_ts, range_version, extra_count)


def entry_commit_ts(header: bytes) -> int:
    """Return the commit timestamp in an entry header."""
    return int(_ENTRY_HEADER.unpack_from(header)[0])


@mypyc_attr(allow_interpreted_subclasses=True)
class LeaderObserver:
    """An upper layer that keeps state of its own on a range's leader. This base class keeps none."""

    def on_lead(self, machine: "RangeStateMachine") -> None:
        """Note that a leader begins to serve its span: after an election, a change of the span, or a freeze."""

    def on_clock_reading(self, clock_id: int, milliseconds: int) -> None:
        """Note that a leader's clock showed this time before it proposed the entry that any replica is applying."""

    def now(self) -> float:
        """Return the time on the node's clock. Applied rows and replies must not depend on it."""
        return inf


NO_OBSERVER: Final = LeaderObserver()


class ClusterKnowledge(NamedTuple):
    """A node's copy of the `min_start_ts` that arrives with timestamps.

    `owing_leaders` has the node's leaders that owe entries for gets, by group id. Its heartbeats pay them (rule R8).
    `block_cache` bounds the memory of the blocks of all its ranges. `sequence_windows` returns the values that the
    node has reserved (`txn/sequences/windows.py`).
    """

    min_start_ts: Callable[[], int]
    owing_leaders: dict[int, RangeLeaderState]
    block_cache: BlockCache
    sequence_windows: Callable[[], object] = object


NO_KNOWLEDGE: Final = ClusterKnowledge(int, {}, BlockCache())


class RangeStateMachine:
    """The `StateMachine` of one range, over MVCC rows.

    Invariants:

    - `start < end`, and `range_version` rises whenever the span changes.
    - `safe_point <= min_start_ts`, and neither decreases (rule F5).
    - `read_floor >= safe_point` and `write_floor >= min_start_ts`. They also follow the cluster's bounds, which an idle
      range does not log. They differ between replicas, so only queries and admission may depend on them (rule GC4).
    - `leader_state` is set exactly while this replica leads. Applied rows and replies never depend on it.
    - An entry header carries the range version of the request, not that of the leader (rule M1).
    - `frozen_merge_id` is the merge for which the range is frozen (0 if it is serving), and `merge_target` the group
      that will take it over. `finished_merge_id` is the last merge that has ended here, and `committed_merge_id` the
      last one that was committed with this range as the left side. Merge ids increase, and a range takes part in one
      merge at a time.
    - `closed_state` is (range version, closed timestamp). For the range at that version, all writes at or below the
      timestamp are applied here, and no leader will accept another (`txn/requests/follower_read.py`).
    """

    __slots__ = (
        "_background_tasks",
        "_cluster",
        "_get_timestamps",
        "_load_finder",
        "_resolve_intent",
        "_size_finder",
        "_split_sibling",
        "closed_state",
        "command_work",
        "committed_merge_id",
        "configuration",
        "end",
        "finished_merge_id",
        "frozen_merge_id",
        "group_id",
        "keys_read",
        "large_txn_agent",
        "leader_observer",
        "leader_state",
        "loaded_size",
        "may_have_tasks",
        "merge_target",
        "min_start_ts",
        "mvcc",
        "owing_leaders",
        "range_version",
        "read_floor",
        "request_count",
        "safe_point",
        "start",
        "write_floor",
    )

    def __init__(
        self,
        group_id: int,
        view: StateView,
        machine_state: bytes,
        resolve_intent: Callable[[Intent], Coro[None]],
        get_timestamps: Callable[[int], Coro[int | None]],
        leader_observer: LeaderObserver = NO_OBSERVER,
        large_txn_agent: LargeTxnAgent = NO_AGENT,
        cluster: ClusterKnowledge = NO_KNOWLEDGE,
    ) -> None:
        self._cluster = cluster
        self.owing_leaders = cluster.owing_leaders
        self.group_id = group_id
        self.mvcc = MvccStorage(view)
        self.leader_state: RangeLeaderState | None = None
        self.leader_observer = leader_observer
        self.large_txn_agent = large_txn_agent
        self.configuration = EMPTY_CONFIGURATION
        self._resolve_intent = resolve_intent
        self._get_timestamps = get_timestamps
        self._background_tasks: Sequence[Coro[Any]] = ()
        self.may_have_tasks = False
        # The requests received as leader, the keys that they scanned, and the work that they cause on every replica.
        self.request_count = self.keys_read = self.command_work = 0
        self.restore(machine_state)

    # -- durable state -----------------------------------------------------------------------------------------------

    def restore(self, machine_state: bytes) -> None:
        """Reset the state machine from an encoded state, over the rows that the view now holds."""
        state = unpack_range_state(machine_state)
        self.start, self.end, self.range_version = state.start, state.end, state.range_version
        self.min_start_ts = self.write_floor = state.min_start_ts
        self.safe_point = self.read_floor = state.safe_point
        self.mvcc.statistics = RangeStatistics(unpack_summary(state.summary, state.size))
        self.loaded_size = self.mvcc.statistics.size
        self.mvcc.set_endings(unpack_endings(state.endings))
        self.frozen_merge_id, self.merge_target, self.finished_merge_id, self.committed_merge_id = (
            state.frozen_merge_id,
            state.merge_target,
            state.finished_merge_id,
            state.committed_merge_id,
        )
        self._on_span_changed()
        self.closed_state = (0, 0)

    def _on_span_changed(self) -> None:
        """Discard what was derived from the previous span."""
        self._size_finder: SplitKeyFinder | None = None
        self._load_finder: LoadSplitKeyFinder | None = None
        self._split_sibling: RangeDescriptor | None = None
        self.mvcc.forget_spans()
        self.detach_observer()
        if self.leader_state is not None:
            self.leader_state.may_have_pins = True
            self.leader_state.live_txns.clear()
            self.leader_observer.on_lead(self)

    def drop_caches(self) -> None:
        """Discard what a failed query may have left half changed.

        The timestamp cache may have lost reads, so writes wait for a new low-water mark (rule L2).
        """
        self._size_finder = self._load_finder = None
        self.mvcc.forget_spans()
        self.detach_observer()
        if self.leader_state is not None and self.leader_state.writes_enabled:
            self.leader_state.writes_enabled = False
            self.leader_state.may_have_pins = True
            self.start_leader_task(self._enable_writes(self.leader_state))

    def detach_observer(self) -> None:
        """Remove the observer of writes, which is valid for one term and one range version (rule W4)."""
        observer, self.mvcc.observer = self.mvcc.observer, None
        if observer is not None:
            observer.on_detached()

    def encode_state(self) -> bytes:
        """Encode the durable state apart from the rows, as `RangeState.pack` does. Every applied batch stores it."""
        numbers = _RANGE_STATE_FORMAT.pack(
            self.range_version,
            self.min_start_ts,
            self.safe_point,
            self.mvcc.statistics.size,
            self.frozen_merge_id,
            self.merge_target,
            self.finished_merge_id,
            self.committed_merge_id,
            len(self.start),
            len(self.end),
        )
        return numbers + self.start + self.end + self.mvcc.statistics.pack() + self.mvcc.packed_endings

    @property
    def blocks(self) -> RangeBlocks:
        """The blocks that scans have left. They differ between replicas, so only queries may use them."""
        return self.mvcc.blocks_in(self._cluster.block_cache)

    @property
    def sequence_windows(self) -> object:
        """The node's windows of sequences. They differ between replicas, so only queries may use them."""
        return self._cluster.sequence_windows()

    def span(self) -> tuple[bytes, bytes]:
        """Return the range's span as encoded keys."""
        return encode_key(self.start), encode_key(self.end)

    def span_of_state(self, machine_state: bytes) -> tuple[bytes, bytes]:
        """Return the span of an encoded state as encoded keys."""
        state = unpack_range_state(machine_state)
        return encode_key(state.start), encode_key(state.end)

    @property
    def size(self) -> int:
        """The approximate size of the rows in bytes. A split assigns half to each side, until the next survey."""
        return self.mvcc.statistics.size

    @property
    def descriptor(self) -> RangeDescriptor:
        """The range's current descriptor. The replicas come from `configuration`, which the owning replica sets."""
        version, replicas = self.configuration.version, replica_descriptors(self.configuration)
        return RangeDescriptor(self.group_id, self.start, self.end, self.range_version, version, replicas)

    def find_size_split_key(self) -> tuple[bool, bytes | None]:
        """Run one bounded step of the scan for a size split key. Returns (whether it is done, the key or None)."""
        if self._size_finder is None:
            self._size_finder = SplitKeyFinder(self.mvcc.view, self.start, self.end)
        return self._size_finder.step(self.mvcc.statistics.size)

    @property
    def size_split_position(self) -> bytes:
        """The key at which `find_size_split_key` continues."""
        return self.start if self._size_finder is None else self._size_finder.position

    def find_load_split_key(self, now: float, parts: int = 2) -> LoadDivision | None:
        """Start or poll the sampling for keys that divide the load into `parts`. Returns None until it is done."""
        finder = self._load_finder = self._load_finder or LoadSplitKeyFinder(now)
        if not finder.is_done(now):
            return None
        self._load_finder = None
        return finder.divide(self.start, self.end, parts)

    @property
    def work(self) -> int:
        """The estimated cost of all requests that this replica has received as leader, in scanned keys."""
        return self.request_count * REQUEST_WORK + self.keys_read + self.command_work

    def _record_request(self, request: Request) -> None:
        """Sample the request, and let its timestamp pay for the gets that preceded its arrival (rule R8)."""
        message, leader_state = request.message, self.leader_state
        if request.ts and leader_state is not None and leader_state.owed_reads is not None:
            leader_state.pay_owed_reads(request.ts, request.arrived_at)
        if self._load_finder is not None and isinstance(message, KeyedRequest):
            try:
                self._load_finder.record(message.key_bounds())
            except Exception as error:
                self._load_finder = None
                contain("the samples of load", error)

    @property
    def active_leader_state(self) -> RangeLeaderState:
        """The leader state, for callers that run only on the leader."""
        assert self.leader_state is not None, (
            f"group {self.group_id} has no leader state because this replica is not the leader"
        )
        return self.leader_state

    # -- leadership ----------------------------------------------------------------------------------------------------

    def on_become_leader(self, term: int) -> None:
        """Create the leader state, after an entry of the new term has been applied (rule L1).

        Reads are served at once. Writes wait until the low-water mark is set (rule L2).
        """
        leader_state = RangeLeaderState(term)
        self.leader_state = leader_state
        self._background_tasks = [self._enable_writes(leader_state)]
        self.may_have_tasks = True
        self.leader_observer.on_lead(self)

    def on_step_down(self) -> None:
        """Discard the leader state."""
        self.leader_state = None
        self._load_finder = None
        self._background_tasks = ()
        self.mvcc.forget_blocks()
        self.detach_observer()

    def start_leader_task(self, task: Coro[Any]) -> None:
        """Have the replica start a coroutine once it has finished its current request or entry."""
        self._background_tasks = [*self._background_tasks, task]
        self.may_have_tasks = True

    def background_tasks(self, now: float) -> Sequence[Coro[Any]]:
        """Return the coroutines that have not been started yet. The first of each term enables writes."""
        tasks, self._background_tasks = self._background_tasks, ()
        self.may_have_tasks = False
        return tasks

    def _enable_writes(self, leader_state: RangeLeaderState) -> Coro[None]:
        """Set the low-water mark to a timestamp requested during this term, and then enable writes (rule L2).

        That timestamp is above every read that an earlier leader served, and has brought that leader's write floor.
        """
        while self.leader_state is leader_state and not leader_state.writes_enabled:
            ts = yield from self._get_timestamps(1)
            if ts is None:
                yield Sleep(TIMESTAMP_RETRY_SECONDS)
            else:
                leader_state.raise_low_water_mark(ts)
                self.write_floor = max(self.write_floor, self._cluster.min_start_ts())
                leader_state.writes_enabled = True

    # -- request handling on the leader ------------------------------------------------------------------------------

    def admit(self, request: Request, now: float) -> Proposal | Answer | Wait:
        """Check that the command is routed correctly and the range accepts writes, and then let it admit itself."""
        command: RangeCommand = request.message  # type: ignore[assignment]
        if request.range_version != self.range_version or not command.within(self.start, self.end):
            return Answer(self.routing_error(request.range_version))
        if self.frozen_merge_id and not isinstance(command, AllowedWhileFrozen):
            return Answer(RangeNotReady())
        leader_state = self.leader_state
        assert leader_state is not None, (
            f"group {self.group_id} cannot admit a write because this replica is not the leader"
        )
        if not leader_state.writes_enabled and command.needs_low_water_mark:
            return Wait(("open", self.group_id), self._enable_writes(leader_state))
        self.request_count += 1
        if (leader_state.owed_reads and not leader_state.owed_reads.is_empty) or self._load_finder is not None:
            self._record_request(request)
        rows = command.row_count or 0
        self.command_work += COMMAND_WORK + ROW_WORK * rows + len(request.body) // COMMAND_BYTES_PER_WORK
        outcome = command.admit(self, request, now)
        if request.progress is not None and type(outcome) is not Wait and leader_state.write_gate is not None:
            leader_state.write_gate.leave_queues(request)
        decided = leader_state.decided
        if decided is not None and decided.by_key and type(outcome) is Proposal and not outcome.can_wait:
            outcome.before = decided.take(self, now)
        return outcome

    def read(self, request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """Check that the query is routed correctly and the range is not frozen, and then evaluate it."""
        query: RangeQuery = request.message  # type: ignore[assignment]
        if request.range_version != self.range_version or not query.within(self.start, self.end):
            return Answer(self.routing_error(request.range_version))
        if self.frozen_merge_id:
            return Answer(RangeNotReady())
        owed = self.leader_state and self.leader_state.owed_reads
        if (request.ts and owed and not owed.is_empty) or self._load_finder is not None:
            self._record_request(request)
        outcome = query.read(self, request, now)
        if self.start == MIN_KEY or not self._is_passed_by(query):
            self.request_count += 1
            self.keys_read += request.keys_scanned
        return outcome

    def accept_direct_read(self, key: bytes, range_version: int) -> bool:
        """Check and count the read of a key that has no request, as `read` would. Returns whether it may be served."""
        if range_version != self.range_version or self.frozen_merge_id or not self.start <= key < self.end:
            return False
        if self._load_finder is not None:
            self._load_finder.record((key, key))
        self.request_count += 1
        self.keys_read += 1
        return True

    def _is_passed_by(self, query: RangeQuery) -> bool:
        """Return whether the range is nearly empty, and a query covers all of it."""
        access = query.key_access() if self.mvcc.statistics.size < EMPTY_RANGE_BYTES else None
        return access is not None and any(start <= self.start and self.end <= end for start, end in access.spans)

    def request_footprint(self, request: Request) -> Footprint:
        """Return the rows that `admit` or `read` is expected to read."""
        message = request.message
        footprint = message.next_footprint(self, request) if isinstance(message, RangeQuery) else message.footprint()
        return row_footprint(footprint, self.start, self.end)

    def entry_footprint(self, body: bytes, request: Request | None) -> Footprint:
        """Return the rows that `apply` is expected to read."""
        offset = _ENTRY_HEADER.size + 8 * _ENTRY_HEADER.unpack_from(body)[3]
        command = decode_trusted(body[offset:]) if request is None else request.message
        return row_footprint(command.footprint(), self.start, self.end)

    def routing_error(self, range_version: int) -> EpochNotMatch | RangeNotReady:
        """Return the error for a misrouted request that carried this range version (rule M1)."""
        if range_version > self.range_version or (self.frozen_merge_id and range_version == self.range_version):
            return RangeNotReady()
        return EpochNotMatch(
            (self.descriptor,) if self._split_sibling is None else (self.descriptor, self._split_sibling)
        )

    def propose(self, request: Request, commit_ts: int = 0, extras: Sequence[int] = ()) -> Proposal:
        """Return the proposal for an admitted command, with its timestamps and `extras` in the entry header."""
        header = pack_entry_header(request.range_version, commit_ts, request.ts, len(extras))
        return Proposal(header + Struct(f">{len(extras)}Q").pack(*extras) if extras else header)

    def wait_for_intent(self, intent: Intent, timeout: float = INTENT_WAIT_SECONDS) -> Wait:
        """Park the request until the intent is resolved, and resolve it in the background."""
        self._hurry_resolution(intent.txn_id)
        return self._wait(("intent", intent.key, intent.txn_id), self._resolve_intent(intent), timeout)

    def wait_to_read(self, intent: Intent, read_ts: int) -> Wait:
        """Park a read until it can pass the intent. A large transaction is pushed, and not waited for (rule B3)."""
        if not intent.is_large:
            return self.wait_for_intent(intent)
        return Wait(("push", intent.txn_id), self.push_txn(intent, read_ts), INTENT_WAIT_SECONDS)

    def push_txn(self, intent: Intent, read_ts: int) -> Coro[None]:
        """Push the large transaction of an intent above `read_ts`, or learn its outcome."""
        bound = yield from self.large_txn_agent.push(intent, read_ts)
        if bound is not None:
            self.mvcc.note_commit_bound(intent.txn_id, bound)

    def wait_for_txn(self, txn_id: bytes, timeout: float) -> Wait:
        """Park the request until the transaction's outcome is decided."""
        self._hurry_resolution(txn_id)
        return Wait(("txn_record", txn_id), None, timeout)

    def _hurry_resolution(self, txn_id: bytes) -> None:
        decided = self.active_leader_state.decided
        if decided is not None and any(each.txn_id == txn_id for each in decided.by_key.values()):
            decided.is_awaited.set()

    def wait_for_write(self, key: bytes) -> Wait:
        """Park the request until an in-flight write of the key has been applied (rule R1)."""
        return self._wait(("key", key), None, IN_FLIGHT_WAIT_SECONDS)

    def wait_for_pins(self) -> Wait:
        """Park a write until the pins on the range's keys have ended (rule R5)."""
        return Wait(("pins", self.group_id), self._end_pins(self.active_leader_state))

    def _end_pins(self, leader_state: RangeLeaderState) -> Coro[None]:
        """Move the oracle past all pins, and record a read of the keys that could have one."""
        range_version = self.range_version
        leader_state.unpinning += 1
        first_ts = yield from self._get_timestamps(PIN_TIMESTAMPS + 1)
        leader_state.unpinning -= 1
        if first_ts is None:
            yield Sleep(TIMESTAMP_RETRY_SECONDS)
        elif range_version == self.range_version:
            leader_state.record_span_read(PINNABLE_START, PINNABLE_END, first_ts + PIN_TIMESTAMPS * TIMESTAMP_STEP)
            leader_state.may_have_pins = False

    def wait_for_owed_reads(self, owed: OwedReads) -> Wait:
        """Park a write until the range's gets have their entries in the timestamp cache (rule R8)."""
        return Wait(("owed", self.group_id), self._pay_owed_reads(self.active_leader_state, owed))

    def _pay_owed_reads(self, leader_state: RangeLeaderState, owed: OwedReads) -> Coro[None]:
        """Fetch a timestamp, and record all gets at it unless one was answered in the meantime."""
        owed.divert_gets(self.leader_observer.now())
        get_count = owed.get_count
        fresh_ts = yield from self._get_timestamps(1)
        if fresh_ts is None:
            yield Sleep(TIMESTAMP_RETRY_SECONDS)
            return
        is_in_time = owed.get_count == get_count
        owed.on_oracle_answered(is_in_time)
        if is_in_time:
            leader_state.pay_owed_reads(fresh_ts, inf)

    def _wait(self, token: tuple[Any, ...], coroutine: Coro[Any] | None, timeout: float) -> Wait:
        self.active_leader_state.parked[token] = None
        return Wait(token, coroutine, timeout)

    # -- state changes -----------------------------------------------------------------------------------------------

    def apply(self, body: bytes, request: Request | None) -> ApplyResult:
        """Apply a command if its range version still matches (rule M1), and release its in-flight writes either way.

        A freeze raises the range version, so this check also rejects commands that were admitted before the freeze but
        follow it in the log (rule M3).
        """
        commit_ts, request_ts, range_version, count = _ENTRY_HEADER.unpack_from(body)
        extras = unpack_from(f">{count}Q", body, _ENTRY_HEADER.size) if count else ()
        command: RangeCommand = (
            request.message  # type: ignore[assignment]
            if request is not None
            else decode_trusted(body[_ENTRY_HEADER.size + 8 * count :])
        )
        if range_version == self.range_version and command.within(self.start, self.end):
            result = command.apply(self, commit_ts, request_ts, extras)
        else:
            result = ApplyResult(self.routing_error(range_version))
        leader_state = self.leader_state
        if leader_state is not None:
            keys_to_wake = command.release(leader_state, commit_ts, extras)
            if keys_to_wake:
                tokens = [("key", key) for key in keys_to_wake]
                result.wake_tokens = (*result.wake_tokens, *tokens)
            if self.mvcc.observer is not None:
                self.mvcc.observer.on_applied()
        return result

    def raise_closed_ts(self, ts: int) -> None:
        """Raise the closed timestamp.

        The leader must admit no more writes at or below `ts`, and all that it has admitted must be applied here.
        """
        self.closed_state = (self.range_version, max(ts, self.closed_ts))

    @property
    def closed_ts(self) -> int:
        """The timestamp up to which this replica may serve reads alone, or 0 if the range version has since changed."""
        range_version, ts = self.closed_state
        return ts if range_version == self.range_version else 0

    def intent_wake_tokens(self, keys: Sequence[bytes], txn_id: bytes) -> Sequence[Hashable]:
        """Return the tokens to wake when a transaction's intents on `keys` are resolved.

        They include the transaction's token, because resolving the primary's intent decides the outcome.
        """
        leader_state = self.leader_state
        if leader_state is None or not keys:
            return ()
        tokens = [("intent", key, txn_id) for key in keys] if leader_state.parked else []
        return (*filter(leader_state.wake, tokens), *self.txn_wake_tokens(txn_id))

    def txn_wake_tokens(self, txn_id: bytes) -> Sequence[Hashable]:
        """Return the tokens to wake when a transaction's outcome is decided."""
        return () if self.leader_state is None else (("txn_record", txn_id),)

    def raise_min_start_ts(self, ts: int) -> None:
        """Reject writes of transactions that started at or below `ts`. This is the first step of GC (rule F5)."""
        self.min_start_ts = max(self.min_start_ts, ts)
        self.write_floor = max(self.write_floor, ts)

    def raise_safe_point(self, ts: int) -> None:
        """Reject all requests of transactions that started at or below `ts`. This is the third step of GC (rule F5)."""
        self.safe_point = max(self.safe_point, ts)
        self.read_floor = max(self.read_floor, ts)
        self.raise_min_start_ts(ts)

    def split(self, split_key: bytes, group_id: int) -> tuple[RangeDescriptor, bytes, Sequence[Hashable]]:
        """Keep [start, split_key) and give [split_key, end) to the new group. Called while a `Split` is applied.

        Returns the right side's descriptor, its encoded state, and the tokens to wake. No rows move, and both sides
        keep the members, `min_start_ts` and `safe_point`. Commands that are proposed but not yet applied fail the range
        version check and are released then. Requests parked on intents are woken so that they fail it too (rule M1).
        """
        assert self.start < split_key < self.end, f"{split_key!r} does not lie inside [{self.start!r}, {self.end!r})"
        self.range_version += 1
        left, right = self._divide_summary(encode_key(split_key))
        right_state = RangeState(
            split_key,
            self.end,
            self.range_version,
            self.min_start_ts,
            self.safe_point,
            right.size,
            summary=right.pack(),
            endings=self.mvcc.packed_endings,
        )
        sibling = self.descriptor.replace(group_id=group_id, start=split_key)
        self.end = split_key
        self.mvcc.statistics = RangeStatistics(left)
        self.mvcc.set_endings(self.mvcc.endings)
        self._on_span_changed()
        self._split_sibling = sibling  # included in later routing errors
        return sibling, right_state.pack(), self._wake_intent_waiters()

    def _divide_summary(self, prefix: bytes) -> tuple[RangeSummary, RangeSummary]:
        """Return the summaries of the rows below and from an encoded key (rule GC2)."""
        whole = self.mvcc.statistics.summary()
        first, last = self.span()
        if next(self.mvcc.scan_keys(prefix, last), None) is None:
            return whole, EMPTY_SUMMARY
        if next(self.mvcc.scan_keys(first, prefix), None) is None:
            return EMPTY_SUMMARY, whole
        return whole.part(whole.size - whole.size // 2), whole.part(whole.size // 2)

    # -- merges and recovery -----------------------------------------------------------------------------------------

    @property
    def membership_locked(self) -> bool:
        """Whether membership changes are blocked, because the range is frozen or a merge command is in flight."""
        return self.frozen_merge_id > 0 or (
            self.leader_state is not None and self.leader_state.merge_entries_in_flight > 0
        )

    def has_absorbed(self, other: StateMachine) -> bool:
        """Return whether `other` has been merged into this range, directly or through several merges.

        A range's start key never changes, so another range can own that key only after the range is gone. Of two owners
        of a key, the one with the larger range version is the later one.
        """
        return (
            isinstance(other, RangeStateMachine)
            and self.start < other.start < self.end
            and self.range_version > other.range_version
        )

    def prepare_merge(self, merge_id: int, merge_target: int) -> Sequence[Hashable]:
        """Freeze the range, and return the tokens to wake. The new range version invalidates earlier requests."""
        assert not self.frozen_merge_id, f"group {self.group_id} is already frozen for merge {self.frozen_merge_id}"
        self.frozen_merge_id, self.merge_target = merge_id, merge_target
        self.range_version += 1
        self.detach_observer()
        return self._wake_intent_waiters()

    def abort_merge(self, merge_id: int) -> None:
        """End the merge permanently on this side, and unfreeze the range if it was frozen for it."""
        self.finished_merge_id = max(self.finished_merge_id, merge_id)
        if self.frozen_merge_id == merge_id:
            self.frozen_merge_id = self.merge_target = 0
            if self.leader_state is not None:
                self.leader_observer.on_lead(self)

    def commit_merge(
        self, merge_id: int, right: RangeDescriptor, right_state: tuple[int, int, RangeSummary], request_ts: int
    ) -> Sequence[Hashable]:
        """Take over the span of the frozen right range without moving rows, and return the tokens to wake.

        `right_state` is its (min_start_ts, safe_point, summary). `request_ts` was requested after the right range's
        leader had applied the freeze, so it is above every read served there.
        """
        assert self.end == right.start, f"group {right.group_id} starts at {right.start!r}, not at {self.end!r}"
        assert merge_id > self.finished_merge_id, f"merge {merge_id} has already ended on this range"
        self.end = right.end
        self.range_version = max(self.range_version, right.range_version) + 1
        self.finished_merge_id = self.committed_merge_id = merge_id
        min_start_ts, safe_point, summary = right_state
        self.raise_min_start_ts(min_start_ts)
        self.raise_safe_point(safe_point)
        self.mvcc.statistics = RangeStatistics(self.mvcc.statistics.summary().joined(summary))
        self._on_span_changed()
        if self.leader_state is not None:
            self.leader_state.raise_low_water_mark(request_ts)
        return self._wake_intent_waiters()

    def unsafe_recover(self, range_version: int, end: bytes, finished_merge_id: int) -> None:
        """Apply `UnsafeRecoverRange`: set the range version and end key, and leave any merge."""
        assert range_version > self.range_version, "a recovery must raise the range version"
        assert self.start < end <= self.end, "a recovery must not extend a range"
        self.range_version, self.end = range_version, end
        self.mvcc.statistics = RangeStatistics(unpack_summary(b"", self.size))
        self.frozen_merge_id = self.merge_target = 0
        self.finished_merge_id = max(self.finished_merge_id, finished_merge_id)
        self._on_span_changed()

    def _wake_intent_waiters(self) -> Sequence[Hashable]:
        """Return the tokens of requests parked on intents, so that they check the range version again (rule M1).

        Requests parked on in-flight writes are woken when those writes are released.
        """
        if self.leader_state is None:
            return ()
        tokens = sorted(token for token in self.leader_state.parked if token[0] == "intent")
        for token in tokens:
            del self.leader_state.parked[token]
        return tokens
