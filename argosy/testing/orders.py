"""What an operator orders while faults go on: splits, merges, moves, collections, and that nodes go.

Owns `Orders`: of which range or node each is given, and how many were carried out. Does not own when (faults.py) nor
who is sent away (members.py). Read next: argosy/testing/members.py.
"""

from collections.abc import Callable
from itertools import pairwise
from random import Random
from typing import Any

from argosy.testing.cluster import Cluster
from argosy.testing.members import Members
from argosy.testing.workloads import Workload
from node.flow import Flow, Sleep
from node.messages import Done
from ranges.keys import USER
from ranges.placement.leaving import OrderNode
from ranges.placement.merges import MergeRange
from ranges.placement.messages import ListRanges, MoveLeader, MoveReplica, RangesAre, SplitRange
from ranges.router import Router
from txn.collection import Collection
from txn.settling import Settling

ORDER_SECONDS = 5.0
MERGE_TRIES = 10  # a merge needs every node of both sides, and a moment in which nothing else is done with them
REST_SECONDS = 1.0  # until what was refused is ordered again
COLLECTED_SECONDS = (0.0, 3.0)  # how old what is collected is: what has just begun, too, in every other collection


class Orders:
    """An operator's orders, each drawn by the chance of its fault; the cluster gets them by their names."""

    def __init__(
        self, cluster: Cluster, run: Callable[[Flow[Any]], None], router: Router, members: Members, workload: Workload
    ) -> None:
        self.counts: dict[str, int] = {}  # of each kind, how many were done, and how many refused
        self._cluster = cluster
        self._run = run
        self._router = router
        self._workload = workload
        cluster.orders = {
            "split": self._split,
            "merge": self._merge,
            "move leader": self._move_leader,
            "move replica": self._move_replica,
            "collect": self._collect,
            "drain": lambda chance: self._order(lambda ranges: members.send("drain", chance)),
            "decommission": lambda chance: self._order(lambda ranges: members.send("decommission", chance)),
        }

    def insist(self, message: Any) -> Flow[bool]:
        """Order it until it is done."""
        while not isinstance((yield from self._router.control(message, ORDER_SECONDS)), Done):
            yield Sleep(0.2)
        return True

    def _split(self, chance: Random) -> None:
        key = self._workload.space + chance.choice(self._workload.keys)
        self._order(lambda ranges: SplitRange(key))

    def _merge(self, chance: Random) -> None:
        def order(ranges: RangesAre) -> Any:
            pairs = [pair for pair in pairwise(ranges.ranges) if pair[1].descriptor.start > USER]
            apart = [pair for pair in pairs if pair[0].leader != pair[1].leader]  # more can go wrong
            return MergeRange(chance.choice(apart or pairs)[1].descriptor.start) if pairs else None

        self._order(order, MERGE_TRIES)

    def _move_leader(self, chance: Random) -> None:
        def order(ranges: RangesAre) -> Any:
            one = chance.choice(ranges.ranges).descriptor
            return MoveLeader(one.group, chance.choice(one.replicas).node)

        self._order(order)

    def _move_replica(self, chance: Random) -> None:
        def order(ranges: RangesAre) -> Any:
            one = chance.choice(ranges.ranges).descriptor
            present = [replica.node for replica in one.replicas]
            absent = [node.node for node in self._cluster.nodes if node.node not in present]
            target = chance.choice(absent or present)
            return MoveReplica(one.group, chance.choice(present), target)

        self._order(order)

    def _collect(self, chance: Random) -> None:
        router = self._router

        def flow() -> Flow[None]:
            tick = yield from router.ticks(1)
            if tick is not None:
                yield Sleep(chance.choice((0.0, chance.uniform(*COLLECTED_SECONDS))))
                done = yield from Collection(router, Settling(router)).collect(tick)
                self._count("Collection", done)

        self._run(flow())

    def _order(self, order: Callable[[RangesAre], Any], tries: int = 1) -> None:
        router = self._router

        def flow() -> Flow[None]:
            for _ in range(tries):
                ranges = yield from router.control(ListRanges(USER, 100), ORDER_SECONDS)
                if isinstance(ranges, RangesAre) and any(each.descriptor.replicas for each in ranges.ranges):
                    message = order(ranges)
                    if message is None:
                        return
                    reply = yield from router.control(message, ORDER_SECONDS)
                    self._cluster.note(f"operator: {message} -> {reply}")
                    name = message.order if isinstance(message, OrderNode) else type(message).__name__
                    self._count(name, isinstance(reply, Done))
                    if isinstance(reply, Done):
                        return
                yield Sleep(REST_SECONDS)

        self._run(flow())

    def _count(self, name: str, done: bool) -> None:
        name = name if done else f"{name} refused"
        self.counts[name] = self.counts.get(name, 0) + 1
