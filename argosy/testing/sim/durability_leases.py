"""Checks that a node's messages never run ahead of its disk, and that leases never overlap.

The checker sees every vote and acknowledgement as it is sent, and every leader after each step. It immediately detects
the following bugs, which a client history shows only after a crash at the worst moment:

- A reply is sent before the term, vote or entries that it relies on are durable.
- A replica votes twice in a term (Raft paper, section 5.2).
- A leader commits without a durable majority (sections 5.3 and 5.4.2).
- A membership change starts before the previous one is committed (Raft thesis, section 4.1).
- A replica votes against a leader whose lease relies on its support (rule P1).
- A node withdraws support on which the requester still relies (rules P2 and P8).
- A leader is elected, or gets a lease, before an older lease has expired (rules L2 and P1 to P6).
- A leader announces a commit index that it has not applied (rule M2).
- A leader redirects a request that it has already proposed (rule F3).
"""

from collections.abc import Sequence
from functools import partial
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
from argosy.node.raft.rows import decode_row
from argosy.node.raftstore.store import Store
from argosy.node.replica.context import OutgoingRows
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimCluster, SimNode
from argosy.txn.protocol.replies import (
    READ_RESPONSES,
)


class ObservedStore(Store):
    """A store whose `send_raft` and `reply` methods can be replaced, which a compiled `Store` does not allow."""


