"""What a node may say only when its own disk holds it, and that leases never overlap.

Owns `Promises`, which listens to every host of a cluster: to each vote and acknowledgement as it leaves, and to what
its leaders do at each step. It finds at once what a history shows only when a crash comes at the worst moment: an
answer ahead of its disk (traps 1), two votes in a term (Raft paper, 5.2), a commit without a durable majority (5.3,
5.4.2), a second change of members before the first is committed (thesis 4.1), a vote against a leader that counts on
the voter, and a leader that is elected, or has a lease, before an older lease has ended (L2, P1 to P6), one that names
a commit which it has not applied (M2), one that sends away whom it has proposed (F3). Does not own what replicas apply
(safety.py). Read next: argosy/testing/safety.py.
"""

from collections.abc import Sequence
from typing import Any

from argosy.testing.cluster import Cluster, NodeStation
from argosy.testing.linear import Violation
from node.host import Host
from node.machine import Request
from node.messages import NotLeader
from node.raft.leases import counted_until
from node.raft.messages import (
    Append,
    AppendReply,
    Configuration,
    Heartbeat,
    Message,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from txn.replies import Rows, Values


class WatchedHost(Host):
    """A host whose `send_raft` and `reply` can be replaced by who listens: a compiled `Host` lets nobody do that."""


class Promises:
    """Remembers votes, by replica and term, and who held a lease last, by group.

    1. `leases`: whether they are looked at; where clocks break their bound, nothing is promised of them.
    """

    def __init__(self, cluster: Cluster, leases: bool = True) -> None:
        self.leases = leases
        self._cluster = cluster
        self._commits: dict[int, tuple[int, int]] = {}  # group -> (term, commit index) of the leader that stepped last
        self._votes: dict[tuple[int, int, int], int] = {}  # (group, replica, term) -> for which replica
        self._holders: dict[int, tuple[NodeStation, Any, Any]] = {}  # group -> (station, its host, its replica)

    def watch(self, station: NodeStation, host: Any) -> None:
        """Listen to a `WatchedHost` from its start on."""
        send = host.send_raft

        def heard(group: Any, target: int, message: Message) -> None:
            self._check(station, group, target, message)
            send(group, target, message)

        host.send_raft = heard
        reply = host.reply

        def answered(request: Request, answer: Any) -> None:
            if type(answer) is Values or type(answer) is Rows:
                if request.group:  # else it was passed on from another node
                    self._check_read(station, host, request.group, answer.at)
            elif type(answer) is NotLeader:
                _check_unproposed(station, host, request)
            reply(request, answer)

        host.reply = answered

    def _check_read(self, station: NodeStation, host: Any, number: int, at: int) -> None:
        """What a deposed leader still answers is of a time at which its successor lets in no write (L2, L3)."""
        successor = self._cluster.safety.leads(number)
        group = host.replicas.groups.get(number)
        if successor in (0, station.node) or group is None or group.raft.leadership is None:
            return
        newer = self._cluster.nodes[successor - 1]
        led = newer.host.replicas.groups.get(number) if newer.up else None
        memory = None if led is None or led.machine is None else led.machine.memory
        if self.leases and memory is not None and memory.open and memory.low < at:
            raise Violation(
                f"{station} answers for group {number} at {at}, though {newer} leads it and lets in writes above "
                f"{memory.low}"
            )

    def _check(self, station: NodeStation, group: Any, target: int, message: Message) -> None:
        kind = type(message)
        if kind is AppendReply:
            self._check_log(station, group, message)
        elif kind is Append or kind is Heartbeat:
            if message.commit > group.raft.applied:  # type: ignore[union-attr]
                raise Violation(f"{station} names a commit of group {group.number} that it has not applied: {message}")
        elif kind is VoteRequest or (kind is VoteReply and message.granted):  # type: ignore[union-attr]
            candidate = target if kind is VoteReply else group.replica
            if self.leases:
                self._check_bound(station, group, message.term, candidate)
            if not message.pre:  # type: ignore[union-attr]
                self._check_vote(station, group, message.term, candidate)
        elif kind is TimeoutNow and self._cluster.safety.on_transfer is not None:
            act, self._cluster.safety.on_transfer = self._cluster.safety.on_transfer, None
            act(station.node, group.node_of(target))

    def _check_log(self, station: NodeStation, group: Any, message: Any) -> None:
        """What is acknowledged is durable, unless a newer leader has cut it off since; so is the term."""
        log = station.disk.logs.get(group.number)
        last, term = (log.base[0] + len(log.entries), log.hard[0]) if log is not None else (0, 0)
        if message.term > term:
            raise Violation(
                f"{station} acknowledges group {group.number} in term {message.term}, its disk is in term {term}"
            )
        if message.matched > last and group.raft.term == message.term:
            raise Violation(
                f"{station} acknowledges group {group.number} up to {message.matched}, its disk ends at {last}"
            )

    def _check_vote(self, station: NodeStation, group: Any, term: int, candidate: int) -> None:
        """A vote is durable, and the only one in its term."""
        log = station.disk.logs.get(group.number)
        hard = (0, 0) if log is None else log.hard[:2]
        if hard[0] < term or (hard[0] == term and hard[1] != candidate):
            raise Violation(
                f"{station} votes in group {group.number} for replica {candidate} in term {term}; "
                f"its disk holds a vote for {hard[1]} in term {hard[0]}"
            )
        first = self._votes.setdefault((group.number, group.replica, term), candidate)
        if first != candidate:
            raise Violation(
                f"{station} votes in group {group.number} for replicas {first} and {candidate} in term {term}"
            )

    def _check_bound(self, station: NodeStation, group: Any, term: int, candidate: int) -> None:
        """Whom the leader counts towards its lease is for nobody else (P1), whether or not anything comes of it."""
        node = self._cluster.safety.leads(group.number)
        if node == 0 or group.node_of(candidate) == node or not self._cluster.nodes[node - 1].up:
            return
        leader = self._cluster.nodes[node - 1]
        led = leader.host.replicas.groups.get(group.number)
        lead = led.raft.leadership if led is not None else None
        if led is None or lead is None or lead.given_up or term <= led.raft.term:
            return  # of an older term, it has waited for its disk since, and elects nobody any more
        standing = lead.standing(group.replica)
        left = counted_until(led.raft, standing) - leader.clock if standing is not None else 0.0
        if left > 0.0:
            raise Violation(
                f"{station} is for replica {candidate} of group {group.number}, and {leader}, which leads it, counts "
                f"on {station} for {left:.3f} s more"
            )

    def stepped(self, station: NodeStation, groups: Sequence[Any]) -> None:
        """Look at these groups, which this node leads.

        What was looked at when it last changed need not be looked at again: a lease that is in nobody's way when it
        begins ends by itself, and whoever would begin one beside it is looked at then.
        """
        commits, holders = self._commits, self._holders
        for group in groups:
            raft, number = group.raft, group.number
            known = commits.get(number)  # in the open: every step of every node passes here
            if known is None or known[1] != raft.commit or known[0] != raft.term:
                self._check_commit(station, number, raft)
            if raft.since > raft.commit:
                self._check_change(station, number, raft)
            holder = holders.get(number)
            if (holder is None or holder[2] is not group) and self.leases and raft.lease_until > station.clock:
                self._check_lease(station, station.host, group)

    def _check_commit(self, station: NodeStation, number: int, raft: Any) -> None:
        """A leader commits by counting what is of its own term, and durable on a majority of each half (5.4.2, 6)."""
        term, commit = self._commits.get(number, (0, 0))
        self._commits[number] = (raft.term, raft.commit)
        if term != raft.term:
            self._check_office(station, number, raft)
        if term != raft.term or raft.commit <= commit:
            return
        if raft.log.term(raft.commit) != raft.term:
            raise Violation(f"{station} commits group {number} up to {raft.commit}, an entry of an older term")
        held = self._is_held(number, raft, raft.configuration)
        if not held and not self._is_held(number, raft, raft.configuration_at(raft.commit)):
            raise Violation(f"{station} commits group {number} up to {raft.commit}: no majority of disks holds that")

    def _check_change(self, station: NodeStation, number: int, raft: Any) -> None:
        """Members change one step at a time, and after an entry of the leader's own term (thesis 4.1, erratum)."""
        first, earlier = raft.leadership.first, raft.earlier[-1][0] if raft.earlier else 0
        if raft.since > first and max(first, earlier) > raft.commit:
            raise Violation(
                f"{station} changes the members of group {number} at {raft.since}, but has committed only {raft.commit}"
            )

    def _is_held(self, number: int, raft: Any, configuration: Configuration) -> bool:
        """Whether a majority of each half has on its disks what is committed; a node that was lost since had it.

        Counted here, and not by node/raft/quorum.py: that is what is being checked.
        """
        nodes, commit = self._cluster.nodes, raft.commit
        for half in (configuration.voters, configuration.outgoing):
            holders = 0
            for _, node in half:
                log = nodes[node - 1].disk.logs.get(number)
                if log is None:
                    holders += nodes[node - 1].dead
                else:
                    place = commit - log.base[0]
                    holders += place <= 0 or (place <= len(log.entries) and log.entries[place - 1].term == raft.term)
            if half and 2 * holders <= len(half):
                return False
        return True

    def _check_office(self, station: NodeStation, number: int, raft: Any) -> None:
        """Whoever counts towards a lease votes for nobody else, so nobody is elected while it runs (P1)."""
        holder = self._holders.get(number)
        if self.leases and holder is not None and raft.term > holder[2].raft.term and _holds(*holder):
            raise Violation(
                f"{station} leads group {number} in term {raft.term} while {holder[0]} has a lease of term "
                f"{holder[2].raft.term}"
            )

    def _check_lease(self, station: NodeStation, host: Any, group: Any) -> None:
        """No two replicas of a group have a lease at the same moment, each by its own clock."""
        number = group.number
        holder = self._holders.get(number)
        if holder is not None and _holds(*holder):
            raise Violation(
                f"two leases of group {number}: {holder[0]} in term {holder[2].raft.term} "
                f"and {station} in term {group.raft.term}"
            )
        self._holders[number] = (station, host, group)


def _check_unproposed(station: NodeStation, host: Any, request: Request) -> None:
    """Who is sent elsewhere was not proposed here: it might happen all the same, and then again (F3)."""
    group = host.replicas.groups.get(request.group)
    if group is not None and id(request) in map(id, group.desk().waiting.values()):
        what = type(request.message).__name__
        raise Violation(f"{station} sends a {what} away from group {request.group}, although it has proposed it")


def _holds(station: NodeStation, host: Any, group: Any) -> bool:
    """Whether this replica has a lease now."""
    lives = station.port is host and station.host.replicas.holds(group)
    return bool(lives and group.raft.lease_until > station.clock)
