"""Faults of the in-memory cluster: elections, crashes, splits and GC passes, each at its own rate."""

from typing import Any

from argosy.node.base.codec import encode
from argosy.node.protocol.state_machine import Proposal, Request
from argosy.ranges.state.split import Split
from argosy.txn.gc.worker import GcWorker
from tests.txn.support.actors import NODES


class FaultInjector:
    """The mixin of InMemoryCluster that schedules and injects faults."""

    faults: Any
    rng: Any
    groups: dict[int, Any]
    nodes: dict[int, Any]
    clients: list[Any]
    after: Any
    elect: Any
    allocate_ts: Any
    propose: Any

    def schedule_faults(self) -> None:
        for name in ("elections", "crashes", "splits", "collections"):
            self.schedule_fault(name)

    def schedule_fault(self, name: str) -> None:
        rate = getattr(self.faults, name)
        if rate:
            self.after(self.rng.expovariate(rate), lambda: self.inject(name))

    def inject(self, name: str) -> None:
        if getattr(self.faults, name):
            getattr(self, "inject_" + name)()
            self.schedule_fault(name)

    def inject_elections(self) -> None:
        self.elect(self.groups[self.rng.choice(sorted(self.groups))], self.rng.choice(NODES))

    def inject_crashes(self) -> None:
        """Restart a node immediately with empty memory, and move its leaders to other nodes."""
        node_id = self.rng.choice(NODES)
        self.nodes[node_id].boot()
        for client in self.clients:
            client.disconnect(node_id)
        for group in self.groups.values():
            if group.leader == node_id:
                self.elect(group, self.rng.choice([each for each in NODES if each != node_id]))

    def inject_splits(self) -> None:
        group = self.groups[self.rng.choice(sorted(self.groups))]
        keys = sorted(self.split_keys())
        candidates = [key for key in keys if group.machine.start < key < group.machine.end]
        if candidates and group.serving:
            self.last_group_id += 1  # An id is never reused, even if the split fails.
            command = Split(self.rng.choice(candidates), self.last_group_id)
            self.sequence += 1
            request = Request(
                self.sequence, 0, group.group_id, group.machine.range_version, encode(command), command, self.now
            )
            self.reply_callbacks[self.sequence] = lambda _: None
            outcome = group.machine.admit(request, self.now)
            if type(outcome) is Proposal:
                self.propose(group, outcome, request)

    def inject_collections(self) -> None:
        """Start a GC pass up to now on a random node, which makes all running transactions too old (rule F5)."""
        node, safe_point = self.nodes[self.rng.choice(NODES)], self.allocate_ts()
        node.coroutines.now = self.now
        node.coroutines.start(
            GcWorker(node.router, node.resolver).collect(safe_point), lambda result, error: self.reraise(error)
        )

    def reraise(self, error: BaseException | None) -> None:
        if error is not None:
            raise error

    def split_keys(self) -> set[bytes]:
        return {b"\x10" + name.encode() for name in "abcdef"}
