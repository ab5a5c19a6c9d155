"""Nodes with disks in a world: how they start, crash and come back, and what is watched while they run.

Owns `NodeStation` (a host, its simulated disk, its life) and `Cluster` (all nodes, their safety, their totals).
Does not own what a host is made of: `build` makes one. Read next: argosy/testing/simulation.py.
"""

from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any

from argosy.testing.disk import ROOM_BYTES, Disk, Torn
from argosy.testing.linear import Violation
from argosy.testing.safety import Safety, WatchedJournal, WatchedState
from argosy.testing.world import Station, World
from node.errors import DiskError
from node.mark import decode_mark, encode_quarantine
from node.ports import Effects, Hello
from node.raft.membership import members
from node.repair import classify
from node.space import Space
from node.terminal import group_names
from node.writer import COMMIT_WANTED_SECONDS
from ranges.placement.damage import affected_groups

if TYPE_CHECKING:
    from argosy.testing.files import Files

SYNC_SECONDS = (0.0003, 0.002)
FLUSH_SECONDS = (0.005, 0.1)
GATHER_SECONDS = (0.0, 1.0, COMMIT_WANTED_SECONDS)  # until rows are flushed: with none logs are cut soon, else replayed
DOWN_SECONDS = 1.0  # of a node whose disk broke
COMPARE_SECONDS = 2.0  # how often all replicas are compared

Build = Callable[["NodeStation"], Any]
Watch = Callable[["NodeStation", Sequence[Any]], None]
"""Called after each step of a node, before its effects, with groups that may have changed in it."""


