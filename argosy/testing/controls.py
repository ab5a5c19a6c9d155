"""What may be done to a simulated cluster while a program uses it: both forms have these commands.

Owns the names and the errors of what a caller may order. Nothing here lets time pass, so nothing here is awaited:
what was ordered shows when time passes. Does not own how a fault is carried out (cluster.py, network.py, disk.py).
Read next: argosy/testing/sync_cluster.py.

A simulated cluster that is ready for a user's program: all nodes are members, all ranges have their replicas.

Owns `Formed`: the client through which the program speaks, the passing of time, and the checks at the end.
Does not own what may be done to the cluster (commands.py) nor who lets time pass (plain.py, virtual.py).
Read next: argosy/testing/controls.py.
"""

import math
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from argosy.api.arguments import BytesOrStr, as_bytes
from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.messages import Done, Refused
from argosy.node.raft.messages import Role
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, ClusterStatusResponse, GetClusterStatus
from argosy.ranges.placement.protocol.config import COOLDOWN_SECONDS
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.checkers.history import Violation
from argosy.testing.runner.simulation import Simulation
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES
from argosy.testing.sim.world import SimProcess
from argosy.txn.client.database import KvDatabase as Core
from argosy.txn.protocol.errors import Unavailable

NODES_MAX = 20
CALL_SECONDS_MAX = 600.0  # simulated; every call has a deadline far below
ADMIN_TIMEOUT_SECONDS = 10.0
SPLIT_TIMEOUT_SECONDS = 30.0
RETRY_SECONDS = 0.1
CONVERGE_SECONDS = 3.0  # after the block, with everything mended, before replicas are compared

T = TypeVar("T")


class ReadyCluster:
    """A cluster, its world, and one client station, from which all of the program's calls leave.

    1. Time passes only within `advance`.
    2. What the world raised is final: `leave` raises it again if the program has swallowed it.
    """

    def __init__(self, nodes: int, seed: int) -> None:
        if not isinstance(seed, int):
            raise TypeError(f"a seed is a whole number, not {seed!r}")
        if not isinstance(nodes, int) or not 1 <= nodes <= NODES_MAX:
            raise ValueError(f"a simulated cluster has 1 to {NODES_MAX} nodes, not {nodes!r}")
        self.seed = seed
        simulation = Simulation(seed, nodes=nodes, clients=1, ranges=1)
        self.world = simulation.world
        self.cluster = simulation.cluster
        (self.client,) = simulation.clients
        self.core = Core(self.client.client.router)
        self._advancing = False
        self._closed = False
        self._error: BaseException | None = None
        simulation.bootstrap()
        self.run(_wait_for_replication(self.core.router, nodes))

    def require_open(self) -> None:
        """Raises RuntimeError where nothing can be done any more."""
        if self._closed:
            raise RuntimeError("the block of this simulated cluster has ended")
        if self._error is not None:
            raise RuntimeError(f"this simulated cluster has come to its end: {self._error!r}") from self._error

    def start(self, coroutine: Coro[Any], on_done: Callable[[Any, BaseException | None], None]) -> None:
        """Begin a call of the program's; `done(result, error)` follows when time passes."""
        self.require_open()
        self.client.client.start_task(coroutine, on_done)
        self.client.request_step()

    def advance(self, seconds: float, until: Callable[[], bool] | None = None) -> bool:
        """Let time pass; False if `until` was wanted and did not come true. What goes wrong in the world is raised."""
        self.require_open()
        if self._advancing:
            raise RuntimeError("the plain form is for one thread: calls that overlap need `async with`")
        self._advancing = True
        try:
            return self.world.run(seconds, until)
        except BaseException as error:
            self._error = error
            raise
        finally:
            self._advancing = False

    def try_read(self, _: Send) -> None:
        """Nothing can be had before time passes."""

    def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception: time passes until it is there."""
        result: list[tuple[T, BaseException | None]] = []
        self.start(coroutine, lambda value, error: result.append((value, error)))
        if not self.advance(CALL_SECONDS_MAX, lambda: bool(result)):
            raise call_timeout_error()
        value, error = result[0]
        if error is not None:
            raise error
        return value

    def finish(self) -> None:
        """The program has come to its end: mend everything, wait a little, and compare. Raises `Violation`."""
        if self._error is not None:
            raise self._error
        self.cluster.heal()
        self.advance(CONVERGE_SECONDS)
        self.cluster.compare_replicas()

    def close(self) -> None:
        """Nothing can be done from now on."""
        self._closed = True


def call_timeout_error() -> Violation:
    """What to raise where a call has no end."""
    return Violation(f"a call has not come to its end within {CALL_SECONDS_MAX:g} simulated seconds")


def split_at(router: Router, key: bytes) -> Coro[None]:
    """Split the range of a user's key at it, once what else changes there is done. Raises `Unavailable`."""
    end = router.now() + SPLIT_TIMEOUT_SECONDS
    reason = "group 0 does not answer: is a majority running, and within reach of the client?"
    while router.now() < end:
        reply = yield from router.call_pd(AdminSplit(USER_SPACE + key), ADMIN_TIMEOUT_SECONDS)
        if type(reply) is Done:
            return
        reason = reply.reason if isinstance(reply, Refused) else reason
        yield Sleep(RETRY_SECONDS)
    raise Unavailable(f"no split at {key!r} within {SPLIT_TIMEOUT_SECONDS:g} simulated seconds: {reason}")


