"""The per-group side of support: fortification, the leader's lease, and the pacing of elections.

A follower fortifies its leader while its node supports the leader's node: it neither campaigns nor votes for another
node. The leader derives its lease from that. Nodes exchange support in node/liveness/support.py, and the rules (P1 to
P7) are in docs/internals/replication.md#leader-leases.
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

NEVER = -inf  # All cores share this float object, which saves memory.
CAMPAIGN_JITTER_SECONDS = 0.04


@dataclass(frozen=True, slots=True)
class FortifiedLeader:
    """The leader from which a replica last accepted a message, and its term. It survives term changes (rule P3)."""

    replica_id: int
    node: int
    term: int


class SupportTable:
    """The support that a node gives and receives. All cores of the node share the table and only read it.

    1. `supporting` holds a node exactly while this node supports it. Acknowledgements to that node carry the epoch.
    2. A node never reuses a support epoch, even after a restart.
    3. The margins and `expected_pause` are 0 among healthy nodes. They only delay the reaction to a failure, and never
       lengthen a lease (rule Z8).
    """

    __slots__ = (
        "active_groups",
        "allows_steady",
        "expected_pause",
        "grace_until",
        "heartbeat_stretch",
        "live_until",
        "margins",
        "own_margin",
        "supported_by",
        "supporting",
        "version",
    )

    def __init__(self) -> None:
        self.supported_by: dict[int, tuple[int, float]] = {}  # Maps a node to (epoch, expiry time).
        self.live_until: dict[int, float] = {}  # Maps a node to the expiry that a grant of D would have (rule P8).
        self.supporting: dict[int, int] = {}  # Maps a node to the epoch.
        self.version = 0  # Each grant increases this, which invalidates the cached leases.
        self.active_groups = 0  # The number of groups on this node that have timers.
        self.allows_steady = False  # Whether the node makes the passes that steady groups need (rule Z10).
        self.grace_until = NEVER  # The end of any support that an earlier incarnation granted (rule P6).
        self.heartbeat_stretch = 1  # The multiple of the heartbeat interval that leaders use.
        self.own_margin = 0.0  # The seconds by which this node's own pauses lengthen its timeouts.
        self.margins: dict[int, float] = {}  # Maps a node to the seconds for which it is live after its grant expires.
        self.expected_pause = 0.0  # The length of a long pause of the slowest live node, which may be this one.

    def record_grant(self, node: int, epoch: int, until: float) -> None:
        """Record a grant from `node`. A late grant never restores an older epoch or shortens the current one."""
        old = self.supported_by.get(node)
        if old is not None and (old[0] > epoch or (old[0] == epoch and old[1] >= until)):
            return
        self.supported_by[node] = (epoch, until)
        self.version += 1

    def is_supported_by(self, node: int, now: float) -> bool:
        """Return whether the latest grant from `node` is still valid."""
        grant = self.supported_by.get(node)
        return grant is not None and grant[1] > now

    def is_live(self, node: int, now: float) -> bool:
        """Return whether the latest grant from `node` would be valid if it lasted for D and the margin (P8, Z8)."""
        now -= self.margins.get(node, 0.0)
        return self.is_supported_by(node, now) or self.live_until.get(node, NEVER) > now


def on_support_withdrawn(raft: "Raft", event: SupportWithdrawn) -> None:
    """Forget a fortified leader on the node that lost support (rule P2), and schedule a campaign (rule Z5)."""
    if raft.fortified_leader is not None and raft.fortified_leader.node == event.node:
        forget_leader(raft, event.group_count)


def forget_leader(raft: "Raft", group_count: int = 0) -> None:
    """Forget the fortified leader, unquiesce, and schedule a campaign (rule Z5)."""
    assert raft.fortified_leader is not None, "no fortified leader to forget"
    old_leader = raft.fortified_leader.replica_id
    if raft.leader == old_leader:
        raft.leader = 0
    raft.fortified_leader = None
    raft.steady = raft.quiesced = False
    raft.deadline = inf
    schedule_campaign(raft, old_leader, group_count)


def schedule_campaign(raft: "Raft", old_leader: int = 0, group_count: int = 0) -> None:
    """Schedule a campaign for this replica's turn, unless the deadline is earlier. A request may move it forward."""
    raft.deadline = min(raft.deadline, raft.now + campaign_delay(raft, old_leader, group_count))
    raft.campaign_scheduled = True


def campaign_interval(raft: "Raft") -> float:
    """Return the interval between election attempts that keeps all active groups within the node's campaign rate.

    Without it, retries would keep an overloaded node overloaded. It affects only timing, never the right to vote.
    """
    return raft.support.active_groups / raft.settings.campaigns_per_second_max


