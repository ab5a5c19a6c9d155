"""The Raft core of one replica: one door in (`step`), one value out (`ready`). Sans-IO.

Owns the replica's state and the changes of it that several roles share. Each role's answers to messages have a
file of their own; the chapter is node/raft/__init__.py. Read next: node/raft/core.py, node/raft/follower.py.

What a message meets before its own function: first the promise gate (P3), then the term gate (paper 5.1), once.

Owns who may be heard at all. Does not own what a message does. Read next: node/raft/follower.py.
"""

from collections.abc import Callable, Sequence
from math import inf
from typing import Any, Final

from argosy.node.raft import candidate, follower, leader, leader_tick, lease, quiescence
from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.leader import step_down
from argosy.node.raft.lease import FortifiedLeader, SupportTable, is_fortifying
from argosy.node.raft.log import RaftLog
from argosy.node.raft.membership import decode_configuration, is_voter
from argosy.node.raft.messages import (
    Append,
    AppendReject,
    AppendReply,
    Configuration,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    Heartbeat,
    HeartbeatReply,
    ProbeLeader,
    Quiesce,
    RaftMessage,
    RaftStatus,
    Ready,
    Role,
    SnapshotOffer,
    SteppedDown,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from argosy.node.raft.progress import LeaderState
from argosy.node.raft.quiescence import send_heartbeat

_new_tuple: Final[Any] = tuple.__new__  # makes a HardState in half the time that its own constructor takes


class Raft:
    """One replica of one group.

    1. base <= handed <= commit <= last and handed <= durable: what is handed out is committed and on the own disk.
    2. A leader has a `leadership`, a candidate has `votes`, and nobody has both.
    3. `configuration` is in use since the entry at `since`, committed or not; `earlier` holds those before it that
       the log can still fall back to, as (index, configuration), rising.
    4. Time comes from whoever steps it, by `now`, and by a Tick when `deadline` has come; chance only by the argument.
       Nothing is remembered outside this object and `support`.
    5. What every write needs has a door of its own (`receive`, `persisted`, `applied_to`), all else is a `step`.
    """

    __slots__ = (
        "applied",
        "applying",
        "campaign_scheduled",
        "commit",
        "commit_advanced_at",
        "configuration",
        "configuration_index",
        "deadline",
        "election_timeout",
        "fortified_leader",
        "grace_until",
        "hard_state_dirty",
        "leader",
        "leader_state",
        "log",
        "now",
        "pending_ready",
        "pending_snapshot",
        "pre_voting",
        "prior_configurations",
        "quiesced",
        "replica_id",
        "rng",
        "settings",
        "stepped_down_term",
        "support",
        "term",
        "vote",
        "votes",
    )  # fmt: skip

    def __init__(
        self,
        replica_id: int,
        configuration: Configuration,
        hard_state: HardState,
        base: EntryId,
        entries: Sequence[Entry],
        applied: int,
        settings: RaftSettings,
        rng: Callable[[], float],
        now: float,
        support: SupportTable | None = None,
    ) -> None:
        """Begin from what is durable. `configuration` is the one at `applied`; `chance` gives numbers in [0, 1).

        Cores of one node may share one `support` table.
        """
        assert base.index <= applied <= base.index + len(entries), "what is applied is held, or the base"
        self.replica_id = replica_id
        self.settings = settings
        self.rng = rng
        self.now = now
        self.term, self.vote, _ = hard_state
        self.log = RaftLog(base, entries)
        self.commit = min(max(hard_state.commit, applied), self.log.last_index)
        self.commit_advanced_at = lease.NEVER  # when it last took a commit index from a leader
        self.applied = self.applying = applied
        self.configuration = configuration
        self.configuration_index = 0
        self.prior_configurations: tuple[tuple[int, Configuration], ...] = ()
        self.leader = 0
        self.leader_state: LeaderState | None = None
        self.votes: dict[int, bool] | None = None
        self.fortified_leader: FortifiedLeader | None = None
        self.stepped_down_term = 0  # the highest term whose leader has said that it stopped (Z2)
        self.support = SupportTable() if support is None else support
        self.pending_snapshot: m.SnapshotOffer | None = None
        self.pending_ready: Ready | None = None
        self.hard_state_dirty = False  # term or vote differ from what the journal was given
        self.quiesced = self.pre_voting = False
        for offset, entry in enumerate(entries):
            if entry[1] == EntryKind.CONFIGURATION:
                decoded = decode_configuration(entry[2])
                if decoded.version > self.configuration.version:
                    self.push_configuration(base.index + offset + 1, decoded)
        self.grace_until = lease.restart_grace_until(self, now)
        self.reset_election_timer()
        # deadline is its turn to campaign, not the timer of an election that has begun (Z5)
        self.campaign_scheduled = True
        if lease.is_sole_voter(self):
            self.deadline = now  # nobody else could lead: no wait

    # -- in --------------------------------------------------------------------------------------------------------

    def step(self, event: m.RaftInput) -> str | None:
        """Take one input; what comes of it is in the next `ready()`. Of a Change or Transfer, why it is not taken."""
        return INPUT_HANDLERS[type(event)](self, event)

    def receive(self, source: int, message: m.RaftMessage) -> None:
        """A message from another replica of this group: both gates, then its own function."""
        if accept_message(self, source, message):
            MESSAGE_HANDLERS[type(message)](self, source, message)

    def persisted_to(self, term: int, index: int) -> None:
        """The own journal durably holds the log up to `index`, whose entry there had this term; and the hard state."""
        self.log.stable_to(term, index)
        if self.leader_state is not None:
            leader.on_persisted(self, self.leader_state)

    def applied_to(self, index: int) -> None:
        """The machine has applied up to this index."""
        assert self.applied <= index <= self.applying, "only what was handed out is applied"
        self.applied = index
        leader_state = self.leader_state
        if leader_state is not None and not leader_state.own_progress.is_voter:
            leader.on_applied(self, leader_state)

    def on_tick(self, event: m.Tick) -> None:
        """Time is a number that others bring."""
        self.now = event.now
        if self.leader_state is not None:
            leader_tick.on_leader_tick(self, self.leader_state)
        elif self.now >= self.deadline:
            candidate.on_election_timeout(self)

    def on_compact(self, event: m.Compact) -> None:
        """Forget what the state holds durably; never more than is applied and durable here."""
        index = min(event.index, self.applied, self.log.stable)
        if index > self.log.offset:
            self.log.compact(index)
            if self.configuration_index <= index:
                self.prior_configurations = ()
            while len(self.prior_configurations) > 1 and self.prior_configurations[1][0] <= index:
                self.prior_configurations = self.prior_configurations[1:]

    # -- out -------------------------------------------------------------------------------------------------------

    def ready(self) -> Ready | None:
        """All that is to be done now, handed out once; None if nothing is."""
        leader_state, log = self.leader_state, self.log
        if leader_state is not None:
            self._flush_leader_work(leader_state)
        applying = self.applying
        has_unsubmitted = log.submitted < log.last_index
        committed = self.commit > applying and log.stable > applying and self.pending_snapshot is None
        ready = self.pending_ready
        if ready is None:
            if not (has_unsubmitted or committed or self.hard_state_dirty):
                return None
            ready = Ready()
        self.pending_ready = None
        if has_unsubmitted:
            ready.first_index, ready.entries = log.take_unsubmitted()
        if has_unsubmitted or self.hard_state_dirty or ready.base is not None:
            ready.hard_state = _new_tuple(HardState, (self.term, self.vote, self.commit))
            self.hard_state_dirty = False
        if committed:
            self.applying = self.commit if self.commit < log.stable else log.stable
            ready.first_committed_index, ready.committed = applying + 1, log.slice(applying + 1, self.applying)
        return ready

    def has_ready(self) -> bool:
        """Whether `ready` may have something."""
        if (
            self.pending_ready is not None
            or self.hard_state_dirty
            or (self.commit > self.applying and self.log.stable > self.applying)
        ):
            return True
        leader_state = self.leader_state
        return leader_state is not None and (
            leader_state.needs_broadcast or len(leader_state.reads.confirmed or leader_state.reads.waiting) > 0
        )

    def _flush_leader_work(self, leader_state: LeaderState) -> None:
        """What a leader gathers until it is asked: Appends and leadership rounds go out once for many inputs."""
        reads = leader_state.reads
        if reads.waiting:
            leader.start_read_round(self, leader_state)
        if leader_state.needs_broadcast:
            leader.broadcast_append(self, leader_state)
        if reads.confirmed:
            rounds = reads.take_ready(self.applied)
            if rounds:
                self.uncommon_ready().read_states = rounds

    def uncommon_ready(self) -> Ready:
        """The Ready that is being gathered, for what is rare."""
        if self.pending_ready is None:
            self.pending_ready = Ready()
        self.pending_ready.has_uncommon = True
        return self.pending_ready

    def send(self, target: int, message: m.RaftMessage) -> None:
        """A message that may leave at once."""
        ready = self.pending_ready
        if ready is None:
            ready = self.pending_ready = Ready()
        ready.messages.append((target, message))

    def send_after_append(self, target: int, message: m.RaftMessage) -> None:
        """A message that leaves only when all that was given to the journal is durable."""
        ready = self.pending_ready
        if ready is None:
            ready = self.pending_ready = Ready()
        ready.messages_after_append.append((target, message))

    # -- what several roles share ----------------------------------------------------------------------------------

    def set_term(self, term: int, vote: int = 0) -> None:
        """A newer term: no vote in it but this one, no leader known."""
        assert term > self.term, "terms only rise"
        self.term, self.vote, self.leader = term, vote, 0
        self.hard_state_dirty = True

    def become_follower(self) -> None:
        """Follow in the present term, awake, with a new election timer.

        Who knows of no members yet waits once for its split (gate.py), however often it votes meanwhile.
        """
        assert self.leader_state is None, "a leader leaves office first"
        self.votes, self.quiesced = None, False
        if self.configuration.voters:
            self.reset_election_timer()

    def reset_election_timer(self) -> None:
        """A new random election timer (paper 5.2)."""
        self.campaign_scheduled = False
        self.election_timeout = self.settings.election_seconds_min * (1.0 + self.rng())
        self.deadline = self.now + self.election_timeout

    def push_configuration(self, index: int, configuration: Configuration) -> None:
        """Use the configuration of the entry (or snapshot) at this index from now on (paper section 6)."""
        self.prior_configurations += ((self.configuration_index, self.configuration),)
        self.set_configuration(index, configuration)

    def set_configuration(self, index: int, configuration: Configuration) -> None:
        """Like `adopt`, but what was in use till now is not fallen back to."""
        self.configuration_index, self.configuration = index, configuration
        if self.leader_state is not None:
            self.leader_state.set_configuration(configuration, index)

    def roll_back_configurations(self, first_index: int) -> None:
        """Entries from `first` on were overwritten: their configurations never were."""
        while self.prior_configurations and self.configuration_index >= first_index:
            self.configuration_index, self.configuration = self.prior_configurations[-1]
            self.prior_configurations = self.prior_configurations[:-1]

    def configuration_at(self, index: int) -> Configuration:
        """The configuration as of an index that is held."""
        if self.configuration_index <= index or not self.prior_configurations:
            return self.configuration
        return next(
            (each for entry_index, each in reversed(self.prior_configurations) if entry_index <= index),
            self.prior_configurations[0][1],
        )

    # -- what a host looks at --------------------------------------------------------------------------------------

    @property
    def role(self) -> Role:
        """What it is at the moment (2)."""
        if self.leader_state is not None:
            return Role.LEADER
        return Role.FOLLOWER if self.votes is None else Role.CANDIDATE

    @property
    def last_entry_id(self) -> EntryId:
        """The last entry that is held, durable or not."""
        return self.log.last

    @property
    def may_campaign(self) -> bool:
        """Whether this replica is a voter in the configuration in use, or in the one that it may still fall back to.

        Who is left out by an entry that is not known to be committed may be the only one that holds it, and be
        needed to finish the change (thesis 4.2.2).
        """
        for index, configuration in (
            (self.configuration_index, self.configuration),
            *reversed(self.prior_configurations),
        ):
            if is_voter(configuration, self.replica_id):
                return True
            if index <= self.commit:
                break
        return False

    @property
    def accepts_proposals(self) -> bool:
        """Whether this replica leads and hands its place to nobody."""
        leader_state = self.leader_state
        return leader_state is not None and not leader_state.transferee

    @property
    def can_serve(self) -> bool:
        """Whether this leader has applied an entry of its own term (L1)."""
        leader_state = self.leader_state
        return leader_state is not None and self.applied >= leader_state.term_start_index

    @property
    def lease_until(self) -> float:
        """Until when this leader may read without asking, in seconds of the node's clock; -inf without a lease (P4)."""
        return lease.lease_until(self)

    def status(self) -> RaftStatus:
        """Everything that may be shown of this replica."""
        leader_state = self.leader_state
        progress = () if leader_state is None else tuple(each.status() for each in leader_state.followers)
        return RaftStatus(
            self.replica_id, self.role, self.term, self.vote, self.leader, self.commit, self.applied, self.log.base,
            tuple(self.log.entries), self.configuration, progress, self.quiesced, self.lease_until,
        )  # fmt: skip


INPUT_HANDLERS: dict[type, Callable[[Raft, Any], str | None]] = {
    m.Tick: Raft.on_tick,
    m.Propose: leader.on_propose,
    m.Checkpoint: leader.on_checkpoint,
    m.ChangeMembership: leader.on_change_membership,
    m.ReadIndex: leader.on_read_index,
    m.TransferLeadership: leader.on_transfer,
    m.SupportGranted: quiescence.on_support_granted,
    m.SupportWithdrawn: lease.on_support_withdrawn,
    m.SnapshotSent: leader.on_snapshot_sent,
    m.SnapshotApplied: follower.on_restored,
    m.SnapshotRejected: follower.on_not_restored,
    m.Compact: Raft.on_compact,
    m.Unquiesce: quiescence.on_unquiesce,
    m.Campaign: candidate.on_campaign,
}

MESSAGE_HANDLERS: dict[type, Callable[[Raft, int, Any], None]] = {
    m.VoteRequest: candidate.on_vote_request,
    m.VoteReply: candidate.on_vote_reply,
    m.Append: follower.on_append,
    m.AppendReply: leader.on_append_reply,
    m.AppendReject: leader.on_append_reject,
    m.Heartbeat: follower.on_heartbeat,
    m.HeartbeatReply: leader.on_heartbeat_reply,
    m.SnapshotOffer: follower.on_snapshot_offer,
    m.TimeoutNow: candidate.on_timeout_now,
    m.Quiesce: quiescence.on_quiesce,
    m.SteppedDown: quiescence.on_stepped_down,
    m.ProbeLeader: quiescence.on_probe_leader,
}

_LEADER_MESSAGES = frozenset((Append, Heartbeat, SnapshotOffer, Quiesce))
_REPLICATION_MESSAGES = _LEADER_MESSAGES | {AppendReply, AppendReject, HeartbeatReply}
_TERM_EXEMPT_MESSAGES = (ProbeLeader, SteppedDown)  # they name the term that they are about, and change none


def accept_message(raft: "Raft", source: int, message: RaftMessage) -> bool:
    """Whether the message is to be acted on; afterwards its term is the replica's, pre-votes apart."""
    kind = type(message)
    if message.term == raft.term and raft.leader and kind in _REPLICATION_MESSAGES:
        return True  # most are: neither gate is there for them
    if kind in _LEADER_MESSAGES and _awaits_split(raft):
        return False
    if kind is VoteRequest or kind is VoteReply or kind is TimeoutNow:
        if not _accept_election_message(raft, source, message):
            return False
        if kind is not TimeoutNow and message.pre_vote and (kind is VoteRequest or message.granted):  # type: ignore[union-attr]
            return True  # a term that nobody has yet
    elif kind in _TERM_EXEMPT_MESSAGES:
        return True
    if message.term > raft.term:
        _advance_term(raft, message.term, kind in _LEADER_MESSAGES)
    elif message.term < raft.term:
        _reply_to_stale_term(raft, source, message)
        return False
    return True


def _accept_election_message(raft: "Raft", source: int, message: RaftMessage) -> bool:
    """The promise gate: while bound, votes for others do not exist, nor does the term of a rejection (P3, P6)."""
    if type(message) is VoteReply:
        return message.granted or not is_fortifying(raft, 0)
    if raft.now < raft.grace_until:
        return False
    if type(message) is not VoteRequest or message.forced:
        return True
    if is_fortifying(raft, source):
        leader_state = raft.leader_state
        progress = leader_state.progress_of(source) if leader_state is not None else None
        if leader_state is not None and progress is not None:
            send_heartbeat(raft, leader_state, progress)  # it has not heard who leads
        return False
    if not _has_recent_leader(raft, source):
        return True
    if message.pre_vote:  # its term must be heard (traps 8)
        raft.send(source, VoteReply(raft.term, False, pre_vote=True))
    return False


def _awaits_split(raft: "Raft") -> bool:
    """A replica that was named to its node before it knows anything is, as a rule, the right side of a split that is
    about to be applied here, which makes it whole. If it answered at once it would be sent a snapshot: so it hears
    no leader until its first timer has run out."""
    uninitialized = not raft.configuration.voters and not raft.leader
    return uninitialized and raft.settings.uninitialized_waits and raft.now < raft.deadline < inf


def _has_recent_leader(raft: "Raft", source: int) -> bool:
    """Without node support: a leader heard within the shortest election timeout is not given up (thesis 4.2.3)."""
    settings = raft.settings
    if settings.support or not settings.check_quorum or raft.leader in (0, source):
        return False
    return (
        raft.leader_state is not None
        or raft.now < raft.deadline - raft.election_timeout + settings.election_seconds_min
    )


def _advance_term(raft: "Raft", term: int, from_leader: bool) -> None:
    """A newer term: whatever this replica was, it is a follower now. A follower's timer goes on."""
    leader_state = raft.leader_state
    if leader_state is not None:
        step_down(raft, has_successor=from_leader or leader_state.timeout_now_sent)
    raft.set_term(term)
    if raft.quiesced or raft.votes is not None:
        raft.become_follower()


def _reply_to_stale_term(raft: "Raft", source: int, message: RaftMessage) -> None:
    """Let the sender of an older term know the newer one; whatever else it says is dropped."""
    if type(message) is VoteRequest:
        raft.send(source, VoteReply(raft.term, False, message.pre_vote))
    elif type(message) in _LEADER_MESSAGES:
        raft.send(source, HeartbeatReply(raft.term, 0))
