"""A thread that polls the placement driver twice a second and records the changes to each range."""

import threading
import time
from dataclasses import dataclass, field

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.errors import BenchFailed
from argosy.node.base.errors import NodeError
from argosy.ranges.placement.protocol.admin import RangeStatus
from argosy.txn.protocol.errors import Unavailable

POLL_SECONDS = 0.5


@dataclass(slots=True)
class RangeHistory:
    """The observed states of one range, in order and without consecutive duplicates.

    `first_seen_at` is a `time.monotonic` value. `voters` and `leaders` hold node ids.
    """

    first_seen_at: float
    voters: list[tuple[int, ...]] = field(default_factory=list)
    leaders: list[int] = field(default_factory=list)

    def observe(self, status: RangeStatus) -> None:
        """Record the range's voters and leader if they have changed. An unknown leader is not a change."""
        voters = tuple(sorted(each.node for each in status.descriptor.replicas if each.is_voter))
        if self.voters[-1:] != [voters]:
            self.voters.append(voters)
        if status.leader and self.leaders[-1:] != [status.leader]:
            self.leaders.append(status.leader)


class RangeWatcher:
    """The polling thread. `histories` is keyed by group id, and is safe to read after `stop`."""

    def __init__(self, cluster: ProcessCluster) -> None:
        self._cluster = cluster
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self.histories: dict[int, RangeHistory] = {}

    def start(self) -> None:
        """Start polling."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread and poll one last time."""
        self._stop.set()
        self._thread.join()
        self._poll()

    def _run(self) -> None:
        while not self._stop.wait(POLL_SECONDS):
            self._poll()

    def _poll(self) -> None:
        try:
            statuses = self._cluster.ranges()
        except NodeError, Unavailable, BenchFailed:
            return  # The placement driver has no leader at the moment. The next poll sees the changes.
        for status in statuses:
            self.histories.setdefault(status.descriptor.group_id, RangeHistory(time.monotonic())).observe(status)
