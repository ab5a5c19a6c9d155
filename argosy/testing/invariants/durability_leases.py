"""What a node may say only when its own disk holds it, and that leases never overlap.

Owns `Promises`, which listens to every host of a cluster: to each vote and acknowledgement as it leaves, and to what
its leaders do at each step. It finds at once what a history shows only when a crash comes at the worst moment: an
answer ahead of its disk (traps 1), two votes in a term (Raft paper, 5.2), a commit without a durable majority (5.3,
5.4.2), a second change of members before the first is committed (thesis 4.1), a vote against a leader that counts on
the voter, and a leader that is elected, or has a lease, before an older lease has ended (L2, P1 to P6), one that names
a commit which it has not applied (M2), one that sends away whom it has proposed (F3). Does not own what replicas apply
(safety.py). Read next: argosy/testing/sim/raft_safety.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.node.protocol.messages import NotLeader
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import voter_support_until
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Configuration,
    Heartbeat,
    RaftMessage,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from argosy.node.raftstore.store import Store
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.txn.protocol.replies import ReadResponse, ScanResponse


class ObservedStore(Store):
    """A host whose `send_raft` and `reply` can be replaced by who listens: a compiled `Host` lets nobody do that."""


class DurabilityLeaseChecker:
    """Remembers votes, by replica and term, and who held a lease last, by group.

    1. `leases`: whether they are looked at; where clocks break their bound, nothing is promised of them.
    """

    def __init__(self, cluster: SimCluster, check_leases: bool = True) -> None:
        self.check_leases = check_leases
        self._cluster = cluster
        self._commits: dict[int, tuple[int, int]] = {}  # group -> (term, commit index) of the leader that stepped last
        self._votes: dict[tuple[int, int, int], int] = {}  # (group, replica, term) -> for which replica
        self._leaseholders: dict[int, tuple[SimNode, Any, Any]] = {}  # group -> (station, its host, its replica)

    def attach(self, process: SimNode, store: Any) -> None:
        """Listen to a `WatchedHost` from its start on."""
        send = store.send_raft

        def heard(replica: Any, target: int, message: RaftMessage) -> None:
            self._check_message(process, replica, target, message)
            send(replica, target, message)

        store.send_raft = heard
        reply = store.reply

        def answered(request: Request, response: Any) -> None:
            if type(response) is ReadResponse or type(response) is ScanResponse:
                if request.group_id:  # else it was passed on from another node
                    self._check_stale_leader_read(process, store, request.group_id, response.read_ts)
            elif type(response) is NotLeader:
                _check_not_proposed(process, store, request)
            reply(request, response)

        store.reply = answered

    def _check_stale_leader_read(self, process: SimNode, store: Any, group_id: int, read_ts: int) -> None:
        """What a deposed leader still answers is of a time at which its successor lets in no write (L2, L3)."""
        successor = self._cluster.safety.leader_node(group_id)
        replica = store.replicas.by_group.get(group_id)
        if successor in (0, process.node) or replica is None or replica.raft.leader_state is None:
            return
        newer = self._cluster.nodes[successor - 1]
        leader_replica = newer.store.replicas.by_group.get(group_id) if newer.up else None
        memory = (
            None if leader_replica is None or leader_replica.machine is None else leader_replica.machine.leader_state
        )
        if self.check_leases and memory is not None and memory.open and memory.low < read_ts:
            raise Violation(
                f"{process} answers for group {group_id} at {read_ts}, though {newer} leads it and lets in writes above "
                f"{memory.low}"
            )

    def _check_message(self, process: SimNode, replica: Any, target: int, message: RaftMessage) -> None:
        kind = type(message)
        if kind is AppendReply:
            self._check_append_durable(process, replica, message)
        elif kind is Append or kind is Heartbeat:
            if message.commit > replica.raft.applied:  # type: ignore[union-attr]
                raise Violation(
                    f"{process} names a commit of group {replica.group_id} that it has not applied: {message}"
                )
        elif kind is VoteRequest or (kind is VoteReply and message.granted):  # type: ignore[union-attr]
            candidate = target if kind is VoteReply else replica.replica_id
            if self.check_leases:
                self._check_fortification(process, replica, message.term, candidate)
            if not message.pre_vote:  # type: ignore[union-attr]
                self._check_vote(process, replica, message.term, candidate)
        elif kind is TimeoutNow and self._cluster.safety.on_transfer is not None:
            callback, self._cluster.safety.on_transfer = self._cluster.safety.on_transfer, None
            callback(process.node, replica.node_of(target))

    def _check_append_durable(self, process: SimNode, replica: Any, message: Any) -> None:
        """What is acknowledged is durable, unless a newer leader has cut it off since; so is the term."""
        log = process.disk.logs.get(replica.group_id)
        last, term = (log.base[0] + len(log.entries), log.hard_state[0]) if log is not None else (0, 0)
        if message.term > term:
            raise Violation(
                f"{process} acknowledges group {replica.group_id} in term {message.term}, its disk is in term {term}"
            )
        if message.matched > last and replica.raft.term == message.term:
            raise Violation(
                f"{process} acknowledges group {replica.group_id} up to {message.matched}, its disk ends at {last}"
            )

    def _check_vote(self, process: SimNode, replica: Any, term: int, candidate: int) -> None:
        """A vote is durable, and the only one in its term."""
        log = process.disk.logs.get(replica.group_id)
        hard = (0, 0) if log is None else log.hard_state[:2]
        if hard[0] < term or (hard[0] == term and hard[1] != candidate):
            raise Violation(
                f"{process} votes in group {replica.group_id} for replica {candidate} in term {term}; "
                f"its disk holds a vote for {hard[1]} in term {hard[0]}"
            )
        first = self._votes.setdefault((replica.group_id, replica.replica_id, term), candidate)
        if first != candidate:
            raise Violation(
                f"{process} votes in group {replica.group_id} for replicas {first} and {candidate} in term {term}"
            )

    def _check_fortification(self, process: SimNode, replica: Any, term: int, candidate: int) -> None:
        """Whom the leader counts towards its lease is for nobody else (P1), whether or not anything comes of it."""
        node = self._cluster.safety.leader_node(replica.group_id)
        if node == 0 or replica.node_of(candidate) == node or not self._cluster.nodes[node - 1].up:
            return
        leader = self._cluster.nodes[node - 1]
        leader_replica = leader.store.replicas.by_group.get(replica.group_id)
        leader_state = leader_replica.raft.leader_state if leader_replica is not None else None
        if (
            leader_replica is None
            or leader_state is None
            or leader_state.lease_revoked
            or term <= leader_replica.raft.term
        ):
            return  # of an older term, it has waited for its disk since, and elects nobody any more
        progress = leader_state.progress_of(replica.replica_id)
        left = voter_support_until(leader_replica.raft, progress) - leader.clock if progress is not None else 0.0
        if left > 0.0:
            raise Violation(
                f"{process} is for replica {candidate} of group {replica.group_id}, and {leader}, which leads it, counts "
                f"on {process} for {left:.3f} s more"
            )

    def after_step(self, process: SimNode, replicas: Sequence[Any]) -> None:
        """Look at these groups, which this node leads.

        What was looked at when it last changed need not be looked at again: a lease that is in nobody's way when it
        begins ends by itself, and whoever would begin one beside it is looked at then.
        """
        commits, holders = self._commits, self._leaseholders
        for replica in replicas:
            raft, group_id = replica.raft, replica.group_id
            known = commits.get(group_id)  # in the open: every step of every node passes here
            if known is None or known[1] != raft.commit or known[0] != raft.term:
                self._check_commit(process, group_id, raft)
            if raft.configuration_index > raft.commit:
                self._check_config_change(process, group_id, raft)
            holder = holders.get(group_id)
            if (holder is None or holder[2] is not replica) and self.check_leases and raft.lease_until > process.clock:
                self._check_lease(process, process.store, replica)

    def _check_commit(self, process: SimNode, group_id: int, raft: Any) -> None:
        """A leader commits by counting what is of its own term, and durable on a majority of each half (5.4.2, 6)."""
        term, commit = self._commits.get(group_id, (0, 0))
        self._commits[group_id] = (raft.term, raft.commit)
        if term != raft.term:
            self._check_election(process, group_id, raft)
        if term != raft.term or raft.commit <= commit:
            return
        if raft.log.term(raft.commit) != raft.term:
            raise Violation(f"{process} commits group {group_id} up to {raft.commit}, an entry of an older term")
        held = self._is_durable_on_quorum(group_id, raft, raft.configuration)
        if not held and not self._is_durable_on_quorum(group_id, raft, raft.configuration_at(raft.commit)):
            raise Violation(f"{process} commits group {group_id} up to {raft.commit}: no majority of disks holds that")

    def _check_config_change(self, process: SimNode, group_id: int, raft: Any) -> None:
        """Members change one step at a time, and after an entry of the leader's own term (thesis 4.1, erratum)."""
        first, earlier = (
            raft.leader_state.term_start_index,
            raft.prior_configurations[-1][0] if raft.prior_configurations else 0,
        )
        if raft.configuration_index > first and max(first, earlier) > raft.commit:
            raise Violation(
                f"{process} changes the members of group {group_id} at {raft.configuration_index}, but has committed only {raft.commit}"
            )

    def _is_durable_on_quorum(self, group_id: int, raft: Any, configuration: Configuration) -> bool:
        """Whether a majority of each half has on its disks what is committed; a node that was lost since had it.

        Counted here, and not by node/raft/quorum.py: that is what is being checked.
        """
        nodes, commit = self._cluster.nodes, raft.commit
        for half in (configuration.voters, configuration.outgoing):
            holders = 0
            for _, node in half:
                log = nodes[node - 1].disk.logs.get(group_id)
                if log is None:
                    holders += nodes[node - 1].dead
                else:
                    offset = commit - log.base[0]
                    holders += offset <= 0 or (offset <= len(log.entries) and log.entries[offset - 1].term == raft.term)
            if half and 2 * holders <= len(half):
                return False
        return True

    def _check_election(self, process: SimNode, group_id: int, raft: Any) -> None:
        """Whoever counts towards a lease votes for nobody else, so nobody is elected while it runs (P1)."""
        holder = self._leaseholders.get(group_id)
        if self.check_leases and holder is not None and raft.term > holder[2].raft.term and _has_lease(*holder):
            raise Violation(
                f"{process} leads group {group_id} in term {raft.term} while {holder[0]} has a lease of term "
                f"{holder[2].raft.term}"
            )

    def _check_lease(self, process: SimNode, store: Any, replica: Any) -> None:
        """No two replicas of a group have a lease at the same moment, each by its own clock."""
        group_id = replica.group_id
        holder = self._leaseholders.get(group_id)
        if holder is not None and _has_lease(*holder):
            raise Violation(
                f"two leases of group {group_id}: {holder[0]} in term {holder[2].raft.term} "
                f"and {process} in term {replica.raft.term}"
            )
        self._leaseholders[group_id] = (process, store, replica)


def _check_not_proposed(process: SimNode, store: Any, request: Request) -> None:
    """Who is sent elsewhere was not proposed here: it might happen all the same, and then again (F3)."""
    replica = store.replicas.by_group.get(request.group_id)
    if replica is not None and id(request) in map(id, replica.pending().proposed.values()):
        what = type(request.message).__name__
        raise Violation(f"{process} sends a {what} away from group {request.group_id}, although it has proposed it")


def _has_lease(process: SimNode, store: Any, replica: Any) -> bool:
    """Whether this replica has a lease now."""
    lives = process.port is store and process.store.replicas.contains(replica)
    return bool(lives and replica.raft.lease_until > process.clock)
