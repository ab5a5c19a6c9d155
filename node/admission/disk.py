"""Admission control for commands while disks are nearly full.

A follower cannot decline log entries, so the leader decides for the whole group. Each node that is low on space sends
its budget to its peers, and the leader checks every command against the budget of every live voter:

- New data needs a quorum with space above the reserve (node/storage/disk/space.py). Deletes may use most of the
  reserve. Commands that resolve transactions or collect garbage are never refused, because readers and the recovery of
  space need them.
- All three kinds are paced. LMDB copies every page that a commit touches and reuses the old copy two commits later, so
  even a delete can need as much space as the rows that it removes. Small commits keep that need within the reserve.

A leader does not wait for a follower that is full or was down. Such a follower takes its entries in portions.

A command takes part by setting `row_count`. It sets `only_deletes` or `allowed_when_disk_full` to be of the second or
third kind. While all disks have ample space and no database exceeds its size limit, `DiskAdmission.active` is False and
commands bypass this module.
"""

from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import Final, NamedTuple, cast

from argosy.node.base.codec import Dispatchable
from argosy.node.base.config import DISK_SPACE_POLL_SECONDS
from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.protocol.disk_messages import DiskFull, DiskReport
from argosy.node.protocol.messages import Busy, Done
from argosy.node.protocol.requests import CommandRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import Configuration, Entry
from argosy.node.raft.quorum import has_quorum
from argosy.node.replica.context import PeerConnections, StoreContext
from argosy.node.replica.replica import Replica
from argosy.node.storage.disk.space import PAGE_BYTES, DiskSpaceMonitor, disk_monitor_of, snapshot_room

AMPLE_BYTES: Final = 512 << 20  # More than a node can write between two measurements.
LOW_SPACE_CHECK_SECONDS: Final = 0.1  # The interval of measurements and reports while space is not ample.
PACED_CHECK_SECONDS: Final = 0.01  # The same interval while commands are being paced.
QUEUE_SECONDS: Final = 0.3  # The longest wait in the queue. It must end before the client retries the request.
QUEUE_REQUESTS_MAX: Final = 256
SCARCE_BYTES: Final = 128 << 20  # With less headroom for deletes, rows are committed without delay.
REPORT_VALID_SECONDS: Final = 3.0
IDLE_IN_FLIGHT_BYTES: Final = 256 << 10  # With no more than this in flight, any command that fits at all is admitted.
INDIVISIBLE_ROWS: Final = 64
ROW_OVERHEAD_BYTES: Final = 64
WRITE_AMPLIFICATION: Final = 3  # A command is stored in the log, and then in pages that may be half empty.


class DiskDecision(IntEnum):
    """The result of checking a command against one node's budget. A larger value takes precedence."""

    ADMIT = 0
    WAIT = 1
    SPLIT = 2
    FULL = 3


class DiskDemand(NamedTuple):
    """The disk space that a command needs."""

    rows: int
    size: int  # The bytes that it adds permanently.
    peak: int  # The bytes that it may need until its commit is done.
    only_deletes: bool
    essential: bool


def estimate_demand(request: Request) -> DiskDemand | None:
    """Return the demand of a command, or None if the command is not subject to admission control."""
    message = request.message
    if not isinstance(message, CommandRequest):
        return None
    rows = message.row_count
    if rows is None:
        return None
    size = len(request.body) + rows * ROW_OVERHEAD_BYTES
    peak = WRITE_AMPLIFICATION * len(request.body) + rows * PAGE_BYTES
    return DiskDemand(rows, size, peak, message.only_deletes, message.allowed_when_disk_full)


def check_budget(budget: DiskReport, demand: DiskDemand) -> DiskDecision:
    """Check a command against one node's budget."""
    adds_data = not (demand.only_deletes or demand.essential)
    if (adds_data and budget.reason) or (demand.only_deletes and not demand.essential and budget.delete_headroom <= 0):
        return DiskDecision.FULL
    if demand.rows > INDIVISIBLE_ROWS and demand.peak > budget.delete_headroom // 3:
        return DiskDecision.SPLIT
    if not demand.essential and demand.size > budget.delete_headroom // 2:
        return DiskDecision.FULL
    # New data in flight must also fit if fragmentation makes every reusable page useless to it.
    window = min(budget.write_headroom, budget.free) // 2 if adds_data else budget.delete_headroom // 4
    if budget.stalled or budget.in_flight <= IDLE_IN_FLIGHT_BYTES or budget.in_flight + demand.peak <= window:
        return DiskDecision.ADMIT  # Waiting for a stalled node would never end.
    return DiskDecision.WAIT


