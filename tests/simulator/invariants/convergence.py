"""Checks for the time after the faults: writes succeed soon, all intents can be resolved, and nothing hangs."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Role
from argosy.node.replica.replica import Replica
from argosy.ranges.base.keys import (
    COORDINATION_SPACE,
    DEADLINE_SUFFIX,
    ETCD_SPACE,
    INTENT_KIND,
    NOTIFICATIONS,
    RECORD_KIND,
    SQL_SPACE,
    USER_SPACE,
    VERSION_KIND,
    encode_key,
    version_commit_ts,
)
from argosy.ranges.placement.protocol.admin import ListRanges, ListRangesResponse
from argosy.ranges.routing.router import Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.ranges.state.version_rows import TOMBSTONE
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode
from argosy.testing.sim.network import DROPPED
from argosy.testing.sim.world import SimWorld
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc import collector  # Tiny limits replace its constants, but not copies of them in the tests.
from argosy.txn.gc.worker import GcWorker
from argosy.txn.leases.records import CONVERSION_KEY
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from tests.simulator.invariants.queue_bounds import leaked_containers

RECOVERY_TIMEOUT_SECONDS = 30.0  # from the last fault to a write in every range
GC_TIMEOUT_SECONDS = 60.0
IDLE_WAIT_SECONDS = 12.0  # after this, no request, timer or retry should remain
QUIESCE_SECONDS = 0.5  # time for idle groups to quiesce
QUIESCE_LOSS_PROBABILITY = 0.1
CONVERGENCE_TIMEOUT_SECONDS = 30.0
POLL_SECONDS = 0.05
RETRY_SECONDS = 0.2
RANGES_MAX = 1_000


def write_to_every_range(router: Router, database: KvDatabase) -> Coro[bool]:
    """Write to every current range, by rewriting its first key with the value that it already has.

    In the coordination and etcd key spaces a version has a meaning, so the unused key right after the first is taken.
    The same goes for SQL, where the first key may be that of a dropped row.
    """
    ranges = None
    while not isinstance(ranges, ListRangesResponse) or not ranges.ranges:
        ranges = yield from router.call_pd(ListRanges(USER_SPACE, RANGES_MAX), RECOVERY_TIMEOUT_SECONDS)
    starts = [max(each.descriptor.start, USER_SPACE) for each in ranges.ranges]
    starts = [
        start + b"\x00" if start[:1] in (SQL_SPACE, COORDINATION_SPACE, ETCD_SPACE) else start for start in starts
    ]
    yield from Gather(tuple(_rewrite_key(database.with_keyspace(start[:1]), start[1:] or b"\x00") for start in starts))
    return True


def _rewrite_key(database: KvDatabase, key: bytes) -> Coro[None]:
    def rewrite(transaction: KvTransaction) -> Coro[None]:
        value = yield from transaction.get(key)
        if transaction.range_key(key).startswith(NOTIFICATIONS):  # A deletion there would be a notification.
            transaction.put(key, b"")
        elif value is None:
            transaction.delete(key)
        else:
            transaction.put(key, value)

    while True:
        try:
            yield from database.run(rewrite)
        except Aborted, OutcomeUnknown, Unavailable:
            yield Sleep(RETRY_SECONDS)
        else:
            return


def run_full_gc(router: Router) -> Coro[int]:
    """Resolve all intents and let the nodes collect what no future snapshot needs. Returns the safe point."""
    while True:
        ts = yield from router.get_timestamps()
        if ts is not None and (yield from GcWorker(router, IntentResolver(router)).advance(ts)):
            return ts
        yield Sleep(RETRY_SECONDS)


def ranges_with_deferred_garbage(nodes: Sequence[SimNode], gc_ts: int) -> list[RangeStateMachine]:
    """Return the large ranges with so little garbage that their collection waits for further safe points."""
    replicas = [each for each in _one_replica_per_range(nodes) if each.mvcc.statistics.may_have_expired(gc_ts)]
    summaries = {each: each.mvcc.statistics.summary() for each in replicas}
    return [
        replica
        for replica, each in summaries.items()
        if each.size > max(collector.SMALL_RANGE_BYTES, each.dead_bytes * collector.SCANNED_BYTES_PER_DEAD_BYTE)
    ]


def is_collected(nodes: Iterable[SimNode], safe_point: int) -> bool:
    """Return whether no leader knows of garbage at or below the safe point."""
    return not any(each.mvcc.statistics.may_have_expired(safe_point) for each in _one_replica_per_range(nodes))


def _one_replica_per_range(nodes: Iterable[SimNode]) -> list[RangeStateMachine]:
    """Return the leader of each range, or another replica while its leadership changes."""
    by_group: dict[int, RangeStateMachine] = {}
    for machine in [each.machine for node in nodes if node.up for each in node.store.replicas.by_group.values()]:
        if isinstance(machine, RangeStateMachine) and (machine.leader_state or machine.group_id not in by_group):
            by_group[machine.group_id] = machine
    return list(by_group.values())


def wait_for_collection(world: SimWorld, nodes: Sequence[SimNode], safe_point: int, stall_seconds: float) -> None:
    """Wait until the garbage is collected, or the ranges stop shrinking. Tiny batches need minutes after a long run."""

    def total_size() -> int:
        return sum(machine.size for machine in _one_replica_per_range(nodes))

    while True:
        size_before = total_size()
        world.run(stall_seconds, lambda: is_collected(nodes, safe_point))
        if is_collected(nodes, safe_point) or total_size() >= size_before:
            return


def wait_for_quiescence(world: SimWorld) -> None:
    """Let all groups quiesce. Some frames are dropped, so that some followers must ask their leader (rule Z4)."""
    world.network.fault_probabilities[DROPPED] = QUIESCE_LOSS_PROBABILITY
    world.run(QUIESCE_SECONDS)
    world.network.heal()
    world.run(IDLE_WAIT_SECONDS - QUIESCE_SECONDS)


def check_queues_drained(nodes: Sequence[SimNode], advance: Callable[[float], object]) -> None:
    """Check that every queue of every running node is empty at some point. `advance` advances simulated time."""

    def find_leaks() -> dict[str, int]:
        """Return the leaked containers. A removed node may still shut down between polls."""
        return {
            f"{name} of {node}": count for node in nodes if node.up for name, count in leaked_containers(node).items()
        }

    remaining = _poll_until_cleared(find_leaks, advance)
    if remaining:
        details = ", ".join(f"{name} {count}" for name, count in remaining.items())
        raise Violation(f"the cluster is idle, but these containers hold too many items: {details}")


def check_replicas_caught_up(nodes: Sequence[SimNode], advance: Callable[[float], object]) -> None:
    """Check that every replica on a running node catches up with its leader, and quiesces if the leader does.

    A lagging replica reduces fault tolerance unnoticed. A replica that stays active makes an idle group use resources.
    """

    def find_lagging() -> dict[str, int]:
        """Return the leader's applied index for each lagging replica."""
        running = {node.node: node for node in nodes if node.up}
        return {
            f"replica {member.replica_id} of group {leader.group_id} on {running[member.node]}": leader.raft.applied
            for _, leader in _leaders(nodes)
            for member in all_members(leader.raft.configuration)
            if member.node in running and not _is_caught_up(running[member.node], member.replica_id, leader)
        }

    remaining = _poll_until_cleared(find_lagging, advance)
    if remaining:
        details = ", ".join(f"{name} has not applied {index} or has not quiesced" for name, index in remaining.items())
        raise Violation(f"all faults are healed, but {details}")


