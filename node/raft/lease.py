"""Leases by support between nodes, as far as they live in one group (rules P1 to P7 of node/liveness/support.py).

Owns who is bound by a promise, whom a replica follows, and how long a leader's lease runs.
Does not own the exchange of support between nodes (node/liveness/support.py) or sleep (node/raft/quiescence.py).
Read next: node/raft/quiescence.py.
"""

from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING

from argosy.node.raft.membership import node_of
from argosy.node.raft.messages import Configuration, Member, SupportWithdrawn
from argosy.node.raft.quorum import has_quorum, quorum_value

if TYPE_CHECKING:
    from argosy.node.raft.core import Raft
    from argosy.node.raft.progress import Progress

NEVER = -inf  # one object: each core keeps it


@dataclass(frozen=True, slots=True)
class FortifiedLeader:
    """The leader from whom a replica last took an Append, heartbeat or snapshot, and in which term (P3)."""

    replica_id: int
    node: int
    term: int


class SupportTable:
    """What one node has been promised and promises, by node: a table that all cores of a node share, and only read.

    1. `promised` holds a node exactly while this node's promise to it runs; acknowledgements to it carry the number.
    2. A stretch number never returns, also not in another life of its giver.
    """

    __slots__ = ("active_groups", "grace_until", "supported_by", "supporting", "version")

    def __init__(self) -> None:
        self.supported_by: dict[int, tuple[int, float]] = {}  # node -> (stretch, until)
        self.supporting: dict[int, int] = {}  # node -> stretch
        self.version = 0  # rises with each grant, so that leases are computed once per grant
        self.active_groups = 0  # how many groups of this node do not sleep
        self.grace_until = NEVER  # when all has lapsed that an earlier life of this node may have promised (P6)

    def record_grant(self, node: int, epoch: int, until: float) -> None:
        """A node has promised support until then; within a stretch an end never moves back (traps 6)."""
        old = self.supported_by.get(node)
        if old is not None and (old[0] > epoch or (old[0] == epoch and old[1] >= until)):
            return
        self.supported_by[node] = (epoch, until)
        self.version += 1

    def is_supported_by(self, node: int, now: float) -> bool:
        """Whether a node's last promise to this one still runs."""
        grant = self.supported_by.get(node)
        return grant is not None and grant[1] > now


def on_support_withdrawn(raft: "Raft", event: SupportWithdrawn) -> None:
    """The promise has ended: follow nobody on that node until it is heard again (P2); its groups campaign (Z5)."""
    if raft.fortified_leader is not None and raft.fortified_leader.node == event.node:
        forget_leader(raft, event.group_count)


def forget_leader(raft: "Raft", group_count: int = 0) -> None:
    """Nobody is followed any more: wake, and campaign in turn (Z5)."""
    assert raft.fortified_leader is not None, "somebody was followed, so nobody leads here"
    old_leader = raft.fortified_leader.replica_id
    if raft.leader == old_leader:
        raft.leader = 0
    raft.fortified_leader = None
    raft.quiesced = False
    raft.deadline = inf
    schedule_campaign(raft, old_leader, group_count)


def schedule_campaign(raft: "Raft", old_leader: int = 0, group_count: int = 0) -> None:
    """Campaign when it is this replica's turn, if not before. Until then a request may bring that forward."""
    raft.deadline = min(raft.deadline, raft.now + campaign_delay(raft, old_leader, group_count))
    raft.campaign_scheduled = True


def campaign_interval(raft: "Raft") -> float:
    """Seconds between two tries of one group to find a leader, if all groups that are awake here try at that pace.

    Only when, never who may vote: on a node that is too busy to be heard in time, ever more tries keep it so.
    """
    return raft.support.active_groups / raft.settings.campaigns_per_second_max


def campaign_delay(raft: "Raft", old_leader: int = 0, group_count: int = 0) -> float:
    """Seconds until this replica's turn to campaign: by its rank among the voters without the one that is gone (Z5).

    Each rank has a part of the spread to itself. If a `crowd` of groups wakes together, a part is so long that this
    node does not begin more campaigns in a second than it has time for beside its promises: else these would lapse
    too, and wake still more groups. That is a matter of when, never of who may vote.
    """
    settings = raft.settings
    voters = [each.replica_id for each in raft.configuration.voters if each.replica_id != old_leader]
    spread = max(settings.election_spread_seconds, group_count * len(voters) / settings.campaigns_per_second_max)
    if raft.replica_id not in voters:
        return spread
    return spread * (voters.index(raft.replica_id) + raft.rng()) / len(voters)


