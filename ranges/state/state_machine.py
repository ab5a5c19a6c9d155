"""The machine of a range: gates, stamps and leader memory around commands that know their own meaning.

Owns the epoch gate (M1), the opening of a new leader (L2), the entry's stamp, `closed` and `safe`. Commands and
queries are open sets (`Command`, `Query`), most of them on floor 3. A split is a command whose apply calls
`split`: the end moves, rows stay, the right side's mark comes back; a merge is two, which call `freeze` on the right
and `absorb` on the left. The group sets `configuration`. Read next: ranges/state/merge.py, txn/requests/write.py.

The mark of a range: the small durable part of its machine, in bytes.

Owns the form. Does not own what its numbers mean (ranges/state/state_machine.py). Read next: ranges/state/state_machine.py.
"""

from collections.abc import Callable, Hashable, Sequence
from struct import Struct, unpack_from
from typing import Any, Final, NamedTuple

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
    IN_FLIGHT_WAIT_SECONDS,
    INTENT_WAIT_SECONDS,
    SIZE_PERSIST_STEP_BYTES,
    TIMESTAMP_RETRY_SECONDS,
)
from argosy.ranges.base.descriptor import RangeDescriptor, replica_descriptors
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import EpochNotMatch, Intent, RangeNotReady
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.requests import AllowedWhileFrozen, RangeCommand, RangeQuery
from argosy.ranges.state.split_finder import KeyedRequest, LoadSplitKeyFinder, SplitKeyFinder
from argosy.ranges.state.timestamp_cache import RangeLeaderState

_RANGE_STATE_FORMAT = Struct(">QQQQQQQQHH")


class RangeState(NamedTuple):
    """What a range keeps beside its rows. `frozen`, `heir`, `ended` and `absorbed` are of merges; 0: of none."""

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

    def pack(self) -> bytes:
        """As it is stored."""
        start, end, *numbers = self
        return _RANGE_STATE_FORMAT.pack(*numbers, len(start), len(end)) + start + end


def unpack_range_state(data: bytes) -> RangeState:
    """A mark that was stored."""
    *numbers, first, last = _RANGE_STATE_FORMAT.unpack_from(data)
    keys = data[_RANGE_STATE_FORMAT.size :]
    assert len(keys) == first + last, f"a range's mark is {len(data)} bytes long: expected another length"
    return RangeState(keys[:first], keys[first:], *numbers)


_ENTRY_HEADER: Final = Struct(">QQII")  # C, tick, the message's span version, number of further timestamps
EMPTY_CONFIGURATION: Final = Configuration(0, 0, ())


def pack_entry_header(range_version: int, commit_ts: int = 0, request_ts: int = 0, extra_count: int = 0) -> bytes:
    """What stands before the command of every entry; so many further timestamps follow it."""
    return _ENTRY_HEADER.pack(commit_ts, request_ts, range_version, extra_count)


