"""A Raft cluster whose nodes exchange support and have drifting clocks, for testing leases.

A small model of support requests and grants (rules P1, P2, P6 and P7) uses the same lossy network as the Raft messages.
The cluster checks that no leader is elected while another leader's lease is valid. The real implementation,
node/liveness/support.py, has its own tests.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from argosy.node.raft import messages as m
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.leader_tick import on_pass
from tests.node.raft.cluster import RaftCluster, RaftNode
from tests.node.raft.single_replica import give_support, receive_support, withdraw_support

SUPPORT_SECONDS = 0.7  # The support duration, D in the lease protocol.
REQUEST_INTERVAL_SECONDS = 0.2
RATE_ERROR = 0.05


@dataclass(frozen=True)
class FakeSupportRequest:
    term: int  # Unused, but the network expects every message to have a term.
    incarnation: int
    sent_at: float
    echo_sent_at: float  # The newest `sent_at` that the requester has received from the supporter.


@dataclass(frozen=True)
class FakeSupportGrant:
    term: int
    incarnation: int
    sent_at: float
    support_epoch: int


@dataclass
class GivenSupport:
    """One node's support for another."""

    incarnation: int
    until: float
    support_epoch: int
    withdrawn: bool = False


class SupportCluster(RaftCluster):
    """A cluster in which replica k is on node k, and each node's clock has its own rate. Groups become steady."""

    def __init__(self, voters: int, settings: RaftSettings, rng: Callable[[], float]) -> None:
        self.rates: dict[int, float] = {}
        self.incarnations: dict[int, int] = {}
        self.started: dict[int, float] = {}
        self.next_request_at: dict[int, float] = {}
        self.given: dict[tuple[int, int], GivenSupport] = {}
        self.last_sent_at: dict[tuple[int, int], float] = {}
        self.leases_checked = 0
        super().__init__(voters, 0, settings, rng)

    def clock(self, replica_id: int) -> float:
        if replica_id not in self.rates:
            self.rates[replica_id] = 1 + RATE_ERROR * (2 * self._random() - 1)
            self.incarnations[replica_id] = 1
            self.started[replica_id] = -10.0
        return 100.0 * replica_id + self.rates[replica_id] * self.now

    def _random(self) -> float:
        assert self.rng is not None
        return self.rng()

    def _start(self, node: RaftNode) -> None:
        node.start(self.settings, self._rng_for(node.replica_id), self.clock(node.replica_id))
        node.raft.support.allows_steady = True

    def tick(self, seconds: float, only: tuple[int, ...] = ()) -> None:
        self.now = round(self.now + seconds, 6)
        for replica_id in sorted(self.nodes):
            if not only or replica_id in only:
                self.step(replica_id, m.Tick(self.clock(replica_id)))
                self._run_pass(self.nodes[replica_id])
                self._withdraw_expired(replica_id)
                if self.clock(replica_id) >= self.next_request_at.get(replica_id, 0.0):
                    self._request_support(replica_id)
        self.check_leases()

    def _run_pass(self, node: RaftNode) -> None:
        raft = node.raft
        if raft.leader_state is not None and raft.steady and not raft.quiesced:
            on_pass(raft, raft.leader_state)
            self.process_ready(node)

    def restart(self, replica_id: int) -> None:
        self.incarnations[replica_id] += 1
        self.started[replica_id] = self.clock(replica_id)
        for pair in [each for each in self.given if each[0] == replica_id]:
            # The node forgets its support. The record stays so that epochs are never reused.
            self.given[pair].withdrawn = True
            self.given[pair].until = 0.0
        for pair in [each for each in self.last_sent_at if each[0] == replica_id]:
            del self.last_sent_at[pair]
        super().restart(replica_id)

    def deliver(self, position: int = 0) -> None:
        source, target, message = self.queue[position]
        if isinstance(message, FakeSupportRequest | FakeSupportGrant):
            del self.queue[position]
            if (source, target) not in self.cuts and target in self.nodes:
                (self._on_request if isinstance(message, FakeSupportRequest) else self._on_grant)(
                    source, target, message
                )
        else:
            super().deliver(position)
        self.check_leases()

    def _request_support(self, replica_id: int) -> None:
        now = self.clock(replica_id)
        self.next_request_at[replica_id] = now + REQUEST_INTERVAL_SECONDS
        for other in sorted(self.nodes):
            if other != replica_id:
                echo_sent_at = self.last_sent_at.get((replica_id, other), -1.0)
                self.queue.append(
                    (replica_id, other, FakeSupportRequest(0, self.incarnations[replica_id], now, echo_sent_at))
                )

    def _on_request(self, requester: int, supporter: int, request: FakeSupportRequest) -> None:
        now = self.clock(supporter)
        self.last_sent_at[supporter, requester] = max(
            request.sent_at, self.last_sent_at.get((supporter, requester), request.sent_at)
        )
        if now < self.started[supporter] + SUPPORT_SECONDS or now - request.echo_sent_at > 1.5 * SUPPORT_SECONDS:
            return
        self._withdraw_expired(supporter)
        given = self.given.get((supporter, requester))
        if given is not None and request.incarnation < given.incarnation:
            return
        if given is None or given.withdrawn or given.incarnation != request.incarnation:
            if given is not None and not given.withdrawn:
                self.step(supporter, withdraw_support(self.raft(supporter), requester))
            given = self.given[supporter, requester] = GivenSupport(
                request.incarnation, 0.0, 1 if given is None else given.support_epoch + 1
            )
            give_support(self.raft(supporter), requester, given.support_epoch)
        given.until = now + SUPPORT_SECONDS
        self.queue.append(
            (supporter, requester, FakeSupportGrant(0, request.incarnation, request.sent_at, given.support_epoch))
        )

    def _on_grant(self, supporter: int, requester: int, grant: FakeSupportGrant) -> None:
        if grant.incarnation == self.incarnations[requester]:
            until = grant.sent_at + SUPPORT_SECONDS * (1 - RATE_ERROR) / (1 + RATE_ERROR)
            self.step(requester, receive_support(self.raft(requester), supporter, grant.support_epoch, until))

    def _withdraw_expired(self, supporter: int) -> None:
        for (one, requester), given in self.given.items():
            if one == supporter and not given.withdrawn and given.until <= self.clock(supporter):
                given.withdrawn = True
                self.step(supporter, withdraw_support(self.raft(supporter), requester))

    def check_leases(self) -> None:
        """Check that no newer term has a leader while a lease is valid on its holder's clock."""
        for replica_id, node in self.nodes.items():
            if node.raft.can_serve and node.raft.lease_until > self.clock(replica_id):
                self.leases_checked += 1
                newest = max(self.leaders)
                assert newest <= node.raft.term, (
                    f"n{replica_id} holds a lease in {node.raft.term}, n{self.leaders[newest]} was elected in {newest}"
                )

    def run_without_faults(self, steps: int) -> Any:
        """Run without new faults for `steps` ticks, and return the nodes whose replicas can serve as leader."""
        for _ in range(steps):
            self.tick(0.05)
            self.deliver_all()
        return [node for node in self.nodes.values() if node.raft.can_serve]