class DispatchQueues(NamedTuple):
    """The requests that have passed disk admission and have not reached their replica."""

    batched: dict[int, list[Request]]  # Commands that wait to share a log entry, by group.
    awaiting_timestamp: list[tuple[Replica, Request]]
    dispatch: Callable[[Request], None]  # Dispatches a request from the beginning, which includes disk admission.


class DiskAdmission:
    """The disk budgets of a node and of its peers.

    Each admitted command is added to `in_flight` of the budgets that it affects, until a new measurement or report
    replaces them. `_charged_groups` holds the groups that may have admitted commands which are not applied yet.
    """

    def __init__(
        self, store: StoreContext, queues: DispatchQueues, peers: PeerConnections, support: SupportTable
    ) -> None:
        self._store = store
        self._dispatch = queues
        self._peers = peers
        self._support = support
        self._monitors: Sequence[DiskSpaceMonitor] = ()
        # The budgets of the nodes that are low on space, possibly including this one.
        self._budgets: dict[int, DiskReport] = {}
        self._snapshot_room: dict[int, int] = {}
        self._updated_at: dict[int, float] = {}  # The time at which each budget was measured or received.
        self._charged_groups: set[int] = set()
        self._queue: list[Request] = []  # Commands that wait for a commit or for a fresh budget.
        self._busy_until = 0.0
        self._size_check: Callable[[Dispatchable], str] | None = None
        self.active = False

    def set_size_check(self, check: Callable[[Dispatchable], str] | None) -> None:
        """Refuse the commands for which `check` returns a reason, whatever room the disks have."""
        self._size_check = check
        self.active = bool(self._budgets or check)

    def run(self, monitors: Sequence[DiskSpaceMonitor]) -> Coro[None]:
        """Measure the disks, maintain their ballast, and report to the peers, for as long as the node runs."""
        store, was_low_space = self._store, False
        self._monitors = monitors
        while True:
            budget = self._measure()
            if not budget.stalled:
                largest_file = max([each.high_water for each in monitors])
                for monitor in monitors:
                    monitor.adjust_ballast(largest_file)
            elif (state := disk_monitor_of(store.state)) is not None:
                # The log store keeps its own ballast until it needs it, because reads depend on the log.
                state.release_ballast()
            low_space = _is_low_on_space(budget)
            if low_space or was_low_space or any(each.snapshot_shortage() for each in monitors):
                for node in list(self._peers.connection_by_node):
                    store.start_task(_send_report(node, budget))
            was_low_space = low_space
            for node in [
                node for node, updated_at in self._updated_at.items() if updated_at + REPORT_VALID_SECONDS <= store.now
            ]:
                self._set_budget(node, None)
            pause = LOW_SPACE_CHECK_SECONDS if low_space else DISK_SPACE_POLL_SECONDS
            yield Sleep(PACED_CHECK_SECONDS if store.now < self._busy_until else pause)

    def on_report(self, request: Request) -> Coro[Done]:
        """Serve a `DiskReport`."""
        report = cast(DiskReport, request.message)
        if report.node in self._peers.connection_by_node:
            self._set_budget(report.node, report)
        yield from ()
        return Done()

    def _set_budget(self, node: int, budget: DiskReport | None) -> None:
        """Store or forget a node's report. Ample space limits no write, but can be too little for a large snapshot."""
        if budget is None:
            self._snapshot_room.pop(node, None)
            self._updated_at.pop(node, None)
        else:
            self._snapshot_room[node] = snapshot_room(budget.delete_headroom, budget.in_flight)
            self._updated_at[node] = self._store.now
        if budget is not None and _is_low_on_space(budget):
            self._budgets[node] = budget
        else:
            self._budgets.pop(node, None)
        self.active = bool(self._budgets or self._size_check)
        for monitor in self._monitors:
            monitor.full_nodes = {each.node for each in self._budgets.values() if each.reason}
            monitor.snapshot_room = self._snapshot_room

    def _measure(self) -> DiskReport:
        """Replace this node's budget, and have the applied rows committed if space is tight."""
        store, monitors = self._store, self._monitors
        for monitor in monitors:
            monitor.refresh()
        budget = DiskReport(
            store.identity.node,
            min([each.write_headroom for each in monitors]),
            min([each.delete_headroom for each in monitors]),
            min([each.free for each in monitors]),
            sum([each.uncommitted for each in monitors]) + self._unapplied_bytes(),
            store.replicas.write_stall_reason(),
            any(each.write_error for each in monitors),
        )
        low_space = _is_low_on_space(budget)
        self._set_budget(budget.node, budget if low_space else None)
        needs_commit = budget.delete_headroom < SCARCE_BYTES or budget.in_flight > budget.write_headroom // 4
        if low_space and needs_commit and budget.in_flight > IDLE_IN_FLIGHT_BYTES and not budget.stalled:
            self._busy_until = store.now + LOW_SPACE_CHECK_SECONDS
            for monitor in monitors:
                if monitor.uncommitted:
                    monitor.commit_soon()
        return budget

    def _unapplied_bytes(self) -> int:
        """Return the peak demand of the commands and Appends that were admitted here and are not applied yet."""
        store, total = self._store, 0
        for group_id in list(self._charged_groups):
            requests = list(self._dispatch.batched.get(group_id, ()))
            replica = store.replicas.by_group.get(group_id)
            if replica is not None:
                requests += [request for _, request in replica.pending().unproposed]
                for entry in replica.pending().proposed.values():
                    requests += entry.batch or (entry,)
            appended = 0 if replica is None else _appended_peak(replica)
            if not requests and not appended:
                self._charged_groups.discard(group_id)
            total += appended + sum([demand.peak for demand in map(estimate_demand, requests) if demand is not None])
        return total + sum(
            [
                each.peak
                for _, request in self._dispatch.awaiting_timestamp
                if (each := estimate_demand(request)) is not None
            ]
        )

    def intercept(self, request: Request) -> bool:
        """Refuse or queue a command that does not fit. Returns False if the command may proceed."""
        store = self._store
        replica, demand = store.replicas.by_group.get(request.group_id), estimate_demand(request)
        if replica is None or demand is None or (replica.is_follower and replica.raft.leader):
            return False
        if (
            self._size_check
            and not (demand.essential or replica.is_follower)
            and (reason := self._size_check(request.message))
        ):
            store.reply(request, DiskFull(reason))
            return True
        if not self._budgets:
            return False
        reply = self._decide(replica, demand)
        if replica.is_follower:
            # Full disks can prevent an election, and then no leader is left to tell the client.
            if type(reply) is not DiskFull or reply.splittable:
                return False
        elif reply is None:
            self._charge(replica, demand)
            return False
        # Space may just have been freed, so a final refusal waits for budgets that are newer than the request.
        stale = min([self._updated_at[node] for node in self._budgets]) <= request.arrived_at
        waits = not reply.splittable and stale if isinstance(reply, DiskFull) else True
        if waits and store.now - request.arrived_at < QUEUE_SECONDS and len(self._queue) < QUEUE_REQUESTS_MAX:
            if not self._queue:
                store.start_task(self._retry_queue())
            self._queue.append(request)
        else:
            store.reply(request, reply)
        return True

    def admit_entries(self, group_id: int, entries: tuple[Entry, ...]) -> tuple[Entry, ...] | None:
        """Return the entries of an Append for which a follower has room now, or None. The leader resends the rest.

        A backlog that arrived all at once could take the last free blocks for the log. The log cannot use the free
        pages of the state store, so not even deleting data would then let the node write again.
        """
        own_node = self._store.identity.node
        budget = self._budgets.get(own_node)
        if budget is None or budget.stalled or budget.delete_headroom >= SCARCE_BYTES or not entries:
            return entries
        in_flight, count = budget.in_flight, 0
        for entry in entries:
            peak = WRITE_AMPLIFICATION * len(entry.body)
            if in_flight > IDLE_IN_FLIGHT_BYTES and in_flight + peak > budget.delete_headroom // 4:
                break
            in_flight, count = in_flight + peak, count + 1
        if not count:
            return None
        self._charged_groups.add(group_id)
        self._budgets[own_node] = budget.replace(in_flight=in_flight)
        return entries[:count]

    def _retry_queue(self) -> Coro[None]:
        """Dispatch the queued commands again after a short pause, in their order of arrival."""
        yield Sleep(PACED_CHECK_SECONDS)
        if self._monitors:
            self._measure()
        queue, self._queue = self._queue, []
        for request in queue:
            self._dispatch.dispatch(request)

    def _decide(self, replica: Replica, demand: DiskDemand) -> Busy | DiskFull | None:
        configuration = replica.raft.configuration
        live = {each.node for each in (*configuration.voters, *configuration.outgoing) if self._is_live(each.node)}
        decisions = {node: check_budget(self._budgets[node], demand) for node in sorted(live) if node in self._budgets}
        full = [node for node, decision in decisions.items() if decision == DiskDecision.FULL]
        refusal = self._refuse_for_full_disks(configuration, live, full, demand) if full else None
        if refusal is not None:
            return refusal
        worst = max(
            [decision for decision in decisions.values() if decision != DiskDecision.FULL], default=DiskDecision.ADMIT
        )
        if worst == DiskDecision.ADMIT:
            return None
        node = min([node for node, decision in decisions.items() if decision == worst])
        reason = f"the disk of node {node} is almost full, so writes are committed in small steps"
        return DiskFull(reason, splittable=True) if worst == DiskDecision.SPLIT else Busy(reason)

    def _refuse_for_full_disks(
        self, configuration: Configuration, live: set[int], full: list[int], demand: DiskDemand
    ) -> Busy | DiskFull | None:
        """Return a refusal if the `full` nodes include this one, or leave the `live` voters without a quorum."""
        own_node, writable = self._store.identity.node, live.difference(full)
        reachable = has_quorum(configuration, lambda each: each.node in live)
        if reachable and not has_quorum(configuration, lambda each: each.node in writable):
            return DiskFull(self._describe_full(full, demand))
        if own_node not in full:
            return None
        reason = self._describe_full([own_node], demand)
        # A full node transfers its leaderships.
        return Busy(reason) if self._budgets[own_node].reason else DiskFull(reason)

    def _is_live(self, node: int) -> bool:
        store = self._store
        if node == store.identity.node:
            return True
        if node not in self._peers.connection_by_node:
            return False
        if node in self._budgets and store.now - self._updated_at[node] < DISK_SPACE_POLL_SECONDS:
            return True  # A node that has just started sends reports before it gives support.
        return self._support.is_live(node, store.now)

    def _describe_full(self, nodes: Sequence[int], demand: DiskDemand) -> str:
        """Return the error text for a command that does not fit on these nodes."""
        first = self._budgets[nodes[0]]
        reason = first.reason or (
            f"the disk of node {first.node} is too full for a write of {demand.size:,} bytes; write less at "
            "a time, or free space on that disk"
        )
        if len(nodes) > 1:
            reason += f"; also out of disk space: {', '.join([f'node {node}' for node in nodes[1:]])}"
        if demand.only_deletes:
            reason += "; the reserve for deletes is used up until garbage collection has removed earlier deletes"
        return reason

    def _charge(self, replica: Replica, demand: DiskDemand) -> None:
        self._charged_groups.add(replica.group_id)
        for member in all_members(replica.raft.configuration):
            budget = self._budgets.get(member.node)
            if budget is not None:
                self._budgets[member.node] = budget.replace(in_flight=budget.in_flight + demand.peak)


def _appended_peak(replica: Replica) -> int:
    """Return the peak demand of a follower's unapplied entries, unless they only wait for the leader to commit them.

    That commit may need further entries, which must not wait in turn.
    """
    raft, log = replica.raft, replica.raft.log
    if not replica.is_follower or (log.stable == log.last_index and raft.applied >= raft.commit):
        return 0
    return WRITE_AMPLIFICATION * sum([len(entry.body) for entry in log.slice(raft.applied + 1, log.last_index)])


def _is_low_on_space(budget: DiskReport) -> bool:
    return bool(budget.reason) or budget.write_headroom - budget.in_flight < AMPLE_BYTES


def _send_report(node: int, report: DiskReport) -> Coro[None]:
    yield Send(node, 0, 0, report, DISK_SPACE_POLL_SECONDS)
