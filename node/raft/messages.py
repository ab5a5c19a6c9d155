"""Everything that enters or leaves the Raft core: messages, inputs, and `Ready`.

Owns the protocol's vocabulary; decides nothing. One message is one frozen dataclass with its own fields, and
prints itself in one line. Every message carries its sender's term. Read next: node/raft/core.py.

How a message prints itself: one line, without its term, which stands before the arrow in a trace.

Owns the notation of golden scripts and logs, such as `Append base=3@1 [4@2] commit=3`. Read next: messages.py.
"""

from collections.abc import Sequence
from dataclasses import MISSING, dataclass, fields
from enum import IntEnum
from typing import Any, Final, NamedTuple


class TraceFormat:
    """A dataclass whose fields print as `name=value`; flags by their name alone, defaults not at all."""

    __slots__ = ()

    def __str__(self) -> str:
        parts = [type(self).__name__]
        for each in fields(self):  # type: ignore[arg-type]  # every subclass is a dataclass
            value = getattr(self, each.name)
            if each.name == "term" or (value == each.default and each.default is not MISSING):
                continue
            parts.append(each.name if value is True else self._format_field(each.name, value))
        return " ".join(parts)

    def _format_field(self, name: str, value: Any) -> str:
        return f"{name}={value}"


class EntryKind(IntEnum):
    """What an entry is: a machine's command, a new leader's first entry, or a configuration."""

    COMMAND = 0
    NOOP = 1
    CONFIGURATION = 2


COMMAND: Final = int(EntryKind.COMMAND)  # for what looks at each entry: a member of an enumeration is slow to find
CHECKPOINT: Final = b"checkpoint"  # the body of a NOOP entry that `Checkpoint` appended


class Entry(NamedTuple):
    """A log entry; its index is its place. `body` is made once and never changed on its way."""

    term: int
    kind: int
    body: bytes


class EntryId(NamedTuple):
    """A place in a log: index and the term of the entry there."""

    index: int  # type: ignore[assignment]  # the Raft word wins over tuple.index
    term: int

    def __str__(self) -> str:
        return f"{self.index}@{self.term}"


class Member(NamedTuple):
    """One replica of a group: its id (never used twice in the group) and the node it lives on."""

    replica_id: int
    node: int