class NodeStation(Station):
    """A node: a host while it is up, and a disk for ever.

    1. `life` rises at each start, before the host is made.
    2. One that is `dead` never starts again: its disk is gone, or it was removed. One that is `doomed` has a torn disk
       and does not know.
    """

    def __init__(self, cluster: "Cluster", number: int) -> None:
        super().__init__(cluster.world, f"n{number}", number)
        self.cluster = cluster
        self.address = f"{self.name}:4480"
        self.disk = Disk()
        self.life = 0
        self.dead = False
        self.doomed = False
        self.was_damaged = False  # whether a start has ever repaired its disk
        self.disk_factor = 1.0
        self.unflushed_until = 0.0  # no commit of its state that begins ends before then
        self.stall_seconds = 0.0  # of the next sync of its journal, beside what it takes anyway
        self.cut_short: Callable[[int], int] | None = None  # how many frames of the next step with any still leave
        self.kept: tuple[tuple[int, str], ...] = ()  # group 0's members, as the node's directory on disk keeps them
        self._granted = -1  # the version of what others have granted, when it was last looked at
        self._offices: dict[int, Any] = {}  # group -> the leadership here that was noted last
        self.journal: WatchedJournal
        self.state: WatchedState
        cluster.world.network.settle_at(self.address, self)

    @property
    def host(self) -> Any:
        """The host that runs now."""
        assert self.port is not None, f"{self.name} is down"
        return self.port

    def hello(self) -> Hello:
        """The host knows."""
        hello: Hello = self.host.hello()
        return hello

    def keep(self, routes: tuple[tuple[int, str], ...]) -> None:
        """Write group 0's members down for the next life."""
        self.kept = routes

    def restart(self) -> None:
        """Begin a new life from what the disk holds; nothing if it is up or dead. Who finds its disk torn is lost."""
        if self.port is not None or self.dead:
            return
        self.life += 1
        if self.life > 1 and self.cluster.wanders and self._is_found():
            self._move()
        self.cluster.note(f"{self.name} starts life {self.life}")
        try:
            self.journal, self.state = self._open()
            self.state.space = Space(Path(self.address), self.turns, lambda: (self.disk.room, ROOM_BYTES))
            host = self.cluster.build(self)
        except DiskError as error:
            self.cluster.note(f"{self.name} does not start: {error}")
            self._require_rot(found=True)
            self.lose()
        else:
            self._require_rot(found=False)
            self._granted = -1
            self.doomed = False  # what was torn has been written anew, or is needed no more: all was read
            self.start(host)

    def _is_found(self) -> bool:
        """Would the others meet it at a new address? Only while each of them is up and knows where the rest is, and its
        own disk knows where those of them are that it names, since any one may die before it has answered: where
        several have moved at once, people help with --join."""
        others, kept = [each for each in self.cluster.living() if each is not self], dict(self.kept)
        return {kept[each.node] == each.address for each in others if each.node in kept} == {True} and all(
            each.up and all(each.host.assembly.routes.address(other.node) == other.address for other in others)
            for each in others
        )

    def _move(self) -> None:
        """From now on it has another address, and nobody is at the old one."""
        self.address = f"{self.name}:{4480 + self.life}"
        self.cluster.world.network.settle_at(self.address, self)
        self.cluster.note(f"{self.name} is at {self.address} now")

    def _open(self) -> tuple[WatchedJournal, WatchedState]:
        if self.cluster.files is not None:
            return self.cluster.files.open(self, self._sync_delay, self._flush_delay)
        watched = self.node, self.cluster.safety, self.disk, self.later
        self._repair()
        state = WatchedState(*watched, self._flush_delay, self.cluster.gather_seconds)
        return WatchedJournal(*watched, self._sync_delay), state

    def _repair(self) -> None:
        """Quarantine the replicas with corrupt rows, as node/repair.py does. Raises `DiskError` for an only copy."""
        disk, lost = self.disk, self.disk.lost_keys()
        if not lost.spans() and not disk.diverged:
            return
        if disk.diverged and not self.doomed:
            raise Violation(f"the sound replicas {disk.diverged} of {self.name} were found to differ from the others")
        self.was_damaged = True
        damage = classify(disk.marks, lost, disk.diverged, affected_groups)
        if damage.irreplaceable:
            raise DiskError(f"the only copy of {group_names(damage.irreplaceable)} is corrupt")
        for group, span in damage.replaceable.items():
            self.cluster.note(f"{self.name} quarantines its replica of group {group}")
            disk.clear(*span)
            disk.marks[group] = 0, encode_quarantine(decode_mark(disk.marks[group][1])[0])
        for head in [head for head, rows in disk.rows.items() if any(type(row[2]) is Torn for row in rows)]:
            del disk.rows[head]  # No replica owns it.
        disk.diverged.clear()

    def _require_rot(self, found: bool) -> None:
        """A disk that is torn has a changed bit; of real files, one that has is found torn."""
        if found != self.doomed and (found or self.cluster.files is not None):
            raise Violation(f"the disk of {self.name} is {'torn' if found else 'found whole, and it is not'}")

    def rot(self, pick: Callable[[int], int]) -> str:
        """Flip a bit of what is stored; what was hit. Real files are read while they change, so the node is stopped."""
        if self.cluster.files is None:
            return self.disk.flip(pick)
        self.crash()
        return self.cluster.files.rot(self, pick)

    def crash(self, silent: bool = False) -> None:
        """Lose what is only in memory, as a kill does, or (`silent`) a power cut."""
        self.cluster.note(f"{self.name} {'loses power' if silent else 'is killed'}")
        self.stop(silent)
        self.cut_short = None
        for part in (self.journal, self.state):
            part.crash(lambda count: self.world.chance.randint(0, count))

    def lose(self) -> None:
        """Its disk is gone, so it is dead for ever; people give it up and begin another node in its place."""
        if self.port is not None:
            self.crash(silent=True)
        elif self.cluster.files is not None:
            self.cluster.files.leave(self)
        self.dead = True
        self.cluster.give_up(self)

    def _look(self, host: Any) -> None:
        """Look at each group that the step may have changed, before anything of it is seen elsewhere.

        Nothing of a replica changes unless it cycles in that step, but for a leader's lease: that also hangs on what
        other nodes have granted to this one, so all leaders are looked at when a grant has come.
        """
        cluster, groups, granted = self.cluster, host.replicas.groups, host.liveness.table.version
        here, led = [], []
        for each in host.cycled:
            if groups.get(each.number) is each:
                here.append(each)
                if each.raft.leadership is not None:
                    led.append(each)
                    if self._offices.get(each.number) is not each.raft.leadership:
                        self._offices[each.number] = each.raft.leadership
                        cluster.safety.note_leader(self.node, each)
        if granted != self._granted:
            self._granted = granted
            led = [each for each in groups.values() if each.raft.leadership is not None]
        for watch in cluster.watchers:
            watch(self, here)
        if led:
            for check in cluster.checks:
                check(self, led)

    def carry_out(self, effects: Effects) -> None:
        """Frames leave, then the record goes to the disk: the order of node/drivers/engine.py."""
        host: Any = self.port
        if host.cycled or host.liveness.table.version != self._granted:
            self._look(host)
        if self.cut_short is not None and effects.sends:
            self._end_within(effects, self.cut_short)
            return
        if effects.sends or effects.dials or effects.hangups:
            self._network.carry_out(self, effects)
        if effects.record is not None:
            self.journal.submit(effects.record)
        if effects.stop is not None:
            self._end(effects.stop)
        elif host.replicas.quarantined and not self.was_damaged:
            raise Violation(f"{self.name} quarantines {host.replicas.quarantined}, though its disk was never damaged")

    def _end(self, why: str) -> None:
        """Its host goes no further."""
        if self.journal.failed or self.state.failed:
            self.disk.broken = ""
            self.crash()
            self.world.after(DOWN_SECONDS, self.restart)
        elif self.host.left:
            self._leave()
        else:
            raise Violation(f"{self.name} stopped by itself: {why}")

    def _leave(self) -> None:
        """It was removed and ends; people begin another node, so that the cluster does not shrink."""
        self.crash()
        self.dead = True
        self.cluster.note(f"{self.name} has left")
        self.cluster.enlarge()

    def _end_within(self, effects: Effects, pick: Callable[[int], int]) -> None:
        """It dies while it carries out a step: some frames have left, the record may be on its way to the disk."""
        sends = effects.sends[: pick(len(effects.sends) + 1)]
        super().carry_out(Effects(sends=sends))
        if effects.record is not None and pick(2):
            self.journal.submit(effects.record)
        self.cluster.note(f"{self.name} ends after {len(sends)} of {len(effects.sends)} frames of a step")
        self.crash()
        self.world.after(DOWN_SECONDS, self.restart)

    def _sync_delay(self) -> float:
        stall, self.stall_seconds = self.stall_seconds, 0.0
        return stall + self.world.chance.uniform(*SYNC_SECONDS) * self.disk_factor

    def _flush_delay(self) -> float:
        return max(self.unflushed_until - self.world.now, self.world.chance.uniform(*FLUSH_SECONDS) * self.disk_factor)


