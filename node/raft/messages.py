"""The data types of the Raft core: messages between replicas, other inputs, `RareWork` and status records.

Every message carries a term. Messages print as one line for golden scripts and logs, for example `Append prev=3@1 [4@2]
commit=3`. The line omits the term, which traces show separately.
"""

from collections.abc import Sequence
from dataclasses import MISSING, dataclass, field, fields
from enum import IntEnum
from typing import Any, Final, NamedTuple


class TraceFormat:
    """A dataclass mixin that prints fields as `name=value`, prints true flags by name, and omits defaults."""

    __slots__ = ()

    def __str__(self) -> str:
        parts = [type(self).__name__]
        for each in fields(self):  # type: ignore[arg-type]  # Every subclass is a dataclass.
            value = getattr(self, each.name)
            if each.name == "term" or (value == each.default and each.default is not MISSING):
                continue
            parts.append(each.name if value is True else self._format_field(each.name, value))
        return " ".join(parts)

    def _format_field(self, name: str, value: Any) -> str:
        return f"{name}={value}"


class EntryKind(IntEnum):
    """The kind of a log entry: a state machine command, a no-op or a configuration."""

    COMMAND = 0
    NOOP = 1
    CONFIGURATION = 2


COMMAND: Final = int(EntryKind.COMMAND)  # A plain int for per-entry code, because enum member lookup is slow.
CHECKPOINT: Final = b"checkpoint"  # The body of the no-op entry that `Checkpoint` appends.


class Entry(NamedTuple):
    """A log entry. Its index follows from its position in the log. `body` is encoded once and passed on unchanged."""

    term: int
    kind: int
    body: bytes


class EntryId(NamedTuple):
    """The index and term of a log entry."""

    index: int  # type: ignore[assignment]  # The field deliberately shadows `tuple.index`.
    term: int

    def __str__(self) -> str:
        return f"{self.index}@{self.term}"


class Member(NamedTuple):
    """A member of a group: its replica id, which the group never reuses, and its node."""

    replica_id: int
    node: int


@dataclass(frozen=True, slots=True)
class Configuration:
    """The members of a group (paper 6). `outgoing` is empty unless the configuration is joint.

    `version` increases by one with each configuration entry. `next_replica_id` is the lowest unused replica id.
    """

    version: int
    next_replica_id: int
    voters: tuple[Member, ...]
    outgoing: tuple[Member, ...] = ()
    learners: tuple[Member, ...] = ()

    def __str__(self) -> str:
        parts = [
            ",".join(str(each.replica_id) for each in part) for part in (self.voters, self.outgoing, self.learners)
        ]
        return f"v{self.version}({parts[0]}{parts[1] and '/' + parts[1]}{parts[2] and '+' + parts[2]})"


class HardState(NamedTuple):
    """The state that must be durable, in one write, before any message that depends on it (paper figure 2)."""

    term: int
    vote: int
    commit: int


# -- messages between replicas -------------------------------------------------------------------------------------
# Messages and inputs on the hot path are not frozen, because a frozen dataclass takes three times as long to build.


@dataclass(frozen=True, slots=True)
class VoteRequest(TraceFormat):
    """RequestVote (paper 5.2).

    With `pre_vote`, the request changes no term (thesis 9.6). A `forced` request follows TimeoutNow and overrides
    fortification (rule P5).
    """

    term: int
    last: EntryId
    pre_vote: bool = False
    forced: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply(TraceFormat):
    """The reply to a VoteRequest. `term` is the requested term if the vote is granted, and the voter's otherwise."""

    term: int
    granted: bool
    pre_vote: bool = False


@dataclass(slots=True)
class Append(TraceFormat):
    """AppendEntries (paper 5.3). `commit` is an index that the leader has committed and also applied (rule M2)."""

    term: int
    prev: EntryId
    entries: Sequence[Entry]
    commit: int

    def _format_field(self, name: str, value: Any) -> str:
        if name != "entries":
            return f"{name}={value}"
        first = self.prev.index + 1
        return f"[{' '.join(f'{first + offset}@{each.term}' for offset, each in enumerate(value))}]"


