"""What must hold once the faults are over: writes succeed soon, everything can be settled, nothing waits for ever.

Owns these last demands on a cluster. Does not own what clients saw (workloads.py). Read next: argosy/testing/queues.py.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from argosy.testing.cluster import NodeStation
from argosy.testing.linear import Violation
from argosy.testing.network import LOST
from argosy.testing.queues import waiting
from argosy.testing.world import World
from node.flow import Flow, Gather, Sleep
from node.group import Group
from node.raft.membership import members
from node.raft.messages import Role
from ranges.keys import INTENT_KIND, RECORD_KIND, USER, version_commit
from ranges.machine import RangeMachine
from ranges.placement.messages import ListRanges, RangesAre
from ranges.router import Router
from txn.collection import Collection
from txn.database import Database
from txn.errors import Aborted, OutcomeUnknown, Unavailable
from txn.settling import Settling
from txn.transaction import Transaction

RECOVERY_SECONDS = 30.0  # from the last fault to a write in every range
COLLECTION_SECONDS = 60.0
QUIET_SECONDS = 12.0  # after which no request, alarm or try of anybody's is left
DOZING_SECONDS = 0.5  # in which groups go to sleep
DOZING_LOSS = 0.1
REST_SECONDS = 30.0
LOOK_SECONDS = 0.05
PAUSE_SECONDS = 0.2
RANGES_MAX = 1_000


def write_everywhere(router: Router, database: Database) -> Flow[bool]:
    """A write to each range that is known now: of its first key, which gets the value that it has."""
    ranges = None
    while not isinstance(ranges, RangesAre) or not ranges.ranges:
        ranges = yield from router.control(ListRanges(USER, RANGES_MAX), RECOVERY_SECONDS)
    starts = [max(each.descriptor.start, USER) for each in ranges.ranges]
    yield from Gather(tuple(_write(database.within(start[:1]), start[1:] or b"\x00") for start in starts))
    return True


def _write(database: Database, key: bytes) -> Flow[None]:
    def again(transaction: Transaction) -> Flow[None]:
        value = yield from transaction.get(key)
        if value is None:
            transaction.delete(key)
        else:
            transaction.put(key, value)

    while True:
        try:
            yield from database.run(again)
        except (Aborted, OutcomeUnknown, Unavailable):
            yield Sleep(PAUSE_SECONDS)
        else:
            return


def collect_everything(router: Router) -> Flow[int]:
    """Settle every intent, and collect all that no snapshot from now on needs; the tick up to which it was done."""
    while True:
        tick = yield from router.ticks()
        if tick is not None and (yield from Collection(router, Settling(router)).collect(tick)):
            return tick
        yield Sleep(PAUSE_SECONDS)


def fall_asleep(world: World) -> None:
    """Let all come to rest; some do not hear that they may sleep, and have to ask (Z4)."""
    world.network.shares[LOST] = DOZING_LOSS
    world.run(DOZING_SECONDS)
    world.network.heal()
    world.run(QUIET_SECONDS - DOZING_SECONDS)


def check_quiet(nodes: Sequence[NodeStation], run: Callable[[float], object]) -> None:
    """Every queue of who runs must be seen empty, else there is a leak. `run` lets time pass."""

    def busy() -> dict[str, int]:
        """Who was removed may still end meanwhile."""
        return {f"{name} of {node}": count for node in nodes if node.up for name, count in waiting(node).items()}

    left = _lasting(busy, run)
    if left:
        what = ", ".join(f"{name} {count}" for name, count in left.items())
        raise Violation(f"although nothing is going on, so much is held: {what}")


def check_members(nodes: Sequence[NodeStation], run: Callable[[float], object]) -> None:
    """Every member of a group must be seen as far as its leader if its node runs, else fewer failures can be taken than
    it seems; and asleep if its leader is, else an idle group costs something."""

    def behind() -> dict[str, int]:
        """How far the leader is, by replica."""
        running = {node.node: node for node in nodes if node.up}
        return {
            f"replica {member.replica} of group {lead.number} on {running[member.node]}": lead.raft.applied
            for _, lead in _leaders(nodes)
            for member in members(lead.raft.configuration)
            if member.node in running and not _keeps_up(running[member.node], member.replica, lead)
        }

    left = _lasting(behind, run)
    if left:
        what = ", ".join(f"{name} has not applied {index}, or stays awake" for name, index in left.items())
        raise Violation(f"although nothing goes wrong any more, {what}")


def _keeps_up(node: NodeStation, replica: int, lead: Group) -> bool:
    group = node.host.replicas.groups.get(lead.number)
    if group is None or group.replica != replica:
        return False
    return bool(group.raft.applied == lead.raft.applied and group.raft.asleep >= lead.raft.asleep)


def _leaders(nodes: Iterable[NodeStation]) -> Iterator[tuple[NodeStation, Group]]:
    """Every group, with the node that leads it."""
    for node in nodes:
        for group in node.host.replicas.groups.values() if node.up else ():
            if group.raft.role == Role.LEADER:
                yield node, group


def _lasting(look: Callable[[], dict[str, int]], run: Callable[[float], object]) -> dict[str, int]:
    """What is there now and at each of many looks within `REST_SECONDS`."""
    left, looks = look(), round(REST_SECONDS / LOOK_SECONDS)
    while left and looks:
        run(LOOK_SECONDS)
        looks, now = looks - 1, look()
        left = {each: count for each, count in left.items() if each in now}
    return left


def check_collected(nodes: Iterable[NodeStation], until: int) -> None:
    """No leader's rows hold an intent, a verdict, a bar, or what was superseded by the tick of the collection.

    A put whose caller has given up may have waited for a tick on its node, and come later.
    """
    for node, group in _leaders(nodes):
        if isinstance(group.machine, RangeMachine):
            _check_rows(node, group.number, list(node.state.scan(*group.machine.span())), until)


def _check_rows(node: NodeStation, group: int, rows: list[tuple[bytes, bytes, bytes]], until: int) -> None:
    before = b""
    for head, tail, _ in rows:
        what = {INTENT_KIND: "an intent", RECORD_KIND: "a verdict or a bar"}.get(tail[0], "")
        if what or head == before:
            raise Violation(f"{what or 'a superseded version'} of {head!r} is left in group {group} at {node}")
        if version_commit(tail) <= until:
            before = head