def _is_caught_up(node: SimNode, replica_id: int, leader: Replica) -> bool:
    follower = node.store.replicas.by_group.get(leader.group_id)
    if follower is None or follower.replica_id != replica_id:
        return False
    return bool(follower.raft.applied == leader.raft.applied and follower.raft.quiesced >= leader.raft.quiesced)


def _leaders(nodes: Iterable[SimNode]) -> Iterator[tuple[SimNode, Replica]]:
    """Yield every leader replica with its node."""
    for node in nodes:
        for replica in node.store.replicas.by_group.values() if node.up else ():
            if replica.raft.role == Role.LEADER:
                yield node, replica


def _poll_until_cleared(probe: Callable[[], dict[str, int]], advance: Callable[[float], object]) -> dict[str, int]:
    """Return the items that `probe` reports at every poll for `CONVERGENCE_TIMEOUT_SECONDS`."""
    remaining, polls = probe(), round(CONVERGENCE_TIMEOUT_SECONDS / POLL_SECONDS)
    while remaining and polls:
        advance(POLL_SECONDS)
        polls, current = polls - 1, probe()
        remaining = {each: count for each, count in remaining.items() if each in current}
    return remaining


def check_garbage_collected(nodes: Iterable[SimNode], gc_ts: int) -> None:
    """Check that no leader holds an intent, a transaction or rollback record, or a version superseded at `gc_ts`.

    Versions above `gc_ts` are allowed: a put that its client abandoned may have waited for a timestamp on its node, and
    been applied after the collection.
    """
    for node, replica in _leaders(nodes):
        if isinstance(replica.machine, RangeStateMachine):
            _check_rows(node, replica.group_id, list(node.state_store.scan(*replica.machine.span())), gc_ts)


def _check_rows(node: SimNode, group_id: int, rows: list[tuple[bytes, bytes, bytes]], gc_ts: int) -> None:
    visible_prefix = b""
    with_values = {prefix for prefix, suffix, row in rows if suffix[0] == VERSION_KIND and row[0] != TOMBSTONE}
    for prefix, suffix, _ in rows:
        if suffix == DEADLINE_SUFFIX and (prefix in with_values or prefix == encode_key(CONVERSION_KEY)):
            continue
        leftover = {INTENT_KIND: "an intent", RECORD_KIND: "a transaction or rollback record"}.get(suffix[0], "")
        if leftover or prefix == visible_prefix:
            raise Violation(
                f"{leftover or 'a superseded version'} of {prefix!r} survived garbage collection in group {group_id} "
                f"on {node}"
            )
        if version_commit_ts(suffix) <= gc_ts:
            visible_prefix = prefix
