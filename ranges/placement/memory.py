"""What only the leader of group 0 knows: who is alive, what nodes hold, the window of ticks.

Owns liveness and the confirmation of removed replicas. Emptied at every change of leader, but for who was silent;
nodes tell everything anew when they meet a leader of another generation. Does not own the durable catalog
(catalog.py) nor placements (picture.py). Read next: ranges/placement/catalog.py.
"""

from collections.abc import Callable, Iterable

from node.messages import DropReplica
from node.shared import Shared
from ranges.placement.config import PAUSE_SECONDS, REPLACED_SHOWN_MAX, TARGET_SILENT_SECONDS
from ranges.placement.connectivity import Connectivity
from ranges.placement.messages import Report
from ranges.placement.moments import Moments
from ranges.placement.oracle import Window
from ranges.placement.picture import NodeView
from ranges.placement.rows import NodeRow

IsRemoved = Callable[[int, int, int], bool]  # (group, node, replica): the catalog says that it is no member any more


class LeaderMemory:
    """From one `lead` to the next `follow`.

    1. Every node counts as heard when this leadership began, and when this node itself comes back from a pause: a
       new leader, or one that slept, declares nobody dead at once. But a new one goes on from how long each had been
       silent by what the leader before said to every node: a dead node's grace ends however often the leader
       changes, and be it one that has just become a member. Time in which nobody listened does not count.
    2. `drops` are confirmed against the catalog, never guessed: a replica id that the catalog's descriptor could not
       know yet is left alone.
    3. No report is taken after a later one of its node: nobody would say again what it undoes.
    """

    def __init__(self, term: int, ceiling: int, silent: dict[int, float]) -> None:
        self.term = term
        self.window = Window(ceiling)
        self.moments = Moments()
        self.connectivity = Connectivity()
        self.extending = False
        self.driven = False
        self.seen = 1  # the version of the address list
        self._since = float("inf")  # before the first step nobody is silent
        self._stepped = float("-inf")
        self._told = dict(silent)  # until the first step
        self._silent: dict[int, float] = {}  # nodes not heard by now, and since when
        self._heard: dict[int, float] = {}
        self._latest: dict[int, tuple[int, int]] = {}  # node -> life and number of its latest report
        self.short: dict[int, str] = {}  # why a node takes no writes
        self._holders: dict[int, tuple[tuple[int, int], ...]] = {}  # by group: nodes, and the replica of each
        self._shared = Shared[tuple[tuple[int, int], ...]]()
        self._drops: dict[int, dict[int, int]] = {}
        self.quarantined: dict[int, tuple[tuple[int, int], ...]] = {}  # by node: group and replica id
        self.inconsistent: dict[int, tuple[int, ...]] = {}  # by node: groups
        self.replaced: dict[tuple[int, int, int], None] = {}  # the latest group, node and replica id

    def hear(self, node: int, now: float, short: str) -> None:
        """The node has sent something, and why it takes no writes, if it does not."""
        self._heard[node] = now
        self._told.pop(node, None)
        self._silent.pop(node, None)
        if short:
            self.short[node] = short
        else:
            self.short.pop(node, None)

    def take_node(self, row: NodeRow) -> None:
        """The list of nodes has changed. What one said that is removed for ever is of no use any more."""
        self.seen += 1
        if row.state == "removed":
            for said in (self._heard, self._latest, self.short, self._drops, self.quarantined, self.inconsistent):
                said.pop(row.node, None)
            self._empty(row.node)
        elif not row.life:
            self._heard[row.node] = self._stepped  # it has just joined, and did not report yet

    def step(self, now: float) -> None:
        """This node runs: its own reports alone see to it that it says so every half second.

        Why a node took no writes is forgotten when it is silent: if it comes back, it says so again.
        """
        if now - self._stepped > PAUSE_SECONDS:
            self._since = now
            self._silent = {node: now - seconds for node, seconds in self._told.items()}
            self._told = {}
        self._stepped = now
        for node in list(self.short):
            if self.silent(node, now) > TARGET_SILENT_SECONDS:
                del self.short[node]

    def take_ticks(self, count: int, now: float) -> int | None:
        """The first of so many ticks, or None if the window is too short."""
        if now >= self.moments.due:
            self.moments.note(now, self.window.next)
        return self.window.take(count)

    def view(self, row: NodeRow, now: float, linked: bool) -> NodeView:
        """A node as it is now."""
        node = row.node
        return NodeView(node, row.label("host"), row.state, self.silent(node, now), self.short.get(node, ""), linked)

    def silent(self, node: int, now: float) -> float:
        """For how many seconds the node has been silent."""
        heard = max(self._since, self._heard.get(node, self._since))
        return max(0.0, now - self._silent.get(node, heard))

    def silences(self, rows: Iterable[NodeRow], now: float) -> tuple[tuple[int, int], ...]:
        """Who has been silent for long, and for how many milliseconds: for the next leader."""
        found = [(row.node, self.silent(row.node, now)) for row in rows]
        return tuple((node, int(silent * 1000)) for node, silent in found if silent > TARGET_SILENT_SECONDS)

    def takes(self, report: Report) -> bool:
        """Whether a report's changes build on what this leader was told; none before it does from now on."""
        place = report.life, report.number
        self._latest[report.node] = latest = max(place, self._latest.get(report.node, place))
        return report.generation == self.term and place == latest

    def take_holdings(self, report: Report, is_removed: IsRemoved) -> None:
        """A node says what it holds; what the catalog does not name any more is to be dropped."""
        node = report.node
        if report.whole:
            self._drops.pop(node, None)
            self._empty(node)
        drops = self._drops.setdefault(node, {})
        for group in report.gone:
            self._hold(group, node, 0)
            drops.pop(group, None)
        for group, replica in report.holding:
            self._hold(group, node, replica)
            drops.pop(group, None)
            if is_removed(group, node, replica):
                drops[group] = replica

    def take_damage(self, report: Report, is_removed: IsRemoved) -> None:
        """Note a node's damaged replicas, and remember those that their groups have removed."""
        node = report.node
        self.quarantined.pop(node, None)
        self.inconsistent.pop(node, None)
        if report.quarantined:
            self.quarantined[node] = report.quarantined
        if report.inconsistent:
            self.inconsistent[node] = report.inconsistent
        for group, replica in report.quarantined:
            if is_removed(group, node, replica):
                self.replaced[group, node, replica] = None
                if len(self.replaced) > REPLACED_SHOWN_MAX:
                    del self.replaced[next(iter(self.replaced))]

    def check_holdings(self, group: int, is_removed: IsRemoved) -> None:
        """The group is known to have other members: whoever holds a replica of it may hold one that is none any more.

        Also a node that the catalog never knew as a member: it may have been one between two reports.
        """
        for node, replica in self._holders.get(group, ()):
            if is_removed(group, node, replica):
                self._drops.setdefault(node, {})[group] = replica

    def _hold(self, group: int, node: int, replica: int) -> None:
        """This is the node's replica of the group now; 0 for none."""
        holders = [pair for pair in self._holders.get(group, ()) if pair[0] != node]
        if replica:
            holders.append((node, replica))
        if holders:
            self._holders[group] = self._shared.same(tuple(sorted(holders)))
        else:
            self._holders.pop(group, None)

    def _empty(self, node: int) -> None:
        """The node holds nothing, as far as anybody knows."""
        for group in [group for group, holders in self._holders.items() if node in dict(holders)]:
            self._hold(group, node, 0)

    def drops(self, node: int) -> tuple[DropReplica, ...]:
        """What the node is to destroy; told until it says that it is gone."""
        return tuple(DropReplica(group, replica) for group, replica in sorted(self._drops.get(node, {}).items()))