@dataclass(slots=True)
class AppendReply(TraceFormat):
    """The acknowledgement that the follower's log is durable and matches the leader's up to `matched`.

    `support_epoch` is the epoch in which the follower's node supports the leader's node, or 0 (rule P2).
    """

    term: int
    matched: int
    support_epoch: int = 0


@dataclass(frozen=True, slots=True)
class AppendReject(TraceFormat):
    """The rejection of an Append whose previous entry, at `rejected_index`, is not in the follower's log.

    `hint` is the last entry at which the logs may still agree.
    """

    term: int
    rejected_index: int
    hint: EntryId
    support_epoch: int = 0


# The values of `Heartbeat.activity`.
TIMED: Final = 0  # The leader has timers.
STEADY: Final = 1  # The leader has none.
COMPLETE: Final = 2  # It has none, its whole log is committed, and every live follower holds that log.


@dataclass(slots=True)
class Heartbeat(TraceFormat):
    """A leader's heartbeat. `round` is the number of its latest ReadIndex round (thesis 6.4).

    `activity` tells the follower whether it can end its timer, and whether it can quiesce (rule Z10).
    """

    term: int
    commit: int
    round: int
    activity: int = TIMED


@dataclass(slots=True)
class HeartbeatReply(TraceFormat):
    """The reply to a Heartbeat or Quiesce. `round` echoes the ReadIndex round. `support_epoch` is as in AppendReply.

    `steady_commit` is the commit index of a steady follower that has quiesced. It is STEADY for any other steady
    follower, and otherwise TIMED (rule Z10). A leader's last index is above both.
    """

    term: int
    round: int
    support_epoch: int = 0
    steady_commit: int = 0


@dataclass(frozen=True, slots=True)
class SnapshotOffer(TraceFormat):
    """InstallSnapshot (paper 7), sent after the last chunk of the snapshot at `base`. The rows bypass the core."""

    term: int
    base: EntryId
    configuration: Configuration


@dataclass(frozen=True, slots=True)
class TimeoutNow(TraceFormat):
    """A request that the target of a leadership transfer campaign at once in `term` + 1 (thesis 3.10; rule P5)."""

    term: int


@dataclass(frozen=True, slots=True)
class Quiesce(TraceFormat):
    """A request that the follower quiesce if its last index is `commit` (rule Z1)."""

    term: int
    commit: int


@dataclass(frozen=True, slots=True)
class SteppedDown(TraceFormat):
    """A notice that the sender does not lead the group in `term` and never will again (rule Z2)."""

    term: int


@dataclass(frozen=True, slots=True)
class ProbeLeader(TraceFormat):
    """A follower's check that the receiver still leads in `term` (rule Z4).

    The leader answers with Heartbeat or Quiesce, and a former leader with SteppedDown.
    """

    term: int


RaftMessage = (
    VoteRequest | VoteReply | Append | AppendReply | AppendReject | Heartbeat | HeartbeatReply | SnapshotOffer
    | TimeoutNow | Quiesce | SteppedDown | ProbeLeader
)  # fmt: skip


# -- other inputs ---------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class Tick:
    """A timer event. `now` is the time on the node's clock, in seconds."""

    now: float


@dataclass(slots=True)
class Propose:
    """Commands to append to the leader's log. This input is allowed only while `Raft.accepts_proposals`."""

    bodies: Sequence[bytes]


@dataclass(frozen=True, slots=True)
class ChangeMembership:
    """A request to make these nodes the voters and learners. New members get new replica ids.

    A change of more than one voter goes through a joint configuration, which the leader leaves automatically.
    """

    voters: tuple[int, ...]
    learners: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class ReadIndex:
    """A request to confirm leadership for the reads identified by `token` (thesis 6.4)."""

    token: int


