"""Support between nodes, as a host applies it: which groups share which node, who sleeps, what a lapse wakes.

Owns the books between `Support` (pairs of nodes) and the cores (groups). Does not own the rules: P1 to P7 and Z3
stand in node/support.py, the rest in node/raft/. Nothing here runs for a group that sleeps. Read next: node/host.py.
"""

from collections import deque
from typing import NamedTuple

from node.codec import encode
from node.config import CONTROL_GROUP
from node.context import PeerLinks, StoreContext
from node.group import Group
from node.raft.leases import Support as Table
from node.raft.membership import members
from node.raft.messages import Configuration, Lapsed, Role, Supported, Tick, Wake
from node.raft.quorum import agreed
from node.support import Doubtful, Support, SupportInput, SupportMessage, Unsupported

GROUPS_TOLD_MAX = 256  # in one step; some 5 ms


class Stranded(NamedTuple):
    """Groups of whose voters no majority is in reach, and the nodes that they miss."""

    groups: tuple[int, ...]
    nodes: tuple[int, ...]


class Liveness:
    """The support of one node.

    1. `_placed` holds the configuration of each group here by the nodes that it names: as many rows as groups, not as
       members. The group's own `placed` is the same. One that does not sleep has it as its `booked` too: while that is
       its configuration, it need not be told here that it has cycled.
    2. Each group hears of lapses and grants in their order, group 0 at once, the others so many in a step: what
       concerns ten thousand groups never keeps the loop from its promises. A new stretch begins only when all have
       heard of the lapse before it (P2); until then the table holds no promise, so nothing is bound or counted.
    """

    def __init__(self, host: StoreContext, peers: PeerLinks, now: float) -> None:
        identity = host.identity
        self._host = host
        self._peers = peers
        self.table = Table()
        self._support = Support(identity.node, identity.life, host.settings, self.table, now, identity.life > 1)
        self.table.quiet_until = self._support.quiet_until
        self._placed: dict[tuple[int, ...], dict[int, Configuration]] = {}
        self._telling: deque[tuple[SupportInput, list[int]]] = deque()
        self.wake_at = self._support.wake_at  # when `tick` is due, in seconds of the node's clock

    def take(self, source: int, messages: list[SupportMessage]) -> None:
        """What another node's support says."""
        if self._host.settings.leases:
            self.wake_at = now = self._host.now
            for message in messages:
                self._support.take(source, message, now)

    def tick(self) -> None:
        """After a step's messages: ask, notice lapses, and tell the groups that they concern."""
        host = self._host
        if host.now >= self._support.wake_at:
            self._support.tick(host.now)
        ready = self._support.ready()
        for each in ready.inputs:
            self._tell(each)
        for node, message in ready.messages:
            self._peers.support(node, encode(message), host.now)
        if self._telling:
            self._tell_on()
        self.wake_at = host.now if self._telling else self._support.wake_at

    def _tell(self, event: SupportInput) -> None:
        """Have the groups that an event concerns told of it; group 0 is told now."""
        known = event.groups if type(event) is Doubtful else self._sharing(event.node)
        numbers = sorted(known, reverse=True)
        if type(event) is Lapsed:
            event = Lapsed(event.node, self._crowd(numbers, event.node))
        if numbers and numbers[-1] == CONTROL_GROUP:
            self._step(numbers.pop(), event)
        if numbers:
            self._telling.append((event, numbers))
        elif type(event) is Lapsed:
            self._support.told(event.node)

    def _crowd(self, numbers: list[int], node: int) -> int:
        """How many of these groups follow a leader on that node, and will campaign when they hear of the lapse (Z5)."""
        groups = self._host.replicas.groups
        follows = (groups[number].raft.follow for number in numbers if number in groups)
        return sum(follow is not None and follow.node == node for follow in follows)

    def _tell_on(self) -> None:
        """Tell the next groups."""
        left = GROUPS_TOLD_MAX
        while self._telling and left:
            event, numbers = self._telling[0]
            while numbers and left:
                self._step(numbers.pop(), event)
                left -= 1
            if not numbers:
                self._telling.popleft()
                if type(event) is Lapsed:
                    self._support.told(event.node)

    def _step(self, number: int, event: SupportInput) -> None:
        """Tell one group. Most have nothing to do for it, and do not cycle: on a node so busy that its grants come
        late, the cycles of all groups for each of them would be what keeps it so."""
        host = self._host
        group = host.replicas.groups.get(number)
        if group is None:
            return
        raft = group.raft
        if type(event) is Unsupported and not (raft.asleep and raft.role == Role.LEADER):
            return
        known = raft.asleep, raft.role, raft.follow
        raft.now = host.now
        if type(event) is Unsupported:
            raft.step(Tick(host.now))  # Z6: it counts its support
        elif type(event) is Doubtful:
            raft.step(Wake())
        else:
            assert isinstance(event, Supported | Lapsed), "the list of inputs is closed"
            raft.step(event)
        if raft.has_more() or (raft.asleep, raft.role, raft.follow) != known:
            host.touch(group)
        elif raft.deadline < group.scheduled:
            host.timers.cycled(group)

    def stranded(self) -> Stranded:
        """The groups here that have lost their majority; costs next to nothing while all nodes are in reach."""
        own, now, table = self._host.identity.node, self._host.now, self.table
        away = {node for nodes in self._placed for node in nodes if node != own and not table.runs(node, now)}
        groups: set[int] = set()
        missed: set[int] = set()
        for nodes, known in self._placed.items():
            if away.isdisjoint(nodes):
                continue
            lost = {group for group, made in known.items() if not agreed(made, lambda who: who.node not in away)}
            if lost:
                groups |= lost
                missed |= away.intersection(nodes)
        return Stranded(tuple(sorted(groups)), tuple(sorted(missed)))

    # -- books -----------------------------------------------------------------------------------------------------

    def cycled(self, group: Group) -> None:
        """A group has cycled: its members may have changed, it may have gone to sleep or woken."""
        raft, number = group.raft, group.number
        sleepers = self._support.sleepers
        group.booked = None if raft.asleep else raft.configuration
        if not self._host.settings.leases:
            return
        if group.placed is not raft.configuration:
            self._configured(group, raft.configuration)
        elif raft.asleep and raft.role is Role.LEADER and sleepers.is_led(number, raft.term):
            return  # it was only asked, as group 0 is for each tick
        if not raft.asleep:
            sleepers.wakes(number)
        elif raft.role == Role.LEADER:
            others = [each.node for each in members(raft.configuration) if each.replica != group.replica]
            sleepers.leads(number, raft.term, others)
        else:
            assert raft.follow is not None, "who sleeps is bound to whom it follows"
            sleepers.follows(number, raft.term, raft.follow.node)
        self.table.awake = len(self._host.replicas.groups) - len(sleepers)

    def gone(self, group: Group) -> None:
        """A group left this node."""
        self._support.sleepers.wakes(group.number)
        self._configured(group, None)

    def _sharing(self, node: int) -> list[int]:
        """The groups that have a member on this node."""
        return [number for nodes, groups in self._placed.items() if node in nodes for number in groups]

    def _configured(self, group: Group, configuration: Configuration | None) -> None:
        before, group.placed = group.placed, configuration
        places = set(self._placed)
        if before is not None:
            nodes = _nodes(before)
            del self._placed[nodes][group.number]
            if not self._placed[nodes]:
                del self._placed[nodes]
        if configuration is not None:
            self._placed.setdefault(_nodes(configuration), {})[group.number] = configuration
        if self._placed.keys() != places:
            self._support.share({node for nodes in self._placed for node in nodes})
            self.wake_at = min(self.wake_at, self._support.wake_at)


def _nodes(configuration: Configuration) -> tuple[int, ...]:
    return tuple(sorted({member.node for member in members(configuration)}))