def is_fortifying(raft: "Raft", candidate: int) -> bool:
    """Whether a promise forbids this replica to vote for, or to campaign as, `candidate` (P1, P3); 0 is anybody.

    A leader with a quorum's support is bound to itself. A vote for the promised node is allowed.
    """
    if not raft.settings.support:
        return False
    if raft.leader_state is not None:
        return candidate != raft.replica_id and has_quorum_support(raft)
    fortified = raft.fortified_leader
    if fortified is None or fortified.node not in raft.support.supporting:
        return False
    return candidate != fortified.replica_id and node_of(raft.configuration, candidate) != fortified.node


def current_support_epoch(raft: "Raft") -> int:
    """The number that an acknowledgement to this term's leader carries; 0 if no promise to its node runs (P2)."""
    fortified = raft.fortified_leader
    if fortified is None or fortified.term != raft.term:
        return 0
    return raft.support.supporting.get(fortified.node, 0)


def has_quorum_support(raft: "Raft") -> bool:
    """Whether a quorum of nodes supports this one: it is in reach (Z5, Z6)."""
    return has_quorum(raft.configuration, _support_predicate(raft))


def _support_predicate(raft: "Raft") -> Callable[[Member], bool]:
    supported_by, now, replica_id = raft.support.supported_by, raft.now, raft.replica_id

    def runs(member: Member) -> bool:
        return member[0] == replica_id or (member[1] in supported_by and supported_by[member[1]][1] > now)

    return runs


def lease_until(raft: "Raft") -> float:
    """Until when a quorum's promises, each tied to an acknowledgement of this term, are known to run (P4)."""
    leader = raft.leader_state
    if leader is None or raft.commit < leader.term_start_index or leader.lease_revoked:
        return -inf
    if leader.lease_version != raft.support.version:
        leader.lease_version = raft.support.version
        if raft.settings.support or leader.is_sole_voter():
            leader.lease_until = inf
            for half in leader.voter_sets:
                leader.lease_until = min(
                    leader.lease_until, quorum_value([voter_support_until(raft, each) for each in half])
                )
        else:
            leader.lease_until = -inf
    return leader.lease_until


def voter_support_until(raft: "Raft", progress: "Progress") -> float:
    """Until when one voter counts: the leader's own node without an end (P4), others by matching numbers (P2)."""
    assert raft.leader_state is not None, "only leaders have leases"
    if progress is raft.leader_state.own_progress:
        return inf
    grant = raft.support.supported_by.get(progress.member.node)
    return grant[1] if grant is not None and grant[0] == progress.support_epoch else -inf


def record_support_epoch(raft: "Raft", progress: "Progress", epoch: int) -> None:
    """A follower has acknowledged in a newer stretch than before."""
    progress.support_epoch = epoch
    assert raft.leader_state is not None, "only leaders count acknowledgements"
    raft.leader_state.lease_version = -1


def is_sole_voter(raft: "Raft") -> bool:
    """Whether nobody but this replica votes."""
    return _is_sole_voter_in(raft.replica_id, raft.configuration)


def _is_sole_voter_in(replica_id: int, configuration: Configuration) -> bool:
    return [each.replica_id for each in configuration.voters + configuration.outgoing] == [replica_id]


def restart_grace_until(raft: "Raft", now: float) -> float:
    """When a restarted replica may vote and campaign again: one promise long (P6).

    Unless it is its only voter in the applied configuration, and in all that its log has after that one. One without a
    term may be new; or it died before its first was durable, and had followed a leader already.
    """
    configurations = [each for _, each in raft.prior_configurations] + [raft.configuration]
    if not raft.settings.support or all(_is_sole_voter_in(raft.replica_id, each) for each in configurations):
        return NEVER
    return now + raft.settings.support_seconds if raft.term else raft.support.grace_until