def campaign_delay(raft: "Raft", old_leader: int = 0, group_count: int = 0) -> float:
    """Return the seconds until this replica's turn to campaign, by its rank among the remaining voters (rule Z5).

    Each rank has its own slot of the spread. If `group_count` groups wake together, the slots are long enough to keep
    the node within its campaign rate. Otherwise the elections would delay its support messages, and the expired support
    would wake still more groups. The delay affects only timing, never the right to vote.
    """
    settings = raft.settings
    voters = [each.replica_id for each in raft.configuration.voters if each.replica_id != old_leader]
    spread = max(settings.election_spread_seconds, group_count * len(voters) / settings.campaigns_per_second_max)
    if raft.replica_id not in voters:
        return spread
    slot = width = spread / len(voters)
    if group_count:  # After a withdrawal, a few groups need only the start of the slot.
        width = min(slot, max(CAMPAIGN_JITTER_SECONDS, group_count / settings.campaigns_per_second_max))
    return slot * voters.index(raft.replica_id) + width * raft.rng()


def is_fortifying(raft: "Raft", candidate: int) -> bool:
    """Return whether support forbids this replica to vote for `candidate`, which may be itself (rules P1 and P3).

    A `candidate` of 0 stands for any replica. A leader with a quorum's support fortifies itself. A vote for a replica
    on the supported node is allowed.
    """
    if raft.leader_state is not None:
        return candidate != raft.replica_id and has_quorum_support(raft)
    fortified = raft.fortified_leader
    if fortified is None or fortified.node not in raft.support.supporting:
        return False
    return candidate != fortified.replica_id and node_of(raft.configuration, candidate) != fortified.node


def current_support_epoch(raft: "Raft") -> int:
    """Return the support epoch for an acknowledgement to this term's leader, or 0 without support (rule P2)."""
    fortified = raft.fortified_leader
    if fortified is None or fortified.term != raft.term:
        return 0
    return raft.support.supporting.get(fortified.node, 0)


def has_quorum_support(raft: "Raft") -> bool:
    """Return whether the nodes of a quorum are live, and so reachable (rules Z5, Z6 and Z8)."""
    return has_quorum(raft.configuration, _support_predicate(raft))


def _support_predicate(raft: "Raft") -> Callable[[Member], bool]:
    support, now, replica_id = raft.support, raft.now, raft.replica_id

    def is_supporting(member: Member) -> bool:
        return member[0] == replica_id or support.is_live(member[1], now)

    return is_supporting


def compute_lease(raft: "Raft") -> float:
    """Return the time until which a quorum of voters is known to fortify this leader, or -inf (rule P4)."""
    leader = raft.leader_state
    assert leader is not None, "only leaders have leases"
    until = inf
    for half in leader.voter_sets:
        until = min(until, quorum_value([voter_support_until(raft, each) for each in half]))
    return until


def voter_support_until(raft: "Raft", progress: "Progress") -> float:
    """Return the time until which one voter counts towards the lease.

    The leader itself always counts (rule P4). Another voter counts only if its acknowledgement and its node's latest
    grant carry the same support epoch (rule P2).
    """
    assert raft.leader_state is not None, "only leaders have leases"
    if progress is raft.leader_state.own_progress:
        return inf
    grant = raft.support.supported_by.get(progress.member.node)
    return grant[1] if grant is not None and grant[0] == progress.support_epoch else -inf


def record_support_epoch(raft: "Raft", progress: "Progress", epoch: int) -> None:
    """Record that a follower acknowledged in a newer support epoch, and invalidate the cached lease."""
    progress.support_epoch = epoch
    assert raft.leader_state is not None, "only leaders count acknowledgements"
    raft.leader_state.lease_version = -1


def is_sole_voter(raft: "Raft") -> bool:
    """Return whether this replica is the only voter."""
    return _is_sole_voter_in(raft.replica_id, raft.configuration)


def _is_sole_voter_in(replica_id: int, configuration: Configuration) -> bool:
    return [each.replica_id for each in configuration.voters + configuration.outgoing] == [replica_id]


def restart_grace_until(raft: "Raft", now: float) -> float:
    """Return the time at which a restarted replica may vote and campaign again (rule P6).

    The wait is one support duration. A replica is exempt if it is the sole voter in its applied configuration and in
    every later one in its log. A replica without a term waits as long as its node does: it may be new, but it may also
    have fortified a leader and crashed before its first term was durable.
    """
    configurations = [each for _, each in raft.prior_configurations] + [raft.configuration]
    if all(_is_sole_voter_in(raft.replica_id, each) for each in configurations):
        return NEVER
    return now + raft.settings.support_seconds if raft.term else raft.support.grace_until