class Cluster:
    """All nodes of a world."""

    def __init__(self, world: World, build: Build) -> None:
        self.world = world
        self.build = build
        self.safety = Safety()
        self.gather_seconds = Random(f"generations of {world.seed}").choice(GATHER_SECONDS)
        self.files: Files | None = None  # where nodes' journals and states are real ones
        self.nodes: list[NodeStation] = []
        self.guests: list[str] = []  # names of stations that are not nodes
        self.note: Callable[[str], None] = lambda text: None
        self.wanders = False  # whether nodes come back at other addresses
        self.orders: dict[str, Callable[[Random], None]] = {}  # name -> what an operator orders, by this chance
        self.give_up: Callable[[NodeStation], None] = lambda node: None  # by an operator, if there is one
        self.enlarge: Callable[[], None] = lambda: None
        self.watchers: list[Watch] = []  # of all these groups
        self.checks: list[Watch] = []  # of those that the node leads
        world.after(COMPARE_SECONDS, self._compare_again)

    def add(self) -> NodeStation:
        """One more node, not started yet; its number is its node id."""
        node = NodeStation(self, len(self.nodes) + 1)
        self.nodes.append(node)
        return node

    def names(self) -> list[str]:
        """Of everybody that the network knows."""
        return [node.name for node in self.nodes] + self.guests

    def calm(self) -> None:
        """Undo every fault: all ways open, all disks quick, all nodes up, but those that are dead."""
        self.world.network.heal()
        self.safety.rest()
        for node in list(self.nodes):
            node.disk_factor, node.stall_seconds, node.unflushed_until, node.cut_short = 1.0, 0.0, 0.0, None
            node.disk.room, node.disk.broken = ROOM_BYTES, ""
            if node.starts:
                node.restart()

    def living(self) -> list[NodeStation]:
        """All that run or may run again."""
        return [node for node in self.nodes if not node.dead]

    def may_lose(self, node: NodeStation, left_min: int) -> bool:
        """Whether all would live on without this node's disk: every group, by each replica's own word.

        Only while all others are well: what a node that is down holds nobody can say, and one that is doomed may be
        given more until somebody finds out. A learner counts as a voter that has taken the place of a live one: it
        may be ordered to in this very moment.
        """
        left = [each for each in self.nodes if each is not node and not each.dead]
        if len(left) < left_min or not all(each.up and not each.doomed for each in left) or self.awaits_repair():
            return False
        alive = {each.node for each in left}
        return all(
            2 * (sum(member.node in alive for member in half) - _learns(group, node.node)) > len(half)
            for each in self.nodes
            if each.up
            for group in each.host.replicas.groups.values()
            for half in (group.raft.configuration.voters, group.raft.configuration.outgoing)
            if half
        )

    def awaits_repair(self) -> bool:
        """Return whether a running node has a quarantined replica, or a log that may turn out to belong to one."""
        running = [each.host.replicas for each in self.nodes if each.up]
        return any(each.quarantined or any(log.base != (0, 0) for log in each._unmarked.values()) for each in running)

    def counts_the_dead(self) -> bool:
        """Whether a node that never comes back is a member of a group, by the word of any replica that runs."""
        groups = [group for each in self.nodes if each.up for group in each.host.replicas.groups.values()]
        return any(self.nodes[who.node - 1].dead for group in groups for who in members(group.raft.configuration))

    def compare(self) -> None:
        """All replicas that have applied as far hold the same rows."""
        self.safety.compare(
            (node.node, group, node.state)
            for node in self.nodes
            if node.up
            for group in node.host.replicas.groups.values()
        )

    def _compare_again(self) -> None:
        self.compare()
        self.world.after(COMPARE_SECONDS, self._compare_again)


def _learns(group: Any, node: int) -> bool:
    return any(member.node == node for member in group.raft.configuration.learners)