class DurabilityLeaseChecker:
    """A checker that remembers every vote, and the latest leaseholder of each group.

    `check_leases` is False when clocks exceed their drift bound, because leases then guarantee nothing.
    """

    def __init__(self, cluster: SimCluster, check_leases: bool = True) -> None:
        self.check_leases = check_leases
        self._cluster = cluster
        self._commits: dict[int, tuple[int, int]] = {}  # group -> (term, commit index) last seen on its leader
        self._acknowledged: dict[tuple[int, int], tuple[int, int]] = {}  # (group, node) -> the latest (term, index)
        self._votes: dict[tuple[int, int, int], int] = {}  # (group, replica, term) -> candidate
        self._leaseholders: dict[int, tuple[SimNode, Any, Any]] = {}  # group -> (node, store, replica)
        self._supporting: dict[SimNode, tuple[int, dict[int, int]]] = {}  # the incarnation and epochs last seen

    def observe_steps(self) -> None:
        """Have the cluster call this checker after each step of a node."""
        self._cluster.leader_observers.append(self.after_step)
        self._cluster.step_observers.append(self.check_withdrawals)

    def attach(self, process: SimNode, store: Any) -> None:
        """Intercept the Raft messages and replies of a newly started `ObservedStore`."""
        send = store.send_raft

        def checked_send(outgoing: Sequence[OutgoingRows]) -> None:
            for replica, rows in outgoing:
                for row in rows:
                    self._check_message(process, replica, row[3], decode_row(row))
            send(outgoing)

        store.send_raft = checked_send
        reply = store.reply

        def checked_reply(request: Request, response: Any) -> None:
            if type(response) in READ_RESPONSES:
                if request.group_id:  # Otherwise the reply was proxied from another node.
                    self._check_stale_leader_read(process, store, request.group_id, response.read_ts)
            elif type(response) is NotLeader:
                _check_not_proposed(process, store, request)
            reply(request, response)

        store.reply = checked_reply

    def _check_stale_leader_read(self, process: SimNode, store: Any, group_id: int, read_ts: int) -> None:
        """Check that a deposed leader serves reads only at timestamps where its successor rejects writes.

        The successor's low-water mark must cover every such read (rule L2).
        """
        successor = self._cluster.safety.leader_node(group_id)
        replica = store.replicas.by_group.get(group_id)
        if successor in (0, process.node) or replica is None or replica.raft.leader_state is None:
            return
        successor_node = self._cluster.nodes[successor - 1]
        leader_replica = successor_node.store.replicas.by_group.get(group_id) if successor_node.up else None
        state = (
            None if leader_replica is None or leader_replica.machine is None else leader_replica.machine.leader_state
        )
        if self.check_leases and state is not None and state.writes_enabled and state.low_water_mark < read_ts:
            raise Violation(
                f"{process} served a read of group {group_id} at {read_ts}, "
                f"but the new leader {successor_node} accepts writes above {state.low_water_mark}"
            )

    def _check_message(self, process: SimNode, replica: Any, target: int, message: RaftMessage) -> None:
        kind = type(message)
        if kind is AppendReply:
            self._check_append_durable(process, replica, message)
        elif kind is Append or kind is Heartbeat:
            if message.commit > replica.raft.applied:  # type: ignore[union-attr]
                raise Violation(
                    f"{process} announced a commit index of group {replica.group_id} that it has not applied: {message}"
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
        """Check that the acknowledged term and entries are durable. A newer leader may have truncated the entries."""
        log = process.disk.logs.get(replica.group_id)
        last, term = (log.base[0] + len(log.entries), log.hard_state[0]) if log is not None else (0, 0)
        if message.term > term:
            raise Violation(
                f"{process} acknowledged an Append of group {replica.group_id} in term {message.term}, but "
                f"its durable term is {term}"
            )
        if message.matched > last and replica.raft.term == message.term:
            raise Violation(
                f"{process} acknowledged group {replica.group_id} up to index {message.matched}, but its "
                f"durable log ends at {last}"
            )
        key = replica.group_id, process.node
        self._acknowledged[key] = max(self._acknowledged.get(key, (0, 0)), (message.term, message.matched))

    def _check_vote(self, process: SimNode, replica: Any, term: int, candidate: int) -> None:
        """Check that a vote is durable, and is the replica's only vote in its term."""
        log = process.disk.logs.get(replica.group_id)
        hard_state = (0, 0) if log is None else log.hard_state[:2]
        if hard_state[0] < term or (hard_state[0] == term and hard_state[1] != candidate):
            raise Violation(
                f"{process} voted in group {replica.group_id} for replica {candidate} in term {term}, but "
                f"its durable vote is for {hard_state[1]} in term {hard_state[0]}"
            )
        first = self._votes.setdefault((replica.group_id, replica.replica_id, term), candidate)
        if first != candidate:
            raise Violation(
                f"{process} voted in group {replica.group_id} for both replicas {first} and {candidate} in term {term}"
            )

    def _check_fortification(self, process: SimNode, replica: Any, term: int, candidate: int) -> None:
        """Check that a voter that counts towards a lease backs no other candidate, even one that loses (rule P1)."""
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
            return  # A vote for an older term was delayed by the disk, and cannot elect a leader.
        progress = leader_state.progress_of(replica.replica_id)
        remaining = voter_support_until(leader_replica.raft, progress) - leader.clock if progress is not None else 0.0
        if remaining > 0.0:
            raise Violation(
                f"{process} backed replica {candidate} of group {replica.group_id}, but the leader {leader} "
                f"relies on its support for another {remaining:.3f} s"
            )

    def check_withdrawals(self, process: SimNode, _: Sequence[Any]) -> None:
        """Check that no node still counts on an epoch of support that this one has ended (rules P2 and P8)."""
        current = process.incarnation, process.store.liveness.table.supporting
        before = self._supporting.get(process, (0, {}))
        if before == current:
            return
        self._supporting[process] = current[0], dict(current[1])
        for node, epoch in before[1].items() if self.check_leases and before[0] == current[0] else ():
            requester = self._cluster.nodes[node - 1]
            if current[1].get(node) != epoch and requester.up:
                grant = requester.store.liveness.table.supported_by.get(process.node, (0, 0.0))
                if grant[0] == epoch and grant[1] > requester.clock:
                    raise Violation(f"{process} withdrew its support {grant[1] - requester.clock:.3f} s too early")

    def after_step(self, process: SimNode, replicas: Sequence[Any]) -> None:
        """Check these replicas, which are leaders on this node.

        Unchanged replicas need no check. A lease that overlaps no other when it begins expires by itself, and any later
        lease is checked when it begins.
        """
        commits, holders = self._commits, self._leaseholders
        for replica in replicas:
            raft, group_id = replica.raft, replica.group_id
            known = commits.get(group_id)  # inlined, because this runs on every step of every node
            if known is None or known[1] != raft.commit or known[0] != raft.term:
                self._check_commit(process, group_id, raft)
            if raft.configuration_index > raft.commit:
                self._check_config_change(process, group_id, raft)
            holder = holders.get(group_id)
            if (holder is None or holder[2] is not replica) and self.check_leases and raft.lease_until > process.clock:
                self._check_lease(process, process.store, replica)

    def _check_commit(self, process: SimNode, group_id: int, raft: Any) -> None:
        """Check that a newly committed entry is of the leader's term and durable on a quorum (Raft 5.4.2 and 6)."""
        term, commit = self._commits.get(group_id, (0, 0))
        self._commits[group_id] = (raft.term, raft.commit)
        if term != raft.term:
            self._check_election(process, group_id, raft)
        if term != raft.term or raft.commit <= commit:
            return
        if raft.log.term(raft.commit) != raft.term:
            raise Violation(
                f"{process} committed group {group_id} up to {raft.commit}, which is an entry of an older term"
            )
        is_durable = partial(self._is_durable_on_quorum, process, group_id, raft)
        if not is_durable(raft.configuration) and not is_durable(raft.configuration_at(raft.commit)):
            raise Violation(
                f"{process} committed group {group_id} up to {raft.commit}, which is not durable on a majority"
            )

    def _check_config_change(self, process: SimNode, group_id: int, raft: Any) -> None:
        """Check that a membership change waits until the previous one and an entry of this term are committed.

        See the Raft thesis, section 4.1, and its erratum.
        """
        first, earlier = (
            raft.leader_state.term_start_index,
            raft.prior_configurations[-1][0] if raft.prior_configurations else 0,
        )
        if raft.configuration_index > first and max(first, earlier) > raft.commit:
            raise Violation(
                f"{process} changed the membership of group {group_id} at index {raft.configuration_index}, "
                f"but has committed only up to {raft.commit}"
            )

    def _is_durable_on_quorum(self, process: SimNode, group_id: int, raft: Any, configuration: Configuration) -> bool:
        """Return whether the committed entry is durable on a majority of each voter set.

        A node without a log counts if it is dead, or if it had the entry before a merge took its replica. This does not
        use node/raft/quorum.py, because that is the code under test.
        """
        nodes, commit = self._cluster.nodes, raft.commit
        for half in (configuration.voters, configuration.outgoing):
            holders = 0
            for _, node in half:
                log = nodes[node - 1].disk.logs.get(group_id)
                if log is None:
                    term, index = self._acknowledged.get((group_id, node), (0, 0))
                    had_entry = term == raft.term and index >= commit
                    holders += nodes[node - 1].dead or (had_entry and _is_merging(process, group_id))
                else:
                    offset = commit - log.base[0]
                    holders += offset <= 0 or (offset <= len(log.entries) and log.entries[offset - 1].term == raft.term)
            if half and 2 * holders <= len(half):
                return False
        return True

    def _check_election(self, process: SimNode, group_id: int, raft: Any) -> None:
        """Check that no leader is elected during another's lease, whose supporters must not vote (rule P1)."""
        holder = self._leaseholders.get(group_id)
        if self.check_leases and holder is not None and raft.term > holder[2].raft.term and _has_lease(*holder):
            raise Violation(
                f"{process} leads group {group_id} in term {raft.term} while {holder[0]} holds a lease from "
                f"term {holder[2].raft.term}"
            )

    def _check_lease(self, process: SimNode, store: Any, replica: Any) -> None:
        """Check that no two replicas of a group hold a lease at once, each judged by its own clock."""
        group_id = replica.group_id
        holder = self._leaseholders.get(group_id)
        if holder is not None and _has_lease(*holder):
            raise Violation(
                f"overlapping leases in group {group_id}: {holder[0]} in term {holder[2].raft.term} and "
                f"{process} in term {replica.raft.term}"
            )
        self._leaseholders[group_id] = (process, store, replica)


def _check_not_proposed(process: SimNode, store: Any, request: Request) -> None:
    """Check that a redirected request was not proposed here, or it could be applied twice (rule F3)."""
    replica = store.replicas.by_group.get(request.group_id)
    if replica is not None and id(request) in map(id, replica.pending().proposed.values()):
        request_type = type(request.message).__name__
        raise Violation(f"{process} redirected a {request_type} for group {request.group_id} after proposing it")


def _is_merging(process: SimNode, group_id: int) -> bool:
    return bool(getattr(process.store.replicas.by_group[group_id].machine, "frozen_merge_id", 0))


def _has_lease(process: SimNode, store: Any, replica: Any) -> bool:
    """Return whether this replica is still running and holds a lease."""
    is_running = process.port is store and process.store.replicas.contains(replica)
    return bool(is_running and replica.raft.lease_until > process.clock)