def _wait_for_replication(router: Router, nodes: int) -> Coro[None]:
    """Wait until every range has its replicas on as many nodes as there are, or as it wants, and is left alone."""
    spread = False
    while not spread:
        found = yield from router.call_pd(GetClusterStatus(), ADMIN_TIMEOUT_SECONDS)
        if type(found) is ClusterStatusResponse and found.healthy and not found.active_operators:
            spread = found.fault_tolerance >= (min(nodes, found.settings.replicas) - 1) // 2
        yield Sleep(RETRY_SECONDS)
    yield Sleep(COOLDOWN_SECONDS + RETRY_SECONDS)


CLIENT = "client"
Endpoint = int | str


class ClusterControls:
    """A simulated cluster, under command. Nodes are numbered from 1.

    1. A command that makes no sense raises ValueError (no such node, groups that overlap) or RuntimeError (a crash
       of what has crashed), and does nothing.
    """

    def __init__(self, ready_cluster: ReadyCluster) -> None:
        self._ready_cluster = ready_cluster

    @property
    def seed(self) -> int:
        """What it was made from: the same seed and the same program give the same history."""
        return self._ready_cluster.seed

    @property
    def now(self) -> float:
        """True time: simulated seconds since the first node began."""
        return self._ready_cluster.world.now

    @property
    def nodes(self) -> tuple[int, ...]:
        """The numbers of all nodes."""
        return tuple(each.node for each in self._ready_cluster.cluster.nodes)

    @property
    def running(self) -> tuple[int, ...]:
        """The numbers of the nodes that run now."""
        return tuple(each.node for each in self._ready_cluster.cluster.nodes if each.up)

    def leader(self, key: BytesOrStr) -> int | None:
        """The node that leads the range of a key at this moment, None if nobody does.

        Where a cut-off leader does not know yet that it has a successor, it is the successor.
        """
        self._ready_cluster.require_open()
        encoded_key = USER_SPACE + as_bytes(key)
        found = []
        for node in self._ready_cluster.cluster.nodes:
            for replica in node.store.replicas.by_group.values() if node.up else ():
                machine = replica.machine
                holds = isinstance(machine, RangeStateMachine) and machine.start <= encoded_key < machine.end
                if holds and replica.raft.role == Role.LEADER:
                    found.append((machine.range_version, replica.raft.term, node.node))
        return max(found)[2] if found else None

    # -- links -----------------------------------------------------------------------------------------------------

    def partition(self, *groups: Iterable[Endpoint], one_way: bool = False) -> None:
        """Nothing gets from one group to another until `heal`: `partition({1}, {2, 3})`.

        With `one_way` only from a group to those after it. "client" is the program itself, which reaches every
        node unless it is named. What belongs to no group is cut off from nobody.
        """
        self._ready_cluster.require_open()
        sides = [[self._get_process(each) for each in group] for group in groups]
        names = [each.name for side in sides for each in side]
        if len(sides) < 2 or not all(sides):
            raise ValueError("a partition has two groups or more, and somebody in each")
        if len(set(names)) < len(names):
            raise ValueError(f"a partition's groups overlap: {', '.join(names)}")
        pairs = [
            (each.name, other.name)
            for index, side in enumerate(sides)
            for later in sides[index + 1 :]
            for other in later
            for each in side
        ]
        self._ready_cluster.world.network.block(pairs if one_way else pairs + [(other, one) for one, other in pairs])

    def heal(self) -> None:
        """All ways are open again, and all disks have room. Who has crashed stays down; clocks keep their rates."""
        self._ready_cluster.require_open()
        self._ready_cluster.cluster.world.network.heal()
        for node in self._ready_cluster.cluster.nodes:
            node.disk.free_bytes = DISK_CAPACITY_BYTES

    # -- nodes -----------------------------------------------------------------------------------------------------

    def crash(self, node: int, *, silent: bool = False) -> None:
        """Kill a node: what was not on its disk is lost. `silent`: as in a power cut, others notice only later."""
        self._get_running_node(node).crash(silent)

    def restart(self, node: int) -> None:
        """Start a node that has crashed, from what its disk holds."""
        found = self._get_node(node)
        if found.up:
            raise RuntimeError(f"node {node} runs: only a node that has crashed is restarted")
        if found.dead:
            raise RuntimeError(f"node {node} has lost its disk: another one joins in its place")
        found.restart()

    def pause(self, node: int, seconds: float) -> None:
        """A node does nothing for so long, and then goes on; what comes meanwhile waits for it."""
        self._get_running_node(node).pause(require_positive(seconds, "a pause"))

    def drift(self, node: int, rate: float) -> None:
        """A node's clock runs at this rate from now on: at 1.0003, 0.3 ms too far with every second of true time.

        Every clock has some rate from the beginning, within 0.0005 of 1. Leases are made for clocks that differ by
        0.001: what a node may do whose clock is worse, such as serve a stale read, is no fault of the database.
        """
        self._get_node(node).set_clock_rate(require_positive(rate, "a clock's rate"))

    def full_disk(self, node: int) -> None:
        """Nothing more can be written to a node's disk until `heal`."""
        self._get_node(node).disk.free_bytes = 0

    def lose_disk(self, node: int) -> None:
        """A node's disk is gone, and the node for ever; as time passes its replicas are made again on a new one."""
        self._get_running_node(node).lose_disk()

    def _get_node(self, node: Endpoint) -> SimNode:
        self._ready_cluster.require_open()
        for each in self._ready_cluster.cluster.nodes:
            if each.node == node:
                return each
        raise ValueError(f"there is no node {node!r}: the nodes are {', '.join(map(str, self.nodes))}")

    def _get_running_node(self, node: int) -> SimNode:
        found = self._get_node(node)
        if not found.up:
            raise RuntimeError(f"node {node} has crashed and not been restarted")
        return found

    def _get_process(self, endpoint: Endpoint) -> SimProcess:
        return self._ready_cluster.client if endpoint == CLIENT else self._get_node(endpoint)


def require_positive(number: float, description: str) -> float:
    """The number. Raises ValueError unless it is finite and above 0."""
    if not (math.isfinite(number) and number > 0):
        raise ValueError(f"{description} is a number above 0, not {number!r}")
    return number
