"""The placement driver's knowledge of load. It belongs to one leadership term.

Work is an estimate of CPU cost, in gets per second. It is additive, so it predicts the effect of a move. The busy
fraction is measured, and says whether a node is short of capacity. It does not predict: a node that gets more requests
handles them in larger batches.
"""

from bisect import bisect_left, insort
from collections import Counter, OrderedDict
from collections.abc import Collection, Iterable, Iterator, Sequence
from math import exp, inf
from typing import NamedTuple

from argosy.ranges.base.messages import HotSpot
from argosy.ranges.placement.protocol.config import (
    BUSY_PERCENT,
    HANDICAP_DECAY_SECONDS,
    HANDICAP_GROWTH,
    HANDICAP_MAX,
    HANDICAP_MIN,
    HOT_SPOT_COOLED_FRACTION,
    HOT_SPOT_EXPIRY_SECONDS,
    LOAD_HOLD_SECONDS,
    LOAD_HOLD_SECONDS_MAX,
    LOAD_SETTLE_SECONDS_MAX,
    ORACLE_EXCUSED_FRACTION,
    OVERLOAD_FACTOR,
    OVERLOAD_SECONDS,
    PD_REQUEST_WORK,
    REPORTED_LOAD_MIN,
    RESAMPLE_SECONDS,
    RETURN_SECONDS,
    WORK_AVERAGE_SECONDS,
)
from argosy.ranges.placement.scheduler.placement_index import Placement


