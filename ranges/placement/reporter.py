"""The reporter: every node tells group 0's leader that it lives, and what changed.

Owns what has been told and what has not, and acts on the answers: addresses, routes of group 0, replicas to destroy.
Idle ranges cost nothing: only what differs from what was told travels. Does not own the replicas themselves; it
sees them through `Holdings`. Read next: ranges/placement/holdings.py, ranges/placement/memory.py.
"""

from collections.abc import Callable
from math import exp
from typing import Any, NamedTuple

from node.flow import Flow, Sleep
from ranges.descriptor import Descriptor
from ranges.placement.config import (
    LOAD_SECONDS,
    RANGES_PER_REPORT_MAX,
    REASON_CHARACTERS_MAX,
    REPORT_SECONDS,
    REPORT_WAIT_SECONDS,
    TOLD_LOAD_LEAST,
    TOLD_SHARE,
)
from ranges.placement.holdings import Held, Holdings, Stamp
from ranges.placement.leaving import NodeOutlived, NodeRemoved
from ranges.placement.messages import RangeReport, Report, ReportTaken

Control = Callable[[Any, float], Flow[Any]]  # (message, seconds) -> the reply of group 0's leader, or None


class _Told(NamedTuple):
    """What was last said of a group, of its leadership only if `term` is not 0."""

    replica: int
    term: int
    epoch: tuple[int, int]
    size: int
    load: int


class Reporter:
    """One node's reports.

    1. `_told` is what the leader of `_generation` has taken; a leader of another generation is told everything.
    2. `_dirty` are groups of which something is left to tell; `_loads` those that are not idle.
    3. A group that was not stirred costs nothing, and one of which nothing is to be told is not described.
    """

    def __init__(self, holdings: Holdings, control: Control) -> None:
        self._holdings = holdings
        self._control = control
        self._generation = 0
        self._seen = self._number = 0
        self._whole = True
        self._told: dict[int, _Told] = {}
        self._followers: dict[int, _Told] = {}  # what is said of most, by replica id
        self._dirty: set[int] = set()
        self._asked: dict[int, tuple[int, int]] = {}  # requests, and the span version; of who was asked for any
        self._loads: dict[int, float] = {}
        self._looked = 0.0

    def run(self) -> Flow[None]:
        """Report for as long as the node lives."""
        while True:
            yield from self.report()
            yield Sleep(REPORT_SECONDS)

    def report(self) -> Flow[None]:
        """Tell what there is to tell, in as many messages as it takes; stop at the first that is not taken."""
        self._look()
        news = self._news()
        while True:
            batch = dict(list(news.items())[:RANGES_PER_REPORT_MAX])
            reply = yield from self._control(self._message(batch), REPORT_WAIT_SECONDS)
            if type(reply) is NodeRemoved:
                self._holdings.leave()
            if type(reply) is NodeOutlived:
                self._holdings.give_way(reply.address)
            if type(reply) is not ReportTaken:
                return
            if not self._take(reply, batch):
                news = self._news()  # another leader: everything
                continue
            for group in batch:
                del news[group]
            if not news:
                return

    def _look(self) -> None:
        """Once for each report: who may have changed, and how much each was asked for meanwhile."""
        now = self._holdings.now()
        passed, self._looked = now - self._looked, now
        weight = 1 - exp(-passed / LOAD_SECONDS)
        for group in sorted({*self._holdings.changed(), *self._loads}):
            stamp = self._holdings.stamp(group)
            load = self._loads.pop(group, 0.0)
            if stamp is None:
                self._asked.pop(group, None)
            else:
                asked, span = self._asked.get(group, (0, stamp.epoch[0]))
                if stamp.asked:
                    self._asked[group] = stamp.asked, stamp.epoch[0]
                if span < stamp.epoch[0]:
                    load /= 2  # it was split: the other half of what was asked for is not asked for here any more
                if passed > 0:
                    load += ((stamp.asked - asked) / passed - load) * weight
                if load >= 1:
                    self._loads[group] = load
            if self._differs(group, stamp):
                self._dirty.add(group)

    def _news(self) -> dict[int, Held | None]:
        """Groups whose present differs from what was told."""
        news: dict[int, Held | None] = {}
        for group in sorted(self._dirty):
            if self._differs(group, self._holdings.stamp(group)):
                news[group] = self._holdings.held(group)
            else:
                self._dirty.discard(group)
        return news

    def _message(self, batch: dict[int, Held | None]) -> Report:
        who = self._holdings.who()
        leading: list[RangeReport] = []
        holding: list[tuple[int, int]] = []
        beside: list[Descriptor] = []
        for held in batch.values():
            if held is None:
                continue
            holding.append((held.group, held.stamp.replica))
            report = self._range_report(held)
            if report is not None:
                leading.append(report)
                if held.beside is not None:
                    beside.append(held.beside)
        gone = tuple(group for group, held in batch.items() if held is None)
        self._number += 1
        return Report(
            who.node,
            who.life,
            who.address,
            self._generation,
            self._seen,
            self._whole,
            tuple(leading),
            tuple(beside),
            tuple(holding),
            gone,
            self._holdings.short()[:REASON_CHARACTERS_MAX],
            who.labels,
            self._number,
            tuple(self._holdings.quarantined()[:RANGES_PER_REPORT_MAX]),
            tuple(self._holdings.inconsistent()[:RANGES_PER_REPORT_MAX]),
            self._holdings.unreachable()[:RANGES_PER_REPORT_MAX],
        )

    def _take(self, reply: ReportTaken, batch: dict[int, Held | None]) -> bool:
        """Whether the changes were taken: not by a leader of another generation."""
        self._holdings.learn(reply)
        self._seen = reply.seen
        for drop in reply.drops:
            self._holdings.drop(drop.group, drop.replica)
        if reply.generation != self._generation:
            self._generation = reply.generation
            self._whole = True
            self._dirty.update(self._told)
            self._told.clear()
            return False
        self._whole = False
        for group, held in batch.items():
            if held is None:
                self._told.pop(group, None)
            else:
                self._told[group] = self._as_told(held)
            self._dirty.discard(group)
        return True

    def _range_report(self, held: Held) -> RangeReport | None:
        stamp = held.stamp
        if not stamp.term or held.descriptor is None:
            return None
        return RangeReport(held.descriptor, held.next_replica, stamp.term, stamp.size, self._load(held.group))

    def _load(self, group: int) -> int:
        load = int(self._loads.get(group, 0.0))
        return load if load > TOLD_LOAD_LEAST else 0  # so that it is always told when a range becomes idle

    def _as_told(self, held: Held) -> _Told:
        said, replica = self._range_report(held), held.stamp.replica
        if said is None:
            return self._followers.setdefault(replica, _Told(replica, 0, (0, 0), 0, 0))
        return _Told(replica, said.term, said.descriptor.epoch, said.size, said.load)

    def _differs(self, group: int, stamp: Stamp | None) -> bool:
        told = self._told.get(group)
        if stamp is None or told is None:
            return (stamp is None) != (told is None)
        if (stamp.replica, stamp.term) != (told.replica, told.term):
            return True
        if not stamp.term:
            return False
        load = self._load(group)
        moved = _moved(stamp.size, told.size, 0) or _moved(load, told.load, TOLD_LOAD_LEAST)
        return stamp.epoch != told.epoch or moved


def _moved(now: int, before: int, least: int) -> bool:
    """A number is worth telling again when it moved by more than a share of itself."""
    return abs(now - before) > max(least, before * TOLD_SHARE)
