"""What the policy looks at: nodes, and every range's place, size and leader, gathered by what may be done with it.

Owns the counting, kept up to date range by range, so that a decision costs as much as there is to do, not as there
are ranges. A group's row is in known.py, the placements are gathered in cells.py, pairs that may merge in
neighbours.py. Does not own where the facts come from (catalog.py) nor what follows from them (policy.py). Read next:
ranges/placement/policy.py.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any

from sortedcontainers import SortedSet

from node.config import CONTROL_GROUP
from node.shared import Shared
from ranges.placement.cells import Cell, Cells
from ranges.placement.config import (
    BLAMELESS_SECONDS,
    CATCH_UP_BYTES_PER_SECOND,
    CATCH_UP_SECONDS,
    COLD_SECONDS,
    HEAVY,
    LATE_SECONDS,
    LEARNER_SILENT_SECONDS,
    LIGHT_BYTES,
    QUICK_SECONDS,
    SLOW_SECONDS,
    TARGET_SILENT_SECONDS,
    WHOLE_SHARE,
)
from ranges.placement.known import UNKNOWN, Facts, Known
from ranges.placement.messages import Rules
from ranges.placement.moves import Move
from ranges.placement.neighbours import Neighbours


@dataclass(frozen=True, slots=True)
class NodeView:
    """A node as the policy sees it; `silent` in seconds since its last report, `short` why it takes no writes.

    `linked`: there is a link to it, which a process that ends takes along.
    """

    node: int
    host: str
    state: str
    silent: float
    short: str = ""
    linked: bool = True


class Picture:
    """Every range's cell.

    1. Each known group is in exactly one cell: the goal of the order that is under way for it, else the truth.
    2. `large` are the groups that hold more than the rules want, and that a key may divide, `busy` those that are asked
       for more; none that an order holds, nor group 0. A large one is not busy.
    3. A pair of neighbours waits to merge exactly while both are small, and so together.
    """

    def __init__(self, rules: Rules) -> None:
        self.rules = rules
        self.nodes: dict[int, NodeView] = {}
        self.now = 0.0
        self.cold_seconds = COLD_SECONDS
        self._index = Cells()
        self._known: dict[int, Known] = {}
        self.neighbours = Neighbours(self._known)
        self.large: SortedSet[int] = SortedSet()
        self.busy: dict[int, None] = {}  # in the order in which they came to be free: each has its turn
        self.goals: dict[int, Cell] = {}
        self.under_way: dict[int, int] = {}  # the groups that are being changed, and their weights
        self.moves: dict[int, Move] = {}  # what is being done to them, for people
        self.quarantined: dict[int, set[int]] = {}  # the nodes on which a member of each group is damaged
        self.inconsistent: set[int] = set()  # the groups whose replicas differ without a majority
        self._shared = Shared[Any]()  # places, cells and facts
        self._whole: dict[int, int] = {}  # the groups that no key divides, and their sizes when that was found
        self._quick: dict[int, float] = {}  # nodes that took a replica at once, and when
        self._late: dict[int, float] = {}  # nodes that took too long for a replica, and when; for later leaderships too

    def __len__(self) -> int:
        return len(self._known)

    @property
    def cells(self) -> Mapping[Cell, set[int]]:
        """The groups of each placement."""
        return self._index.groups

    @property
    def index(self) -> Cells:
        """The placements, by what is asked of them."""
        self._index.settle()
        return self._index

    @property
    def members(self) -> int:
        """How many nodes the cluster has, dead and draining ones too, but none that leaves."""
        return sum(view.state not in ("leaving", "removed") for view in self.nodes.values())

    def facts(self, group: int) -> Facts:
        """What the group's leader last said; zeros if it never did."""
        known = self._known.get(group)
        return UNKNOWN if known is None else known.facts

    def cell(self, group: int) -> Cell | None:
        """How the group is placed in truth, or None if it is not known."""
        known = self._known.get(group)
        if known is None:
            return None
        (voters, learners), leader = known.place, known.facts.leader
        return Cell(voters, learners, leader if leader in voters else 0)

    def sound_cell(self, group: int) -> Cell | None:
        """Like `cell`, but a damaged voter is on the negated node id, so it counts as a voter that is never alive."""
        cell, damaged = self.cell(group), self.quarantined.get(group)
        if cell is None or not damaged:
            return cell
        voters = tuple([-node if node in damaged else node for node in cell.voters])
        return Cell(voters, cell.learners, 0 if cell.leader in damaged else cell.leader)

    def is_small(self, group: int) -> bool:
        """Whether it may merge: it holds little, nobody asks it for anything, and no order holds it."""
        facts = self.facts(group)
        return self._is_free(group) and facts.term > 0 and facts.size < self.merge_bytes() and not facts.load

    def alone_since(self, group: int, facts: Facts, now: float) -> float:
        """Since when nothing has happened to the range, whose leader now says this, as this leadership knows.

        Something has if the range is new here, is asked for anything, was written to, or has another span.
        """
        known = self._known.get(group)
        if known is None or not known.facts.term or facts.load:
            return now
        before = known.facts
        return known.since if (facts.span, facts.size) == (before.span, before.size) else now

    def weight(self, group: int) -> int:
        """How much room a change of the group takes; one whose size is not known counts as heavy."""
        facts = self.facts(group)
        return 1 if facts.term and facts.size <= LIGHT_BYTES else HEAVY

    def is_slow(self, node: int) -> bool:
        """Whether the node took too long for a replica lately, as with a slow disk: better none is sent there."""
        return self.now - self._late.get(node, float("-inf")) < SLOW_SECONDS

    def patience(self, group: int, nodes: Sequence[int]) -> float:
        """For how many seconds new members of a small range are waited for: not for long while others may do better.

        Who is known to be slow was chosen for want of others. So where all nodes are slow, each is given up only once.
        """
        cell = self.cell(group) or Cell(())
        others = self.nodes.keys() - {*cell.voters, *nodes}
        tried = [view for view in map(self.nodes.__getitem__, others) if view.state == "up" and not view.short]
        better = any(view.silent < TARGET_SILENT_SECONDS and not self.is_slow(view.node) for view in tried)
        return LATE_SECONDS if better and not any(map(self.is_slow, nodes)) else CATCH_UP_SECONDS

    def may_learn(self, group: int, nodes: Sequence[int], seconds: float, patience: float = CATCH_UP_SECONDS) -> bool:
        """Whether new members are still worth waiting for, after so many seconds: longer for a large range, unless one
        of them has no room for it.

        If not, they are slow, but for those that took another replica at once lately: with these the range is slow, or
        who sends it, and would be so with any other node.
        """
        views = [self.nodes[node] for node in nodes if node in self.nodes]
        if len(views) < len(nodes) or any(view.silent > LEARNER_SILENT_SECONDS for view in views):
            return False
        if not self.quarantined.get(group, set()).isdisjoint(nodes):
            return False
        size = 0 if any(view.short for view in views) else self.facts(group).size
        blamed = [node for node in nodes if self.now - self._quick.get(node, float("-inf")) > BLAMELESS_SECONDS]
        if seconds < (patience if blamed else CATCH_UP_SECONDS) + size / CATCH_UP_BYTES_PER_SECOND:
            return True
        self._late.update(dict.fromkeys(blamed, self.now))
        return False

    def learned(self, nodes: Sequence[int], seconds: float) -> None:
        """New members on these nodes have caught up, after so many seconds."""
        if seconds < QUICK_SECONDS:
            self._quick.update(dict.fromkeys(nodes, self.now))

    def cold(self) -> Iterator[int]:
        """The right sides of small neighbours that have both been left alone for long, the longest first."""
        return self.neighbours.alone_since(self.now - self.cold_seconds)

    # -- what is true ----------------------------------------------------------------------------------------------

    def see(self, nodes: dict[int, NodeView], now: float) -> None:
        """The nodes are like this now."""
        self.nodes = nodes
        self.now = now
        self._index.see_hosts({node: view.host for node, view in nodes.items() if view.host})

    def place(self, group: int, voters: Sequence[int], learners: Sequence[int] = ()) -> None:
        """The group's members are on these nodes."""
        place = self._shared.same((tuple(sorted(voters)), tuple(sorted(learners))))
        known = self._known.get(group)
        if known is None:
            self._known[group] = Known(group, place)
        else:
            known.place = place
        self._refresh(group)

    def adjoin(self, group: int, left: int) -> None:
        """The group's left neighbour is this one now; 0 if it has none."""
        self.neighbours.adjoin(group, left)
        self._pair(group)

    def forget(self, group: int) -> None:
        """The group is no more."""
        known = self._known.get(group)
        if known is None:
            return
        self.adjoin(group, 0)
        if known.right:
            self.adjoin(known.right, 0)
        self._put(group, known, None)
        del self._known[group]
        self._whole.pop(group, None)
        self.large.discard(group)
        self.busy.pop(group, None)

    def report(self, group: int, facts: Facts, since: float = 0.0) -> None:
        """The group's leader says so, one of an older term is not believed any more; alone since then."""
        known = self._known[group]
        if facts.term >= known.facts.term:
            known.facts, known.since = self._shared.same(facts), since
            size = self._whole.get(group, facts.size)
            if abs(facts.size - size) > min(size, self.rules.split_bytes) * WHOLE_SHARE:
                del self._whole[group]
            self._refresh(group)

    def follow_rules(self, rules: Rules) -> None:
        """The rules are others now."""
        self.rules = rules
        for group in self._known:
            self._refresh(group)

    def forget_leader_memory(self) -> None:
        """Leadership of group 0 is over: reports and orders were this leader's own."""
        for told in (self._whole, self.goals, self.large, self.busy, self.under_way, self.moves):
            told.clear()
        self.neighbours.stop_waiting()
        for group, known in self._known.items():
            known.facts, known.since = UNKNOWN, 0.0
            self._put(group, known, self.cell(group))

    def as_if(self, nodes: dict[int, NodeView]) -> "Picture":
        """Another picture: the nodes are these, and each order under way has been carried out.

        It knows no neighbours: nothing is to be split or merged in it.
        """
        made = Picture(self.rules)
        made._index = self._index.copy()
        made._known.update({group: known.alone() for group, known in self._known.items()})
        for group in self.goals.keys() & self._known.keys():
            known, goal = made._known[group], self.goals[group]
            known.facts = known.facts._replace(leader=goal.leader)
            made.place(group, goal.voters, goal.learners)
        made.see(nodes, self.now)
        made.quarantined = self.quarantined
        return made

    # -- what is under way -----------------------------------------------------------------------------------------

    def begin(self, group: int, goal: Cell | None, move: Move | None = None) -> None:
        """An order is under way: count the group as if it were done, and let nobody else touch it."""
        assert group not in self.goals, f"two orders for group {group} at once (traps 15)"
        self.goals[group] = goal or self.cell(group) or Cell(())
        self.under_way[group] = self.weight(group)
        if move is not None:
            self.moves[group] = move
        self._refresh(group)

    def rest(self, group: int, done: bool) -> None:
        """The order has ended; the group is left alone until `release`, so that reports of it have come."""
        assert group in self.goals, f"no order is under way for group {group}"
        del self.under_way[group]
        self.moves.pop(group, None)
        if not done:
            self.goals[group] = self.cell(group) or Cell(())
            self._refresh(group)

    def release(self, group: int) -> None:
        """The truth counts again, and other orders may come."""
        self.goals.pop(group, None)
        self._refresh(group)

    def halve(self, group: int) -> None:
        """The group's range was split, which the catalog knows: about half of what was said of it counts, at once."""
        known = self._known.get(group)
        if known is not None:
            known.facts = known.facts._replace(size=known.facts.size // 2, load=known.facts.load // 2)
        self.release(group)

    def leave_whole(self, group: int) -> None:
        """No key divides the group's range: it does not count as large until its size is clearly another one."""
        self._whole[group] = self.facts(group).size

    def check(self) -> None:
        """Assert the invariants."""
        seen: dict[int, Cell] = {}
        for cell, members in self.cells.items():
            for group in members:
                assert group not in seen, "a group is in one cell"
                seen[group] = cell
        for group in self._known:
            assert seen.pop(group) == self.goals.get(group, self.cell(group)), "a group is where it counts"
        assert not seen, "only known groups are in cells"
        self._index.check()
        self.neighbours.check()

    def merge_bytes(self) -> int:
        """Neighbours merge that hold less together: never so much that they would soon be split again."""
        rules = self.rules
        return min(rules.merge_bytes, rules.split_bytes // 2) if rules.split_bytes else rules.merge_bytes

    def _refresh(self, group: int) -> None:
        known = self._known.get(group)
        if known is None:
            return
        self._put(group, known, self.goals.get(group) or self.cell(group))
        facts, rules = known.facts, self.rules
        free = self._is_free(group)
        large = free and 0 < rules.split_bytes < facts.size and group not in self._whole
        busy = free and not large and 0 < rules.split_load < facts.load
        if large:
            self.large.add(group)
        else:
            self.large.discard(group)
        if busy:
            self.busy.setdefault(group)
        else:
            self.busy.pop(group, None)
        self._pair(group)
        if known.right:
            self._pair(known.right)

    def _is_free(self, group: int) -> bool:
        """Whether an order may begin: the group is known, none holds it, and it is not group 0."""
        return group in self._known and group not in self.goals and group != CONTROL_GROUP

    def _put(self, group: int, known: Known, cell: Cell | None) -> None:
        before = known.cell
        if before == cell:
            return
        if before is not None:
            self._index.discard(group, before)
        known.cell = cell = self._shared.same(cell)
        if cell is not None:
            self._index.add(group, cell)

    def _pair(self, right: int) -> None:
        """Whether this group and its left neighbour wait to merge, and since when."""
        left = self.neighbours.left(right)
        since = inf
        if self.is_small(left) and self.is_small(right):
            one, other = self._known[left], self._known[right]
            if one.facts.size + other.facts.size < self.merge_bytes():
                since = max(one.since, other.since)
        self.neighbours.wait(right, since)
