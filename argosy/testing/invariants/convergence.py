"""What must hold once the faults are over: writes succeed soon, everything can be settled, nothing waits for ever.

Owns these last demands on a cluster. Does not own what clients saw (workloads.py). Read next: argosy/testing/invariants/queue_bounds.py.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Role
from argosy.node.replica.replica import Replica
from argosy.ranges.base.keys import INTENT_KIND, RECORD_KIND, USER_SPACE, version_commit_ts
from argosy.ranges.placement.protocol.admin import ListRanges, ListRangesResponse
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.testing.checkers.history import Violation
from argosy.testing.invariants.queue_bounds import leaked_containers
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.network import DROPPED
from argosy.testing.sim.world import SimWorld
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

RECOVERY_TIMEOUT_SECONDS = 30.0  # from the last fault to a write in every range
GC_TIMEOUT_SECONDS = 60.0
IDLE_WAIT_SECONDS = 12.0  # after which no request, alarm or try of anybody's is left
QUIESCE_SECONDS = 0.5  # in which groups go to sleep
QUIESCE_LOSS_PROBABILITY = 0.1
CONVERGENCE_TIMEOUT_SECONDS = 30.0
POLL_SECONDS = 0.05
RETRY_SECONDS = 0.2
RANGES_MAX = 1_000


def write_to_every_range(router: Router, database: KvDatabase) -> Coro[bool]:
    """A write to each range that is known now: of its first key, which gets the value that it has."""
    ranges = None
    while not isinstance(ranges, ListRangesResponse) or not ranges.ranges:
        ranges = yield from router.call_pd(ListRanges(USER_SPACE, RANGES_MAX), RECOVERY_TIMEOUT_SECONDS)
    starts = [max(each.descriptor.start, USER_SPACE) for each in ranges.ranges]
    yield from Gather(tuple(_rewrite_key(database.with_keyspace(start[:1]), start[1:] or b"\x00") for start in starts))
    return True


def _rewrite_key(database: KvDatabase, key: bytes) -> Coro[None]:
    def again(transaction: KvTransaction) -> Coro[None]:
        value = yield from transaction.get(key)
        if value is None:
            transaction.delete(key)
        else:
            transaction.put(key, value)

    while True:
        try:
            yield from database.run(again)
        except (Aborted, OutcomeUnknown, Unavailable):
            yield Sleep(RETRY_SECONDS)
        else:
            return


def run_full_gc(router: Router) -> Coro[int]:
    """Settle every intent, and collect all that no snapshot from now on needs; the tick up to which it was done."""
    while True:
        ts = yield from router.get_timestamps()
        if ts is not None and (yield from GcWorker(router, IntentResolver(router)).collect(ts)):
            return ts
        yield Sleep(RETRY_SECONDS)


def wait_for_quiescence(world: SimWorld) -> None:
    """Let all come to rest; some do not hear that they may sleep, and have to ask (Z4)."""
    world.network.fault_probabilities[DROPPED] = QUIESCE_LOSS_PROBABILITY
    world.run(QUIESCE_SECONDS)
    world.network.heal()
    world.run(IDLE_WAIT_SECONDS - QUIESCE_SECONDS)


def check_queues_drained(nodes: Sequence[SimNode], advance: Callable[[float], object]) -> None:
    """Every queue of who runs must be seen empty, else there is a leak. `run` lets time pass."""

    def busy() -> dict[str, int]:
        """Who was removed may still end meanwhile."""
        return {
            f"{name} of {node}": count for node in nodes if node.up for name, count in leaked_containers(node).items()
        }

    remaining = _poll_until_cleared(busy, advance)
    if remaining:
        what = ", ".join(f"{name} {count}" for name, count in remaining.items())
        raise Violation(f"although nothing is going on, so much is held: {what}")


def check_replicas_caught_up(nodes: Sequence[SimNode], advance: Callable[[float], object]) -> None:
    """Every member of a group must be seen as far as its leader if its node runs, else fewer failures can be taken than
    it seems; and asleep if its leader is, else an idle group costs something."""

    def behind() -> dict[str, int]:
        """How far the leader is, by replica."""
        running = {node.node: node for node in nodes if node.up}
        return {
            f"replica {member.replica_id} of group {leader.group_id} on {running[member.node]}": leader.raft.applied
            for _, leader in _leaders(nodes)
            for member in all_members(leader.raft.configuration)
            if member.node in running and not _is_caught_up(running[member.node], member.replica_id, leader)
        }

    remaining = _poll_until_cleared(behind, advance)
    if remaining:
        what = ", ".join(f"{name} has not applied {index}, or stays awake" for name, index in remaining.items())
        raise Violation(f"although nothing goes wrong any more, {what}")


def _is_caught_up(node: SimNode, replica_id: int, leader: Replica) -> bool:
    follower = node.store.replicas.by_group.get(leader.group_id)
    if follower is None or follower.replica_id != replica_id:
        return False
    return bool(follower.raft.applied == leader.raft.applied and follower.raft.quiesced >= leader.raft.quiesced)


def _leaders(nodes: Iterable[SimNode]) -> Iterator[tuple[SimNode, Replica]]:
    """Every group, with the node that leads it."""
    for node in nodes:
        for replica in node.store.replicas.by_group.values() if node.up else ():
            if replica.raft.role == Role.LEADER:
                yield node, replica


def _poll_until_cleared(probe: Callable[[], dict[str, int]], advance: Callable[[float], object]) -> dict[str, int]:
    """What is there now and at each of many looks within `REST_SECONDS`."""
    remaining, polls = probe(), round(CONVERGENCE_TIMEOUT_SECONDS / POLL_SECONDS)
    while remaining and polls:
        advance(POLL_SECONDS)
        polls, now = polls - 1, probe()
        remaining = {each: count for each, count in remaining.items() if each in now}
    return remaining


def check_garbage_collected(nodes: Iterable[SimNode], gc_ts: int) -> None:
    """No leader's rows hold an intent, a verdict, a bar, or what was superseded by the tick of the collection.

    A put whose caller has given up may have waited for a tick on its node, and come later.
    """
    for node, replica in _leaders(nodes):
        if isinstance(replica.machine, RangeStateMachine):
            _check_rows(node, replica.group_id, list(node.state_store.scan(*replica.machine.span())), gc_ts)


def _check_rows(node: SimNode, group_id: int, rows: list[tuple[bytes, bytes, bytes]], gc_ts: int) -> None:
    before = b""
    for prefix, suffix, _ in rows:
        what = {INTENT_KIND: "an intent", RECORD_KIND: "a verdict or a bar"}.get(suffix[0], "")
        if what or prefix == before:
            raise Violation(f"{what or 'a superseded version'} of {prefix!r} is left in group {group_id} at {node}")
        if version_commit_ts(suffix) <= gc_ts:
            before = prefix