@dataclass(frozen=True, slots=True)
class Configuration:
    """The members of a group (Raft paper section 6). `outgoing` is empty unless the configuration is joint.

    `version` rises by one with each configuration entry; `next_replica` is the next free replica id.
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
    """What must be durable before any answer that depends on it (paper figure 2; traps 1)."""

    term: int
    vote: int
    commit: int


# -- messages between replicas -------------------------------------------------------------------------------------
# Those of every write are not frozen, nor are inputs of every step: that would make each take three times as long.


@dataclass(frozen=True, slots=True)
class VoteRequest(TraceFormat):
    """RequestVote (paper 5.2); `pre` asks without raising the term (thesis 9.6); `forced` follows TimeoutNow (P5)."""

    term: int
    last: EntryId
    pre_vote: bool = False
    forced: bool = False


@dataclass(frozen=True, slots=True)
class VoteReply(TraceFormat):
    """The answer to a vote request; `term` is the asked term if granted."""

    term: int
    granted: bool
    pre_vote: bool = False


@dataclass(slots=True)
class Append(TraceFormat):
    """AppendEntries (paper 5.3). `commit` is what the leader has committed *and applied itself* (M2)."""

    term: int
    prev: EntryId
    entries: Sequence[Entry]
    commit: int

    def __init__(self, term: int, prev: EntryId, entries: Sequence[Entry], commit: int) -> None:
        self.term, self.prev = term, prev
        self.entries, self.commit = entries, commit

    def _format_field(self, name: str, value: Any) -> str:
        if name != "entries":
            return f"{name}={value}"
        first = self.prev.index + 1
        return f"[{' '.join(f'{first + offset}@{each.term}' for offset, each in enumerate(value))}]"


@dataclass(slots=True)
class AppendReply(TraceFormat):
    """`matched`: durable and equal up to here. `stretch` by P2 (0: none)."""

    term: int
    matched: int
    support_epoch: int = 0

    def __init__(self, term: int, matched: int, support_epoch: int = 0) -> None:
        self.term, self.matched, self.support_epoch = term, matched, support_epoch


@dataclass(frozen=True, slots=True)
class AppendReject(TraceFormat):
    """The log does not hold `refused`; `hint` is where the logs may still agree (thesis 10.2.1's term skip)."""

    term: int
    rejected_index: int
    hint: EntryId
    support_epoch: int = 0


@dataclass(slots=True)
class Heartbeat(TraceFormat):
    """An Append without entries; `round` numbers leadership rounds (ReadIndex, thesis 6.4)."""

    term: int
    commit: int
    round: int


@dataclass(slots=True)
class HeartbeatReply(TraceFormat):
    """The follower is there, and answers this round; `stretch` by P2."""

    term: int
    round: int
    support_epoch: int = 0


@dataclass(frozen=True, slots=True)
class SnapshotOffer(TraceFormat):
    """The last chunk of a snapshot at `base` has been sent: rows travel beside the core (InstallSnapshot, paper 7)."""

    term: int
    base: EntryId
    configuration: Configuration


@dataclass(frozen=True, slots=True)
class TimeoutNow(TraceFormat):
    """Leadership transfer (thesis 3.10): campaign at once, for this term + 1, once (P5)."""

    term: int


@dataclass(frozen=True, slots=True)
class Quiesce(TraceFormat):
    """Z1: nothing to do; sleep if your last index is `commit`."""

    term: int
    commit: int


@dataclass(frozen=True, slots=True)
class SteppedDown(TraceFormat):
    """Z2: I do not lead this group in this term any more; final."""

    term: int


@dataclass(frozen=True, slots=True)
class ProbeLeader(TraceFormat):
    """Z4: do you lead this group in this term? Answered by a Heartbeat or by Stopped."""

    term: int


RaftMessage = (
    VoteRequest | VoteReply | Append | AppendReply | AppendReject | Heartbeat | HeartbeatReply | SnapshotOffer
    | TimeoutNow | Quiesce | SteppedDown | ProbeLeader
)  # fmt: skip


# -- other inputs ---------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class Tick:
    """Time is now (seconds of the node's clock)."""

    now: float


@dataclass(slots=True)
class Propose:
    """Append these commands to the leader's log. Only while `accepts_proposals`."""

    bodies: Sequence[bytes]


@dataclass(frozen=True, slots=True)
class ChangeMembership:
    """Change the members: the wanted voters and learners as (node) sets; new ones get the next replica ids.

    One at a time, never before an entry of the own term is committed; more than one voter's difference goes through
    a joint configuration, which is left by itself.
    """

    voters: tuple[int, ...]
    learners: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class ReadIndex:
    """Ask for a leadership round that begins now, for reads of this token (ReadIndex)."""

    token: int


@dataclass(frozen=True, slots=True)
class TransferLeadership:
    """Hand leadership to this replica (P5)."""

    target: int


@dataclass(frozen=True, slots=True)
class SupportGranted:
    """This node has promised us support, in this stretch (P2): it is in the table by now (node/raft/lease.py)."""

    node: int
    support_epoch: int


@dataclass(frozen=True, slots=True)
class SupportWithdrawn:
    """We no longer support this node's leaders (our promise ended): follow nobody there (P2), campaign when due.

    `crowd`: how many groups of ours have followed a leader there (Z5).
    """

    node: int
    group_count: int = 0


@dataclass(frozen=True, slots=True)
class SnapshotSent:
    """The snapshot for this follower has been handed to the link up to `base` (or failed: base None)."""

    follower: int
    base: EntryId | None


@dataclass(frozen=True, slots=True)
class SnapshotApplied:
    """The machine was replaced by the snapshot that was offered; durable. The log begins anew after `base`."""

    base: EntryId
    configuration: Configuration


@dataclass(frozen=True, slots=True)
class SnapshotRejected:
    """What was offered is not taken: rows are missing, or somebody else's span overlaps. It is offered again."""


@dataclass(slots=True)
class Compact:
    """Entries up to here may go: the state holds them durably."""

    index: int


@dataclass(frozen=True, slots=True)
class Unquiesce:
    """A request has come for a sleeping group (Z4)."""


@dataclass(frozen=True, slots=True)
class Campaign:
    """Hold an election now, if no leader is known and no promise forbids it (a split's new group; a repair)."""


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """Append an entry at which every replica computes a digest of its rows. Only while `accepts_proposals`."""


RaftInput = (
    Tick | Propose | ChangeMembership | ReadIndex | TransferLeadership | SupportGranted | SupportWithdrawn | SnapshotSent | SnapshotApplied | SnapshotRejected
    | Compact | Unquiesce | Campaign | Checkpoint
)  # fmt: skip


class Ready:
    """What the core wants done, in this order. Taken once by `Raft.ready()`.

    1. `hard` and the log change (`entries` replace everything from `first` on; `base` restarts the log) go into the
       journal.
    2. `messages` may leave at once (Appends do not wait for the own disk, thesis 10.2.1).
    3. `promises` leave only when 1 is durable (votes, acknowledgements).
    4. `committed` entries, beginning at `commit_first`, are to be applied, in order; they are durable here.
    5. `rounds` are read tokens whose leadership round is done, each with the index to have applied first;
       `dropped` are tokens that never will be.
    6. `snapshots` are followers that need one. `restore` is an offer of a snapshot taken by this follower.
    7. Where `rare` is not set there is nothing of 5 and 6.
    """

    __slots__ = (
        "base",
        "committed",
        "dropped_reads",
        "entries",
        "first_committed_index",
        "first_index",
        "hard_state",
        "has_uncommon",
        "messages",
        "messages_after_append",
        "read_states",
        "snapshot",
        "snapshot_targets",
    )  # fmt: skip

    def __init__(self) -> None:
        self.messages: list[tuple[int, RaftMessage]] = []
        self.messages_after_append: list[tuple[int, RaftMessage]] = []
        self.hard_state: HardState | None = None
        self.base: EntryId | None = None
        self.first_index = self.first_committed_index = 0
        self.entries: Sequence[Entry] = ()
        self.committed: Sequence[Entry] = ()
        self.read_states: Sequence[tuple[int, int]] = ()
        self.dropped_reads: Sequence[int] = ()
        self.snapshot_targets: Sequence[int] = ()
        self.snapshot: SnapshotOffer | None = None
        self.has_uncommon = False


class Role(IntEnum):
    """What a replica is at the moment."""

    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2


@dataclass(frozen=True, slots=True)
class ProgressStatus:
    """A follower as its leader sees it (paper figure 2): match and next, and whether it is being probed."""

    replica_id: int
    match: int
    next: int
    state: str
    in_flight: int


@dataclass(frozen=True, slots=True)
class RaftStatus:
    """One immutable record of a replica, for inspection."""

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
