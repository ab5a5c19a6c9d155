"""Admission control for commands while disks are nearly full.

A follower cannot decline log entries, so the leader decides for the whole group. Each node that is low on space sends
its budget to its peers, and the leader checks every command against the budget of every live voter:

- New data needs a quorum with space above the reserve (node/space.py). Deletes may use most of the reserve. Commands
  that resolve transactions or collect garbage are never refused, because readers and the recovery of space need them.
- All three kinds are paced. LMDB copies every page that a commit touches and reuses the old copy two commits later, so
  even a delete can need as much space as the rows that it removes. Small commits keep that need within the reserve.

A command takes part by setting `row_count`. It sets `only_deletes` or `ends` to be of the second or third kind.
While all disks have ample space, `DiskAdmission.active` is False and commands bypass this module.
"""

from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple, cast

from node.config import SPACE_LOOK_SECONDS
from node.context import PeerLinks, StoreContext
from node.disk_messages import DiskFull, DiskReport
from node.flow import Flow, Send, Sleep
from node.group import Group
from node.machine import Request
from node.messages import Busy, Done
from node.raft.leases import Support as Table
from node.raft.membership import members
from node.raft.quorum import agreed
from node.requests import CommandRequest
from node.space import PAGE_BYTES, Space, space_of

AMPLE_BYTES: Final = 512 << 20  # More than a node can write between two measurements.
TIGHT_LOOK_SECONDS: Final = 0.1  # between measurements and reports while space is not ample
BUSY_LOOK_SECONDS: Final = 0.01  # the same, while commands are being paced
QUEUE_SECONDS: Final = 0.3  # The longest wait in the queue. It must end before the client sends a second copy.
QUEUE_REQUESTS_MAX: Final = 256
SCARCE_BYTES: Final = 128 << 20  # With less room for deletes, rows are committed without delay.
REPORT_VALID_SECONDS: Final = 3.0
IDLE_BYTES: Final = 256 << 10  # With no more than this in flight, any command that fits at all is admitted.
INDIVISIBLE_ROWS: Final = 64
ROW_OVERHEAD_BYTES: Final = 64
COPIES: Final = 3  # A command is stored in the log, and then in pages that may be half empty.


class Decision(IntEnum):
    """The result of checking a command against one node's budget. A larger value takes precedence."""

    ADMIT = 0
    WAIT = 1
    DIVIDE = 2
    FULL = 3


class Demand(NamedTuple):
    """The disk space that a command needs."""

    rows: int
    size: int  # The bytes that it adds for good.
    peak: int  # The bytes that it may need until its commit is done.
    deletes: bool
    essential: bool


def demand_of(request: Request) -> Demand | None:
    """Return the demand of a command, or None if the command is not subject to admission control."""
    message = request.message
    if not isinstance(message, CommandRequest):
        return None
    rows = message.row_count
    if rows is None:
        return None
    size = len(request.body) + rows * ROW_OVERHEAD_BYTES
    peak = COPIES * len(request.body) + rows * PAGE_BYTES
    return Demand(rows, size, peak, message.only_deletes, message.ends)


def judge(budget: DiskReport, demand: Demand) -> Decision:
    """Check a command against one node's budget."""
    adds = not (demand.deletes or demand.essential)
    if (adds and budget.why) or (demand.deletes and not demand.essential and budget.delete_room <= 0):
        return Decision.FULL
    if demand.rows > INDIVISIBLE_ROWS and demand.peak > budget.delete_room // 3:
        return Decision.DIVIDE
    if not demand.essential and demand.size > budget.delete_room // 2:
        return Decision.FULL
    # New data in flight must also fit if fragmentation makes every reusable page useless to it.
    window = min(budget.write_room, budget.free) // 2 if adds else budget.delete_room // 4
    if budget.stalled or budget.in_flight <= IDLE_BYTES or budget.in_flight + demand.peak <= window:
        return Decision.ADMIT  # Waiting for a stalled node would never end.
    return Decision.WAIT


class DispatchQueues:
    """The requests that have passed disk admission and have not reached their replica. The dispatcher extends it."""

    def __init__(self) -> None:
        self.held: dict[int, list[Request]] = {}  # Commands that wait to share a log entry, by group.
        self.ticking: list[tuple[Group, Request]] = []  # Requests that wait for a timestamp.

    def take(self, request: Request) -> None:
        """Dispatch a request from the beginning, which includes disk admission."""
        raise NotImplementedError


