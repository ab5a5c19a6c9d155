"""The measurements of disk space and delays that a node sends with its heartbeats."""

from argosy.node.liveness.delays import SYNC_WINDOW, DelayMeter
from argosy.node.raftstore.store import Store
from argosy.node.storage.disk.space import UNLIMITED_BYTES, disk_monitor_of
from argosy.ranges.placement.protocol.conditions import NodeVitals
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS, ROUND_TRIPS_MAX


class VitalsMeter:
    """The source of one node's `NodeVitals`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._syncs = DelayMeter(SYNC_WINDOW)
        self._measured_syncs = DelayMeter(SYNC_WINDOW)
        self._next_sample_at = 0.0

    def measure(self) -> NodeVitals:
        """Return the present figures. Heartbeats that follow each other at once share a sample."""
        store = self._store
        if store.now >= self._next_sample_at:
            self._next_sample_at = store.now + NODE_HEARTBEAT_SECONDS / 2
            sync = store.log_batcher.take_sync_time()
            self._syncs.add(sync.unexplained)
            self._measured_syncs.add(sync.measured)
        support = store.liveness.support
        vitals = NodeVitals(
            sync=self._syncs.summary(),
            lag=support.lag.summary(),
            round_trips=support.round_trips(ROUND_TRIPS_MAX),
            measured_sync=self._measured_syncs.summary().recent,
        )
        disk = disk_monitor_of(store.state)
        is_full = bool(store.replicas.write_stall_reason())
        if disk is None or disk.capacity == UNLIMITED_BYTES:
            return vitals
        return vitals.replace(
            capacity=disk.capacity,
            used=disk.used,
            room=min(0, disk.write_headroom) if is_full else disk.write_headroom,
            reusable=disk.high_water - disk.used,
            free=max(0, disk.free - disk.reserve),
            file_system=disk.file_system(),
        )