class RangeStateMachine:
    """One range: `argosy.node.protocol.state_machine.Machine` over versioned rows.

    1. `start < end`; `span_version` rises with every change of either.
    2. `safe <= closed`, and neither falls (F5).
    3. `memory` is there exactly while this replica leads; rows and replies never depend on it.
    4. An entry's stamp carries the span version of the message, not the leader's (M1).
    5. `frozen` is the merge for which the range has stopped (0: it serves), to be taken over by the group `heir`;
       `ended` the last merge that is over here for ever, `absorbed` the last that came about on this, the left side.
       Ids of merges rise, and a range is in one at a time.
    6. `quiet` is (span version, T): of the range as it was under that version, all writes at or below T are applied
       here, and none will ever come; whatever leads (txn/requests/follower_read.py).
    """

    __slots__ = (
        "_background_tasks",
        "_get_timestamp",
        "_load_finder",
        "_persisted_size",
        "_resolve_intent",
        "_size_finder",
        "_split_sibling",
        "_state_version",
        "closed_state",
        "committed_merge_id",
        "configuration",
        "end",
        "finished_merge_id",
        "frozen_merge_id",
        "group_id",
        "leader_state",
        "merge_target",
        "min_start_ts",
        "mvcc",
        "range_version",
        "request_count",
        "safe_point",
        "start",
    )  # fmt: skip

    def __init__(
        self,
        group_id: int,
        view: StateView,
        machine_state: bytes,
        resolve_intent: Callable[[Intent], Coro[None]],
        get_timestamp: Callable[[], Coro[int | None]],
    ) -> None:
        self.group_id = group_id
        self.mvcc = MvccStorage(view)
        self.leader_state: RangeLeaderState | None = None
        self.configuration = EMPTY_CONFIGURATION
        self._resolve_intent = resolve_intent
        self._get_timestamp = get_timestamp
        self._background_tasks: Sequence[Coro[Any]] = ()
        self.request_count = 0  # requests that came to this replica while it led
        self._state_version = 0
        self.restore(machine_state)

    # -- the durable part --------------------------------------------------------------------------------------------

    def restore(self, machine_state: bytes) -> None:
        """Begin again from a mark, over the rows that the view now holds."""
        state = unpack_range_state(machine_state)
        self.start, self.end, self.range_version = state.start, state.end, state.range_version
        self.min_start_ts, self.safe_point, self.mvcc.size = state.min_start_ts, state.safe_point, state.size
        self.frozen_merge_id, self.merge_target, self.finished_merge_id, self.committed_merge_id = (
            state.frozen_merge_id,
            state.merge_target,
            state.finished_merge_id,
            state.committed_merge_id,
        )
        self._persisted_size = self.mvcc.size
        self._on_span_changed()
        self.closed_state = (0, 0)

    def _on_span_changed(self) -> None:
        """It has another span: what was found out about the one before is of no use."""
        self._state_version += 1
        self._size_finder: SplitKeyFinder | None = None
        self._load_finder: LoadSplitKeyFinder | None = None
        self._split_sibling: RangeDescriptor | None = None

    def encode_state(self) -> bytes:
        """All that outlives this machine beside its rows."""
        bounds = self.range_version, self.min_start_ts, self.safe_point, self.mvcc.size
        return RangeState(
            self.start,
            self.end,
            *bounds,
            self.frozen_merge_id,
            self.merge_target,
            self.finished_merge_id,
            self.committed_merge_id,
        ).pack()

    @property
    def state_version(self) -> int:
        """How often the mark became another one; a size that is only a little off does not count."""
        if abs(self.mvcc.size - self._persisted_size) >= SIZE_PERSIST_STEP_BYTES:
            self._persisted_size = self.mvcc.size
            self._state_version += 1
        return self._state_version

    def span(self) -> tuple[bytes, bytes]:
        """The heads of this range: first <= head < last."""
        return encode_key(self.start), encode_key(self.end)

    def span_of_state(self, machine_state: bytes) -> tuple[bytes, bytes]:
        """The heads that a mark names."""
        state = unpack_range_state(machine_state)
        return encode_key(state.start), encode_key(state.end)

    @property
    def size(self) -> int:
        """About how many bytes the rows hold; exact but for splits, which count each side as half."""
        return self.mvcc.size

    @property
    def descriptor(self) -> RangeDescriptor:
        """The range as replies name it; its replicas are those of `configuration`, which the group sets."""
        version, replicas = self.configuration.version, replica_descriptors(self.configuration)
        return RangeDescriptor(self.group_id, self.start, self.end, self.range_version, version, replicas)

    def find_size_split_key(self) -> tuple[bool, bytes | None]:
        """Walk on through the rows, with bounded work: (done, a key near the middle of the bytes if there is one)."""
        if self._size_finder is None:
            self._size_finder = SplitKeyFinder(self.mvcc.view, self.start, self.end)
        return self._size_finder.step(self.mvcc.size)

    def find_load_split_key(self, now: float) -> tuple[bool, bytes | None]:
        """Watch the requests for a while: (done, a key near their middle if there is a useful one)."""
        finder = self._load_finder = self._load_finder or LoadSplitKeyFinder(now)
        if not finder.is_done(now):
            return False, None
        self._load_finder = None
        return True, finder.split_key(self.start, self.end)

    def _record_request(self, message: Any) -> None:
        self.request_count += 1
        if self._load_finder is not None and isinstance(message, KeyedRequest):
            self._load_finder.record(message.key_bounds())

    @property
    def active_leader_state(self) -> RangeLeaderState:
        """The leader's memory, where a rule needs it."""
        assert self.leader_state is not None, f"group {self.group_id} has no leader memory: it does not lead"
        return self.leader_state

    # -- leadership ----------------------------------------------------------------------------------------------------

    def on_become_leader(self, term: int) -> None:
        """L1 is done: memory begins, reads are served; writes wait for L2's tick."""
        leader_state = RangeLeaderState()
        self.leader_state = leader_state
        self._background_tasks = [self._enable_writes(leader_state)]

    def on_step_down(self) -> None:
        """Leadership is over, and its memory with it."""
        self.leader_state = None
        self._load_finder = None
        self._background_tasks = ()

    def background_tasks(self, now: float) -> Sequence[Coro[Any]]:
        """L2's tick, once for each leadership."""
        tasks, self._background_tasks = self._background_tasks, ()
        return tasks

    def _enable_writes(self, leader_state: RangeLeaderState) -> Coro[None]:
        """L2: a tick asked for after this leadership began becomes the low-water mark; then writes are let in."""
        while self.leader_state is leader_state and not leader_state.writes_enabled:
            ts = yield from self._get_timestamp()
            if ts is None:
                yield Sleep(TIMESTAMP_RETRY_SECONDS)
            else:
                leader_state.raise_low_water_mark(ts)
                leader_state.writes_enabled = True

    # -- the two doors of the leader -----------------------------------------------------------------------------------

    def admit(self, request: Request, now: float) -> Proposal | Answer | Wait:
        """M1, M3 and L2, then the command's own rules."""
        command: RangeCommand = request.message  # type: ignore[assignment]
        if request.range_version != self.range_version or not command.within(self.start, self.end):
            return Answer(self.routing_error(request.range_version))
        if self.frozen_merge_id and not isinstance(command, AllowedWhileFrozen):
            return Answer(RangeNotReady())
        leader_state = self.leader_state
        assert leader_state is not None, f"group {self.group_id} was asked to admit a write: it does not lead"
        if not leader_state.writes_enabled:
            return Wait(("open", self.group_id), self._enable_writes(leader_state))
        self._record_request(command)
        return command.admit(self, request, now)

    def read(self, request: Request, now: float) -> Answer | Wait | GrantReadIndex:
        """M1 and M3, then the query's own rules."""
        query: RangeQuery = request.message  # type: ignore[assignment]
        if request.range_version != self.range_version or not query.within(self.start, self.end):
            return Answer(self.routing_error(request.range_version))
        if self.frozen_merge_id:
            return Answer(RangeNotReady())
        self._record_request(query)
        return query.read(self, request, now)

    def routing_error(self, range_version: int) -> EpochNotMatch | RangeNotReady:
        """M1: what to answer to a message routed by that span version."""
        if range_version > self.range_version or (self.frozen_merge_id and range_version == self.range_version):
            return RangeNotReady()
        return EpochNotMatch(
            (self.descriptor,) if self._split_sibling is None else (self.descriptor, self._split_sibling)
        )

    def propose(self, request: Request, commit_ts: int = 0, key_commit_ts: Sequence[int] = ()) -> Proposal:
        """An admitted command."""
        first = pack_entry_header(request.range_version, commit_ts, request.ts, len(key_commit_ts))
        return Proposal(first + Struct(f">{len(key_commit_ts)}Q").pack(*key_commit_ts) if key_commit_ts else first)

    def wait_for_intent(self, intent: Intent, timeout: float = INTENT_WAIT_SECONDS) -> Wait:
        """Wait until somebody's intent is settled, which a flow behind sees to."""
        return self._wait(("intent", intent.key, intent.txn_id), self._resolve_intent(intent), timeout)

    def wait_for_txn(self, txn_id: bytes, timeout: float) -> Wait:
        """Wait until the attempt has a verdict."""
        return Wait(("verdict", txn_id), None, timeout)

    def wait_for_write(self, key: bytes) -> Wait:
        """R1: wait until a write of the key that is under way has been applied."""
        return self._wait(("key", key), None, IN_FLIGHT_WAIT_SECONDS)

    def _wait(self, token: tuple[Any, ...], coroutine: Coro[Any] | None, timeout: float) -> Wait:
        self.active_leader_state.parked[token] = None
        return Wait(token, coroutine, timeout)

    # -- the state -----------------------------------------------------------------------------------------------------

    def apply(self, body: bytes, request: Request | None) -> ApplyResult:
        """M1 again, then the command; what it had registered in leader memory is released in any case.

        A freeze raises the span version, so M1 also refuses whatever was let in before it (M3).
        """
        commit_ts, request_ts, range_version, count = _ENTRY_HEADER.unpack_from(body)
        key_commit_ts = unpack_from(f">{count}Q", body, _ENTRY_HEADER.size) if count else ()
        command: RangeCommand = (
            request.message  # type: ignore[assignment]
            if request is not None
            else decode_trusted(body[_ENTRY_HEADER.size + 8 * count :])
        )
        if range_version == self.range_version and command.within(self.start, self.end):
            applied = command.apply(self, commit_ts, request_ts, key_commit_ts)
        else:
            applied = ApplyResult(self.routing_error(range_version))
        leader_state = self.leader_state
        if leader_state is not None:
            woken = command.release(leader_state, commit_ts, key_commit_ts)
            if woken:
                tokens = [("key", key) for key in woken]
                applied.wake_tokens = (*applied.wake_tokens, *tokens)
        return applied

    def raise_closed_ts(self, ts: int) -> None:
        """The leader let in no write at or below `until` any more, and all that it had let in is applied here."""
        self.closed_state = (self.range_version, max(ts, self.closed_ts))

    @property
    def closed_ts(self) -> int:
        """Up to when this replica may answer by itself; 0 where the span has changed since."""
        range_version, ts = self.closed_state
        return ts if range_version == self.range_version else 0

    def intent_wake_tokens(self, key: bytes, txn_id: bytes) -> Sequence[Hashable]:
        """Inside apply: what to wake since the attempt's intent on the key is settled: it may be the primary's."""
        token = ("intent", key, txn_id)
        decided = self.txn_wake_tokens(txn_id)
        return (token, *decided) if self.leader_state is not None and self.leader_state.wake(token) else decided

    def txn_wake_tokens(self, txn_id: bytes) -> Sequence[Hashable]:
        """Inside apply: what to wake since the attempt has a verdict."""
        return () if self.leader_state is None else (("verdict", txn_id),)

    def raise_min_start_ts(self, ts: int) -> None:
        """F5's first step: from now on no attempt with S at or below `until` writes here."""
        self.min_start_ts = max(self.min_start_ts, ts)
        self._state_version += 1

    def raise_safe_point(self, ts: int) -> None:
        """F5's third step: nothing at all is taken from attempts with S at or below `until`."""
        self.safe_point = max(self.safe_point, ts)
        self.raise_min_start_ts(ts)

    def split(self, split_key: bytes, group_id: int) -> tuple[RangeDescriptor, bytes, Sequence[Hashable]]:
        """Inside apply: keep [start, at) and give [at, end) to `group`: (the right side, its mark, tokens to wake).

        No row moves. `closed` and `safe` go with both sides, and so do the members. What was proposed for the right and
        is not yet applied meets M1 and is released then; who waits for a settlement is woken, to meet M1 too.
        """
        assert self.start < split_key < self.end, f"{split_key!r} does not lie inside [{self.start!r}, {self.end!r})"
        self.range_version += 1
        right = self.mvcc.size // 2
        machine_state = RangeState(
            split_key, self.end, self.range_version, self.min_start_ts, self.safe_point, right
        ).pack()
        sibling = self.descriptor.replace(group_id=group_id, start=split_key)
        self.end = split_key
        self.mvcc.size -= right
        self._on_span_changed()
        self._split_sibling = sibling  # for what later refusals name beside the left
        return sibling, machine_state, self._wake_intent_waiters()

    # -- merges (M3) -----------------------------------------------------------------------------------------------

    @property
    def membership_locked(self) -> bool:
        """The members stay: the range is frozen, or an entry of a merge, which counts on them, is under way."""
        return self.frozen_merge_id > 0 or (
            self.leader_state is not None and self.leader_state.merge_entries_in_flight > 0
        )

    def has_absorbed(self, other: StateMachine) -> bool:
        """The other has been merged into this range, at once or by and by: it began where this range now goes on.

        A range never moves its start, so a key that one begins at is somebody else's only once the range is no more;
        and of two owners of a key the one with the larger span version came later.
        """
        return (
            isinstance(other, RangeStateMachine)
            and self.start < other.start < self.end
            and self.range_version > other.range_version
        )

    def prepare_merge(self, merge_id: int, merge_target: int) -> Sequence[Hashable]:
        """Inside apply: from now on nothing is read or written here. What was routed before it meets M1."""
        assert not self.frozen_merge_id, f"group {self.group_id} is frozen for merge {self.frozen_merge_id} already"
        self.frozen_merge_id, self.merge_target = merge_id, merge_target
        self.range_version += 1
        self._state_version += 1
        return self._wake_intent_waiters()

    def abort_merge(self, merge_id: int) -> None:
        """Inside apply: the merge is over for ever, on whichever side this is; a frozen range serves again."""
        self.finished_merge_id = max(self.finished_merge_id, merge_id)
        if self.frozen_merge_id == merge_id:
            self.frozen_merge_id = self.merge_target = 0
        self._state_version += 1

    def commit_merge(
        self, merge_id: int, right: RangeDescriptor, right_state: tuple[int, int, int], request_ts: int
    ) -> Sequence[Hashable]:
        """Inside apply: take over the span of a frozen range; `bounds` are its closed, safe and size. No row moves.

        `tick` was asked for after the right's leader had applied the freeze: larger than whatever was read there.
        """
        assert self.end == right.start, f"group {right.group_id} begins at {right.start!r}, not at {self.end!r}"
        assert merge_id > self.finished_merge_id, f"merge {merge_id} is over here"
        self.end = right.end
        self.range_version = max(self.range_version, right.range_version) + 1
        self.finished_merge_id = self.committed_merge_id = merge_id
        min_start_ts, safe_point, size = right_state
        self.raise_min_start_ts(min_start_ts)
        self.raise_safe_point(safe_point)
        self.mvcc.size += size
        self._on_span_changed()
        if self.leader_state is not None:
            self.leader_state.raise_low_water_mark(request_ts)
        return self._wake_intent_waiters()

    def unsafe_recover(self, range_version: int, end: bytes, finished_merge_id: int) -> None:
        """Inside apply: begin again after a recovery (ranges/state/unsafe_recovery.py), in no merge, ending at `end`."""
        assert range_version > self.range_version, "a span version rises"
        assert self.start < end <= self.end, "a recovery makes no range longer"
        self.range_version, self.end = range_version, end
        self.frozen_merge_id = self.merge_target = 0
        self.finished_merge_id = max(self.finished_merge_id, finished_merge_id)
        self._on_span_changed()

    def _wake_intent_waiters(self) -> Sequence[Hashable]:
        """Who is parked, to meet M1; those parked on pending writes are woken as these are released."""
        if self.leader_state is None:
            return ()
        gone = sorted(token for token in self.leader_state.parked if token[0] == "intent")
        for token in gone:
            del self.leader_state.parked[token]
        return gone
