"""What only a leader knows: how far each follower is, and what the leadership itself waits for.

Owns `Standing` (one follower, paper figure 2) and `Leadership` (one term's). Both exist on leaders alone.
Does not own what is sent when (node/raft/leader.py). Read next: node/raft/read_index.py.
"""

from bisect import bisect_right
from enum import Enum
from typing import Final

from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Append, Configuration, Member, ProgressStatus
from argosy.node.raft.quorum import voter_sets
from argosy.node.raft.read_index import ReadIndexQueue


class ProgressState(Enum):
    """How a follower is sent entries."""

    PROBE = "probe"  # one Append at a time, until the logs are known to agree
    REPLICATE = "stream"  # pipelined, up to the limits of what is in flight
    SNAPSHOT = "snapshot"  # its rows are on their way beside the core


REPLICATE: Final = ProgressState.REPLICATE  # each Append asks for it, and a member of an enumeration is slow to find


class Progress:
    """One other member as the leader sees it, or the leader's own log.

    1. match < next, always, also after a wrong hint (traps 10).
    2. `in_flight` holds the last index of each Append that is not answered, rising; empty unless streaming. A large one
       that is not the first stands there several times (node/raft/leader.py:_in_flight_slots).
    """

    __slots__ = (
        "commit_piggybacked",
        "in_flight",
        "is_voter",
        "match",
        "match_at_heartbeat",
        "member",
        "missed_heartbeats",
        "next",
        "paused",
        "read_round",
        "sent_commit",
        "state",
        "support_epoch",
    )  # fmt: skip

    def __init__(self, member: Member, next_index: int) -> None:
        self.member = member
        self.is_voter = False
        self.match = 0
        self.next = next_index
        self.state = ProgressState.PROBE
        self.paused = False  # probing: an Append is out, its answer or a heartbeat's is awaited
        self.in_flight: tuple[int, ...] = ()  # short; empty, as in each idle group, it costs nothing
        self.match_at_heartbeat = -1  # match at the last heartbeat's reply, to see that the stream stands still
        self.read_round = 0  # the last leadership round that it answered
        self.missed_heartbeats = 0  # heartbeats that were due since it was last heard
        self.support_epoch = 0  # of its last acknowledgement in this term (P2)
        self.sent_commit = 0  # the highest commit index that it was sent
        self.commit_piggybacked = False  # an Append has raised `told` since the last heartbeat was due

    def become_probe(self, next_index: int) -> None:
        """Go back to one Append at a time, from `following` on or what is known to match."""
        self.state = ProgressState.PROBE
        self.next = max(self.match + 1, next_index)
        self.paused = False
        self.in_flight = ()

    def update_match(self, index: int) -> None:
        """It durably holds the leader's log up to `index`: from now on it is streamed to."""
        if index > self.match:
            self.match = index
        in_flight = self.in_flight
        if in_flight and in_flight[0] <= index:
            self.in_flight = () if in_flight[-1] <= index else in_flight[bisect_right(in_flight, index) :]
        if self.state is not REPLICATE:
            self.state = REPLICATE
            self.paused = False
            self.next = self.match + 1
        elif self.next <= self.match:
            self.next = self.match + 1

    def status(self) -> ProgressStatus:
        """What may be shown of it."""
        return ProgressStatus(self.member.replica_id, self.match, self.next, self.state.value, len(set(self.in_flight)))


class LeaderState:
    """One replica's leadership in one term.

    1. `first` is the index of the first entry of the own term: below it nothing is committed by counting (figure 8).
    2. Until `first` is durable here nothing is sent, so a term that the own disk may forget is seen by nobody.
    """

    __slots__ = (
        "cached_append",
        "followers",
        "last_active_at",
        "lease_revoked",
        "lease_until",
        "lease_version",
        "needs_broadcast",
        "own_progress",
        "reads",
        "stable_at_heartbeat",
        "stalled_heartbeats",
        "term_start_index",
        "timeout_now_sent",
        "transfer_deadline",
        "transferee",
        "unsupported_since",
        "voter_sets",
    )  # fmt: skip

    def __init__(self, member: Member, term_start_index: int, now: float) -> None:
        self.term_start_index = term_start_index
        self.own_progress = Progress(member, term_start_index)
        self.followers: tuple[Progress, ...] = ()
        self.voter_sets: tuple[tuple[Progress, ...], ...] = ()
        self.reads = ReadIndexQueue()
        self.needs_broadcast = True  # there may be something to append to somebody
        self.cached_append: Append | None = None  # the Append made last, for others that are equally far
        self.last_active_at = now  # when there was last something to do
        self.stable_at_heartbeat = 0  # `stable` at the last heartbeat
        self.stalled_heartbeats = 0  # heartbeats since the own journal last moved
        self.transferee = 0  # who leadership is being handed to
        self.transfer_deadline = 0.0
        self.timeout_now_sent = False  # the target has been sent TimeoutNow
        self.lease_revoked = False  # no lease again in this term (P5)
        self.unsupported_since: float | None = None  # no quorum's support since (Z6)
        self.lease_until = 0.0
        self.lease_version = -1  # the version of the support table that `lease` was computed from

    def progress_of(self, replica_id: int) -> Progress | None:
        """That of another member; None of who is none."""
        for each in self.followers:  # few, and a dict takes as much as all of them
            if each.member.replica_id == replica_id:
                return each
        return None

    def set_configuration(self, configuration: Configuration, next_index: int) -> None:
        """Take a configuration in use: new members begin as probes, members that left are forgotten."""
        self.followers = tuple(
            self.progress_of(each.replica_id) or Progress(each, next_index)
            for each in all_members(configuration)
            if each.replica_id != self.own_progress.member.replica_id
        )
        by_id = {each.member.replica_id: each for each in (*self.followers, self.own_progress)}
        self.voter_sets = tuple(tuple(by_id[each.replica_id] for each in half) for half in voter_sets(configuration))
        voters = {id(each) for half in self.voter_sets for each in half}
        for each in by_id.values():
            each.is_voter = id(each) in voters
        self.lease_version = -1
        self.needs_broadcast = True

    def is_sole_voter(self) -> bool:
        """Whether this leader is the only voter: its lease has no end, and it agrees with itself."""
        return self.voter_sets == ((self.own_progress,),)
