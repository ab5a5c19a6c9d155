"""The commands that wait to share a log record, an entry, an Append and a request for timestamps."""

from itertools import filterfalse
from math import inf
from typing import TYPE_CHECKING

from argosy.node.base.config import INBOX_REQUESTS_MAX, PD_GROUP_ID, REQUEST_TIMEOUT_SECONDS
from argosy.node.protocol.messages import OVERLOADED, Busy
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.lease import is_sole_voter
from argosy.node.replica.proposal_batch import BatchWindow
from argosy.node.waves.pacing import IN_FLIGHT, OFF, Waves
from argosy.node.waves.saturation import SaturationMeter

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store


class CommandBatcher:
    """The batches of one node, by group.

    Commands collect in `batched` while the log store is busy or the group's batch window is open
    (node/replica/proposal_batch.py). A command that arrives while others of its group wait joins them. Batched commands
    have not been evaluated yet, so the wait cannot invalidate a check (rule L4). While the node is saturated, `waves`
    replaces the windows of its ranges.
    """

    def __init__(self, store: "Store") -> None:
        self._store = store
        self.batched: dict[int, list[Request]] = {}
        self._batched_count = 0
        meter = SaturationMeter(store.settings, store.hooks.busy_seconds, store.now)
        self.waves = Waves(store, meter, store.outbox.send_reply)

    @property
    def wake_at(self) -> float:
        """The time at which `release` is due even if no event arrives."""
        if self.waves.state is IN_FLIGHT:
            return self.waves.deadline
        if not self.batched or self._store.log_batcher.is_busy:
            return inf
        if self.waves.state is not OFF:
            return self.waves.deadline
        replicas = self._store.replicas.by_group
        windows = [replicas[group_id].batch_window if group_id in replicas else None for group_id in self.batched]
        return min([self._store.now if each is None else each.deadline for each in windows])

    def intercept(self, request: Request) -> bool:
        """Add a command to its group's batch, or reject it if too many wait. Returns False if it need not wait."""
        log, group_id = self._store.log_batcher, request.group_id
        if not (
            self.waves.state is not OFF or log.is_busy or group_id in self.batched or self._should_wait(group_id, 1)
        ):
            return False
        if self._batched_count < INBOX_REQUESTS_MAX:
            self.batched.setdefault(group_id, []).append(request)
            self._batched_count += 1
            if request.recorder is not None:
                log.time_sync(request.recorder, is_proposed=False)
        else:
            self._store.reply(request, OVERLOADED)
        return True

    def release(self) -> bool:
        """Dispatch the batches that have finished waiting. Returns whether there were any."""
        waves = self.waves
        awaits_wave = waves.state is not OFF and waves.advance(self._batched_count)
        log = self._store.log_batcher
        if log.is_busy and log.last_sync_step != self._store.steps:  # Any sync makes room for one more record.
            return log.stall_seconds > self._store.settings.disk_stall_seconds and self._redirect_batches()
        if waves.state is OFF:
            ready = list(filterfalse(self._should_wait, self.batched))
        elif awaits_wave:
            ready = [PD_GROUP_ID] if PD_GROUP_ID in self.batched else []
        else:
            ready = list(self.batched)
        oldest = self._store.now - REQUEST_TIMEOUT_SECONDS
        dispatcher = self._store.dispatcher
        for group_id in ready:
            for request in self._pop_batch(group_id):
                # On a full disk, the wait for the log store can outlast the request.
                if request.arrived_at >= oldest:
                    dispatcher.dispatch_to_replica(request)
        if waves.state is not OFF and ready and not awaits_wave:
            unstamped = self._store.timestamps.waiting
            waves.start(ready, unstamped[-1][1] if unstamped else None)
        return bool(ready)

    def _redirect_batches(self) -> bool:
        """Leave the commands that wait for a stalled disk to other nodes. Returns whether there were any.

        These commands are in no log yet, so their leaders cannot see the stall. A sole voter keeps its commands.
        """
        store = self._store
        count = self._batched_count
        for group_id in list(self.batched):
            replica = store.replicas.by_group.get(group_id)
            if replica is not None:
                if is_sole_voter(replica.raft):
                    continue
                replica.resign()
            for request in self._pop_batch(group_id):
                store.dispatcher.dispatch_to_replica(request)
        return self._batched_count < count

    def reject_all(self, reason: str) -> None:
        """Answer all batched commands with `Busy`, because the log store cannot write."""
        for group_id in list(self.batched):
            for request in self._pop_batch(group_id):
                self._store.reply(request, Busy(reason))

    def _should_wait(self, group_id: int, incoming: int = 0) -> bool:
        store = self._store
        replica = store.replicas.by_group.get(group_id)
        if replica is None:
            return False
        in_flight = replica.queues is not None and bool(replica.queues.proposed)
        window = replica.batch_window
        if window is None:
            if not in_flight:
                return False
            window = replica.batch_window = BatchWindow(replica.proposed_at)
        batched = len(self.batched.get(group_id, ()))
        return window.should_wait(batched, in_flight, store.now, store.steps, incoming)

    def _pop_batch(self, group_id: int) -> list[Request]:
        batched = self.batched.pop(group_id)
        self._batched_count -= len(batched)
        return batched