class DiskAdmission:
    """The disk budgets of a node and of its peers.

    Each admitted command is added to `in_flight` of the budgets that it affects, until a new measurement or report
    replaces them. `_charged` holds the groups that may have admitted commands which are not applied yet.
    """

    def __init__(self, host: StoreContext, queues: DispatchQueues, peers: PeerLinks, support: Table) -> None:
        self._host = host
        self._dispatch = queues
        self._peers = peers
        self._support = support
        self._spaces: Sequence[Space] = ()
        self._budgets: dict[int, DiskReport] = {}  # of the nodes that are low on space, possibly including this one
        self._updated: dict[int, float] = {}  # The time at which each budget was measured or received.
        self._charged: set[int] = set()
        self._queue: list[Request] = []  # Commands that wait for a commit or for a fresh budget.
        self._busy_until = 0.0
        self.active = False

    def run(self, spaces: Sequence[Space]) -> Flow[None]:
        """Measure the disks, maintain their ballast, and report to the peers, for as long as the node runs."""
        host, was_tight = self._host, False
        self._spaces = spaces
        while True:
            budget = self._measure()
            if not budget.stalled:
                for space in spaces:
                    space.adjust_ballast()
            elif (state := space_of(host.state)) is not None:
                state.release_ballast()  # The journal keeps its ballast until it needs it: reads depend on it.
            tight = _is_tight(budget)
            if tight or was_tight:
                for node in list(self._peers.link_of):
                    host.start(_send(node, budget))
            was_tight = tight
            for node in [node for node, at in self._updated.items() if at + REPORT_VALID_SECONDS <= host.now]:
                self._set_budget(node, None)
            pause = TIGHT_LOOK_SECONDS if tight else SPACE_LOOK_SECONDS
            yield Sleep(BUSY_LOOK_SECONDS if host.now < self._busy_until else pause)

    def on_report(self, request: Request) -> Flow[Done]:
        """Serve a `DiskReport`."""
        report = cast(DiskReport, request.message)
        if report.node in self._peers.link_of:
            self._set_budget(report.node, report if _is_tight(report) else None)
        yield from ()
        return Done()

    def _set_budget(self, node: int, budget: DiskReport | None) -> None:
        if budget is None:
            self._budgets.pop(node, None)
            self._updated.pop(node, None)
        else:
            self._budgets[node] = budget
            self._updated[node] = self._host.now
        self.active = bool(self._budgets)
        for space in self._spaces:
            space.full_nodes = {each.node for each in self._budgets.values() if each.why}

    def _measure(self) -> DiskReport:
        """Replace this node's budget, and have the applied rows committed if space is tight."""
        host, spaces = self._host, self._spaces
        for space in spaces:
            space.look()
        budget = DiskReport(
            host.identity.node,
            min([each.write_room for each in spaces]),
            min([each.delete_room for each in spaces]),
            min([each.free for each in spaces]),
            sum([each.uncommitted for each in spaces]) + self._unapplied(),
            host.replicas.short(),
            any(each.refused for each in spaces),
        )
        tight = _is_tight(budget)
        self._set_budget(budget.node, budget if tight else None)
        crowded = budget.delete_room < SCARCE_BYTES or budget.in_flight > budget.write_room // 4
        if tight and crowded and budget.in_flight > IDLE_BYTES and not budget.stalled:
            self._busy_until = host.now + TIGHT_LOOK_SECONDS
            for space in spaces:
                if space.uncommitted:
                    space.commit_soon()
        return budget

    def _unapplied(self) -> int:
        """Return the peak demand of the commands that were admitted here and are not applied yet."""
        host, total = self._host, 0
        for number in list(self._charged):
            requests = list(self._dispatch.held.get(number, ()))
            group = host.replicas.groups.get(number)
            if group is not None:
                requests += [request for _, request in group.desk().proposals]
                for entry in group.desk().waiting.values():
                    requests += entry.shares or (entry,)
            if not requests:
                self._charged.discard(number)
            total += sum([demand.peak for demand in map(demand_of, requests) if demand is not None])
        return total + sum(
            [each.peak for _, request in self._dispatch.ticking if (each := demand_of(request)) is not None]
        )

    def intercept(self, request: Request) -> bool:
        """Refuse or queue a command that does not fit. Returns False if the command may proceed."""
        host = self._host
        group, demand = host.replicas.groups.get(request.group), demand_of(request)
        if group is None or demand is None or (group.follows and group.raft.leader):
            return False
        reply = self._decide(group, demand)
        if group.follows:
            # Full disks can prevent an election, and then no leader is left to tell the client.
            if type(reply) is not DiskFull or reply.divisible:
                return False
        elif reply is None:
            self._charge(group, demand)
            return False
        # Space may just have been freed, so a final refusal waits for budgets that are newer than the request.
        stale = min(self._updated.values()) <= request.since
        waits = not reply.divisible and stale if isinstance(reply, DiskFull) else True
        if waits and host.now - request.since < QUEUE_SECONDS and len(self._queue) < QUEUE_REQUESTS_MAX:
            if not self._queue:
                host.start(self._retry_queue())
            self._queue.append(request)
        else:
            host.reply(request, reply)
        return True

    def _retry_queue(self) -> Flow[None]:
        """Dispatch the queued commands again after a short pause, in their order of arrival."""
        yield Sleep(BUSY_LOOK_SECONDS)
        if self._spaces:
            self._measure()
        queue, self._queue = self._queue, []
        for request in queue:
            self._dispatch.take(request)

    def _decide(self, group: Group, demand: Demand) -> Busy | DiskFull | None:
        configuration, own = group.raft.configuration, self._host.identity.node
        live = {each.node for each in (*configuration.voters, *configuration.outgoing) if self._is_live(each.node)}
        decisions = {node: judge(self._budgets[node], demand) for node in sorted(live) if node in self._budgets}
        full = [node for node, decision in decisions.items() if decision == Decision.FULL]
        if full:
            able = live.difference(full)
            reachable = agreed(configuration, lambda each: each.node in live)
            if reachable and not agreed(configuration, lambda each: each.node in able):
                return DiskFull(self._explain(full, demand))
            if own in full:
                why = self._explain([own], demand)
                return Busy(why) if self._budgets[own].why else DiskFull(why)  # A full node transfers its leaderships.
        worst = max([decision for decision in decisions.values() if decision != Decision.FULL], default=Decision.ADMIT)
        if worst == Decision.ADMIT:
            return None
        node = min([node for node, decision in decisions.items() if decision == worst])
        why = f"the disk of node {node} is almost full, so writes are committed in small steps"
        return DiskFull(why, divisible=True) if worst == Decision.DIVIDE else Busy(why)

    def _is_live(self, node: int) -> bool:
        host = self._host
        if node == host.identity.node:
            return True
        if node not in self._peers.link_of:
            return False
        if node in self._budgets and host.now - self._updated[node] < SPACE_LOOK_SECONDS:
            return True  # A node that has just started sends reports before it gives support.
        return not host.settings.leases or self._support.runs(node, host.now)

    def _explain(self, nodes: Sequence[int], demand: Demand) -> str:
        """Return the error text for a command that does not fit on these nodes."""
        first = self._budgets[nodes[0]]
        why = first.why or (
            f"the disk of node {first.node} is too full for a write of {demand.size:,} bytes; write less at a time, or "
            "make room there"
        )
        if len(nodes) > 1:
            why += f"; also out of disk space: {', '.join([f'node {node}' for node in nodes[1:]])}"
        if demand.deletes:
            why += "; the reserve for deletes is used up until garbage collection has removed earlier deletes"
        return why

    def _charge(self, group: Group, demand: Demand) -> None:
        self._charged.add(group.number)
        for member in members(group.raft.configuration):
            budget = self._budgets.get(member.node)
            if budget is not None:
                self._budgets[member.node] = budget.but(in_flight=budget.in_flight + demand.peak)


def _is_tight(budget: DiskReport) -> bool:
    return bool(budget.why) or budget.write_room - budget.in_flight < AMPLE_BYTES


def _send(node: int, report: DiskReport) -> Flow[None]:
    yield Send(node, 0, 0, report, SPACE_LOOK_SECONDS)