@dataclass(frozen=True, slots=True)
class TransferLeadership:
    """A request to transfer leadership to the replica `target` (rule P5)."""

    target: int


@dataclass(frozen=True, slots=True)
class SupportGranted:
    """A notice that `node` supports this node in `support_epoch` (rule P2). The support table has the grant already."""

    node: int
    support_epoch: int


@dataclass(frozen=True, slots=True)
class SupportWithdrawn:
    """A notice that this node has withdrawn support from `node`, so leaders there are not fortified (rule P2).

    `group_count` is the number of local groups that followed a leader on `node`. It paces their elections (rule Z5).
    """

    node: int
    group_count: int = 0


@dataclass(frozen=True, slots=True)
class SnapshotSent:
    """A notice that the snapshot at `base` was passed to the transport. `base` is None if sending failed."""

    follower: int
    base: EntryId | None


@dataclass(frozen=True, slots=True)
class SnapshotApplied:
    """A notice that the offered snapshot has durably replaced the state machine. The log restarts after `base`."""

    base: EntryId
    configuration: Configuration


@dataclass(frozen=True, slots=True)
class SnapshotRejected:
    """A notice that the offered snapshot was not applied, because rows are missing or another replica overlaps it."""


@dataclass(slots=True)
class Compact:
    """Permission to drop the entries up to `index`, whose effects are durable in the state store."""

    index: int


@dataclass(frozen=True, slots=True)
class Unquiesce:
    """A notice that a request has arrived for a quiesced or leaderless group (rule Z4)."""


@dataclass(frozen=True, slots=True)
class Campaign:
    """A request to start an election now, as after a split or a repair. A known leader or support prevents it."""


@dataclass(frozen=True, slots=True)
class Resign:
    """A request that the leader step down, so that its followers hold an election at once."""


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A request to append an entry at which every replica computes a digest of its rows.

    This input is allowed only while `Raft.accepts_proposals`.
    """


RaftInput = (
    Tick | Propose | ChangeMembership | ReadIndex | TransferLeadership | SupportGranted | SupportWithdrawn
    | SnapshotSent | SnapshotApplied | SnapshotRejected | Compact | Unquiesce | Campaign | Resign | Checkpoint
)  # fmt: skip


# The arguments of a write to the log store: the hard state, the index from which the entries replace the log, the
# entries, and the base at which the log restarts, if it does.
LogChange = tuple[tuple[int, int, int], int, Sequence[Entry], EntryId | None]


@dataclass(slots=True)
class RareWork:
    """The work that most steps do not have. The store does it after it has applied the committed entries."""

    read_states: Sequence[tuple[int, int]] = ()  # The confirmed reads, as (token, read index).
    dropped_reads: list[int] = field(default_factory=list)  # The tokens that will never be confirmed.
    snapshot_targets: list[int] = field(default_factory=list)  # The followers that need a snapshot.
    snapshot: SnapshotOffer | None = None  # An offer that this follower has accepted, and that is to be applied.
    base: EntryId | None = None  # The position of an applied snapshot, for the `LogChange` of the same output.


class Role(IntEnum):
    """The Raft role of a replica."""

    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2


@dataclass(frozen=True, slots=True)
class ProgressStatus:
    """The leader's view of one follower (paper figure 2), for inspection."""

    replica_id: int
    match: int
    next: int
    state: str
    in_flight: int


@dataclass(frozen=True, slots=True)
class RaftStatus:
    """An immutable copy of a replica's state, for inspection."""

    replica_id: int
    role: Role
    term: int
    vote: int
    leader: int
    commit: int
    applied: int
    base: EntryId
    entries: tuple[Entry, ...]
    configuration: Configuration
    progress: tuple[ProgressStatus, ...]
    quiesced: bool
    lease_until: float