class RangeLoad(NamedTuple):
    """A range's work on its leader and on each of its followers, and the placement to which it is attributed."""

    placement: Placement
    work: int
    follower_work: int

    def shares(self) -> dict[int, int]:
        """Return the work of each voter. If the leader is unknown, the voters share its extra work equally."""
        voters, leader = self.placement.voters, self.placement.leader
        if leader not in voters:
            return dict.fromkeys(voters, self.follower_work + (self.work - self.follower_work) // max(1, len(voters)))
        return {node: self.work if node == leader else self.follower_work for node in voters}


class _Hold(NamedTuple):
    """The end of the period in which a range stays in place, and the length of the period after its next move."""

    until: float
    next_seconds: float


class _Verdict(NamedTuple):
    """A sampling that found no split key: its time, the range's work at that time, and the reason if there is one."""

    sampled_at: float
    work: int
    hot_spot: HotSpot | None


def _median_without(values: list[int], excluded: int) -> float:
    """Return the median of at least two sorted values, leaving out one occurrence of `excluded`."""
    gap = bisect_left(values, excluded)
    count = len(values) - 1
    middle = ((count - 1) // 2, count // 2)
    return sum([values[index if index < gap else index + 1] for index in middle]) / 2


class LoadView:
    """The load of all nodes and warm ranges. A range is warm while its leader reports work for it.

    Invariants:

    - `ranges` holds exactly the warm ranges. A node reports at most 100, so no cost depends on the number of ranges.
    - `by_node` and `_range_work` are derived from `ranges`.
    """

    def __init__(self) -> None:
        self.ranges: dict[int, RangeLoad] = {}
        self.by_node: dict[int, set[int]] = {}  # the warm ranges with a voter on each node
        self.busy_percent: dict[int, int] = {}
        self.overloaded: list[int] = []  # the nodes that may be relieved in this round
        self.pd_requests = 0  # queries to the placement driver since the last round
        self._range_work: Counter[int] = Counter()
        self._minor_work: dict[int, int] = {}  # the work of each node's ranges that are not warm
        self._pd_node, self._pd_work = 0, 0.0
        self._handicaps: dict[int, float] = {}
        self._overloaded_since: dict[int, float] = {}
        self._overloaded_at: dict[int, float] = {}  # the last overload of each node
        self._warm_at: dict[int, float] = {}  # the last overload, of any node, during which each range was warm
        self._holds: dict[int, _Hold] = {}
        self._departures: OrderedDict[tuple[int, int], float] = OrderedDict()  # (group, node) -> time, oldest first
        self._verdicts: dict[int, _Verdict] = {}
        self._now = self._settled_at = -inf

    def work(self, node: int) -> int:
        """Return the node's work as a leader, as a follower and as the placement driver."""
        pd_work = int(self._pd_work) if node == self._pd_node else 0
        return self._range_work[node] + self._minor_work.get(node, 0) + pd_work

    def handicap(self, node: int) -> float:
        """Return how many times slower than the others the node has proved to be. It is 1 for most nodes."""
        return self._handicaps.get(node, 1.0)

    def pressure(self, node: int) -> float:
        """Return the node's work, weighted by its handicap. This is the quantity that is balanced."""
        return self.work(node) * self.handicap(node)

    def busy(self, node: int) -> int:
        """Return the percentage of its time that the node last reported as busy."""
        return self.busy_percent.get(node, 0)

    def has_moved(self, group_id: int) -> bool:
        """Return whether the range has been moved by load since it last came to rest."""
        return group_id in self._holds

    def is_held(self, group_id: int) -> bool:
        """Return whether the range was moved by load too recently to move again."""
        hold = self._holds.get(group_id)
        return hold is not None and self._now < hold.until

    def is_return(self, group_id: int, voters: Iterable[int]) -> bool:
        """Return whether one of the nodes has given up its replica of the range too recently to get one.

        The count rules act before an overload has lasted for OVERLOAD_SECONDS, and balancing by load would otherwise
        reverse some of their copies at once. Moves by hand and by `diversify` count as departures too, also with
        `balance_load` off. Repair and `diversify` may use any node.
        """
        return any((group_id, node) in self._departures for node in voters)

    def was_overloaded(self, node: int) -> bool:
        """Return whether the node has been overloaded within RETURN_SECONDS."""
        return self._now - self._overloaded_at.get(node, -inf) < RETURN_SECONDS

    def may_overload_again(self, group_id: int, nodes: Iterable[int]) -> bool:
        """Return whether the range was warm during a recent overload, and one of the nodes has had one.

        The count rules give such a node no part in such a range, because a pause in the load would undo the relief.
        """
        return group_id in self._warm_at and any(map(self.was_overloaded, nodes))

    def may_sample(self, group_id: int) -> bool:
        """Return False for a while after a sampling of the range found no split key."""
        verdict = self._verdicts.get(group_id)
        return verdict is None or self._now - verdict.sampled_at >= RESAMPLE_SECONDS

    def hot_spot(self, group_id: int) -> HotSpot | None:
        """Return the pattern that prevented a split of the range, unless the range has cooled down since."""
        verdict, load = self._verdicts.get(group_id), self.ranges.get(group_id)
        if verdict is None or load is None or load.work < verdict.work * HOT_SPOT_COOLED_FRACTION:
            return None
        return verdict.hot_spot

    def hot_spots(self) -> Iterator[HotSpot]:
        """Yield the current hot spots, ordered by group id."""
        for group_id in sorted(self._verdicts):
            if (hot_spot := self.hot_spot(group_id)) is not None:
                yield hot_spot

    # -- updates -----------------------------------------------------------------------------------------------------

    def set_range(self, group_id: int, load: RangeLoad | None) -> None:
        """Set a range's load, or None if it is not warm or no longer exists."""
        previous = self.ranges.pop(group_id, None)
        if previous is not None:
            for node, share in previous.shares().items():
                self._range_work[node] -= share
                self.by_node[node].discard(group_id)
        if load is not None:
            self.ranges[group_id] = load
            for node, share in load.shares().items():
                self._range_work[node] += share
                self.by_node.setdefault(node, set()).add(group_id)

    def set_node(self, node: int, busy_percent: int, minor_work: int) -> None:
        """Store the figures from a node's heartbeat."""
        self.busy_percent[node], self._minor_work[node] = busy_percent, minor_work

    def record_move(self, group_id: int) -> None:
        """Hold a range that is moved by load. The first move is free, and each further one doubles the period."""
        hold = self._holds.get(group_id)
        seconds = 0.0 if hold is None else hold.next_seconds
        self._holds[group_id] = _Hold(
            self._now + seconds, min(LOAD_HOLD_SECONDS_MAX, max(LOAD_HOLD_SECONDS, 2 * seconds))
        )

    def record_departure(self, group_id: int, node: int) -> None:
        """Record that a replica moves off a node that could have kept it."""
        self._departures[group_id, node] = self._now
        self._departures.move_to_end((group_id, node))

    def record_no_split_key(self, group_id: int, hot_spot: HotSpot | None) -> None:
        """Record that a sampling found no split key, and the pattern that is to blame if there is one."""
        load = self.ranges.get(group_id)
        self._verdicts[group_id] = _Verdict(self._now, 0 if load is None else load.work, hot_spot)

    def record_split(self, group_id: int) -> None:
        """Forget the hot spot of a range whose requests could be divided after all."""
        self._verdicts.pop(group_id, None)

    def observe(self, now: float, nodes: Sequence[int], pd_node: int, reserved: Collection[int]) -> None:
        """Start a scheduling round. `nodes` are those in service, and `reserved` the groups that have an operator.

        While a warm range is changing, the work already counts for its new placement and the busy fractions do not.
        No conclusion is drawn then, unless the changes go on for long.
        """
        elapsed, self._now = now - self._now, now
        if elapsed > 0.0:
            rate = self.pd_requests * PD_REQUEST_WORK / elapsed
            self._pd_work += (rate - self._pd_work) * (1 - exp(-elapsed / WORK_AVERAGE_SECONDS))
        self._pd_node, self.pd_requests = pd_node, 0
        self._expire(elapsed)
        is_settled = self.ranges.keys().isdisjoint(reserved)
        if is_settled:
            self._raise_handicaps(nodes)
        mean = sum([self.pressure(node) for node in nodes]) / max(1, len(nodes))
        self._overloaded_since = {
            node: self._overloaded_since.get(node, now) for node in nodes if self._is_overloaded(node, mean)
        }
        self.overloaded = []
        if is_settled or now - self._settled_at >= LOAD_SETTLE_SECONDS_MAX:
            self._settled_at = now
            self.overloaded = [
                node for node, since in self._overloaded_since.items() if now - since >= OVERLOAD_SECONDS
            ]
        if self.overloaded:
            self._overloaded_at.update(dict.fromkeys(self.overloaded, now))
            self._warm_at.update(dict.fromkeys(self.ranges, now))

    def _is_overloaded(self, node: int, mean: float) -> bool:
        """Return whether a node is busy, and under too much more than the `mean` pressure.

        A part of the oracle's work is excused. Nodes ask a slow oracle in larger batches, so relieving its node of a
        small excess gains nothing, and takes ranges out of their team.
        """
        excused = min(self._pd_work, ORACLE_EXCUSED_FRACTION * mean) if node == self._pd_node else 0.0
        limit = OVERLOAD_FACTOR * mean + excused
        return self.busy(node) >= BUSY_PERCENT and self.pressure(node) > limit and self.work(node) > REPORTED_LOAD_MIN

    def _expire(self, elapsed: float) -> None:
        now, decay = self._now, exp(-elapsed / HANDICAP_DECAY_SECONDS)
        self._handicaps = {node: 1 + (handicap - 1) * decay for node, handicap in self._handicaps.items()}
        self._holds = {group: hold for group, hold in self._holds.items() if now - hold.until < LOAD_HOLD_SECONDS_MAX}
        self._warm_at = {group: at for group, at in self._warm_at.items() if now - at < RETURN_SECONDS}
        while self._departures and now - next(iter(self._departures.values())) >= RETURN_SECONDS:
            self._departures.popitem(last=False)
        self._verdicts = {
            group: verdict
            for group, verdict in self._verdicts.items()
            if now - verdict.sampled_at < HOT_SPOT_EXPIRY_SECONDS
        }

    def _raise_handicaps(self, nodes: Sequence[int]) -> None:
        """Raise the handicap of each busy node that is much busier than the nodes with at least as much work.

        Such a node has a slower machine, or work that is not counted, such as follower reads.
        """
        work = {node: self.work(node) for node in nodes}
        by_work = sorted(nodes, key=work.__getitem__, reverse=True)
        peers: list[int] = []  # The sorted busy percentages of a prefix of `by_work`, which includes `node`.
        for node in by_work:
            busy = self.busy(node)
            if busy < BUSY_PERCENT or not work[node]:
                continue
            while len(peers) < len(by_work) and work[by_work[len(peers)]] >= work[node] * 0.9:
                insort(peers, self.busy(by_work[len(peers)]))
            ratio = min(HANDICAP_MAX, busy / max(1, _median_without(peers, busy))) if len(peers) > 1 else 1.0
            if ratio >= max(HANDICAP_MIN, self.handicap(node)):
                self._handicaps[node] = min(ratio, self.handicap(node) * HANDICAP_GROWTH)
