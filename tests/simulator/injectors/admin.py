"""Admin operations that run alongside the faults: splits, merges, moves, garbage collection and node removal."""

from collections.abc import Callable
from itertools import pairwise
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, ListRanges, ListRangesResponse, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.routing.router import Router
from argosy.testing.sim.cluster import SimCluster
from argosy.testing.sim.membership import MembershipAdmin
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from tests.simulator.workloads import Workload

ADMIN_TIMEOUT_SECONDS = 5.0
MERGE_ATTEMPTS = 10  # A merge needs all nodes of both ranges, and no other operation in progress on them.
RETRY_SECONDS = 1.0  # delay before a refused request is sent again
# The age of the GC safe point. Half of the collections use 0 instead, which affects running transactions.
GC_AGE_SECONDS = (0.0, 3.0)


class AdminOperations:
    """The admin operations, registered by name in `cluster.admin_operations`.

    Each chooses its target with the random source of its scheduled fault.
    """

    def __init__(
        self,
        cluster: SimCluster,
        spawn: Callable[[Coro[Any]], None],
        router: Router,
        membership: MembershipAdmin,
        workload: Workload,
    ) -> None:
        self.counts: dict[str, int] = {}  # operation -> count; refusals are counted under "<operation> refused"
        self._cluster = cluster
        self._spawn = spawn
        self._router = router
        self._workload = workload
        cluster.admin_operations = {
            "split": self._split,
            "merge": self._merge,
            "move leader": self._move_leader,
            "move replica": self._move_replica,
            "collect": self._run_gc,
            "drain": lambda rng: self._submit(lambda ranges: membership.next_node_request("drain", rng)),
            "decommission": lambda rng: self._submit(lambda ranges: membership.next_node_request("decommission", rng)),
        }

    def send_until_done(self, message: Any) -> Coro[bool]:
        """Send a request to the placement driver until it succeeds."""
        while not isinstance((yield from self._router.call_pd(message, ADMIN_TIMEOUT_SECONDS)), Done):
            yield Sleep(0.2)
        return True

    def _split(self, rng: Random) -> None:
        key = self._workload.keyspace + rng.choice(self._workload.keys)
        self._submit(lambda ranges: AdminSplit(key))

    def _merge(self, rng: Random) -> None:
        def make_request(ranges: ListRangesResponse) -> Any:
            pairs = [pair for pair in pairwise(ranges.ranges) if pair[1].descriptor.start > USER_SPACE]
            # With separate leaders, more can fail.
            separate_leaders = [pair for pair in pairs if pair[0].leader != pair[1].leader]
            return AdminMerge(rng.choice(separate_leaders or pairs)[1].descriptor.start) if pairs else None

        self._submit(make_request, MERGE_ATTEMPTS)

    def _move_leader(self, rng: Random) -> None:
        def make_request(ranges: ListRangesResponse) -> Any:
            descriptor = rng.choice(ranges.ranges).descriptor
            return MoveLeader(descriptor.group_id, rng.choice(descriptor.replicas).node)

        self._submit(make_request)

    def _move_replica(self, rng: Random) -> None:
        def make_request(ranges: ListRangesResponse) -> Any:
            descriptor = rng.choice(ranges.ranges).descriptor
            present = [replica.node for replica in descriptor.replicas]
            absent = [node.node for node in self._cluster.nodes if node.node not in present]
            target = rng.choice(absent or present)
            return MoveReplica(descriptor.group_id, rng.choice(present), target)

        self._submit(make_request)

    def _run_gc(self, rng: Random) -> None:
        router = self._router

        def run() -> Coro[None]:
            ts = yield from router.get_timestamps(1)
            if ts is not None:
                yield Sleep(rng.choice((0.0, rng.uniform(*GC_AGE_SECONDS))))
                ts = min(ts, (yield from self._workload.gc_limit(router)))
                worker = GcWorker(router, IntentResolver(router))
                done = yield from rng.choice((worker.advance, worker.advance, worker.collect))(ts)
                self._count_result("Collection", done)

        self._spawn(run())

    def _submit(self, make_request: Callable[[ListRangesResponse], Any], attempts: int = 1) -> None:
        router = self._router

        def run() -> Coro[None]:
            for _ in range(attempts):
                ranges = yield from router.call_pd(ListRanges(USER_SPACE, 100), ADMIN_TIMEOUT_SECONDS)
                if isinstance(ranges, ListRangesResponse) and any(each.descriptor.replicas for each in ranges.ranges):
                    message = make_request(ranges)
                    if message is None:
                        return
                    reply = yield from router.call_pd(message, ADMIN_TIMEOUT_SECONDS)
                    self._cluster.log(f"admin: {message} -> {reply}")
                    name = message.operation if isinstance(message, AdminNodeOperation) else type(message).__name__
                    self._count_result(name, isinstance(reply, Done))
                    if isinstance(reply, Done):
                        return
                yield Sleep(RETRY_SECONDS)

        self._spawn(run())

    def _count_result(self, name: str, done: bool) -> None:
        name = name if done else f"{name} refused"
        self.counts[name] = self.counts.get(name, 0) + 1
