"""What becomes of each range: a thread that asks group 0 twice a second and takes down what changed.

Owns the chronicle. Does not own how it looks (bench/demo/output.py). Read next: bench/demo/__main__.py.
"""

import threading
import time

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.results.errors import BenchFailed
from argosy.node.base.errors import NodeError
from argosy.ranges.placement.protocol.admin import RangeStatus
from argosy.txn.protocol.errors import Unavailable

POLL_SECONDS = 0.5


class RangeWatcher:
    """`stories` maps a range's group to (seconds since the start, what happened), in order."""

    def __init__(self, cluster: ProcessCluster) -> None:
        self._cluster = cluster
        self._started = time.monotonic()
        self._last_status: dict[int, RangeStatus] = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self.histories: dict[int, list[tuple[float, str]]] = {}

    def start(self) -> None:
        """Begin to watch."""
        self._thread.start()

    def stop(self) -> None:
        """Look once more, and end."""
        self._stop.set()
        self._thread.join()
        self._poll()

    def _run(self) -> None:
        while not self._stop.wait(POLL_SECONDS):
            self._poll()

    def _poll(self) -> None:
        try:
            statuses = self._cluster.ranges()
        except (NodeError, Unavailable, BenchFailed):
            return  # group 0 has no leader just now: what changed meanwhile shows at the next look
        seconds = time.monotonic() - self._started
        for each in statuses:
            group_id = each.descriptor.group_id
            history = self.histories.setdefault(group_id, [])
            history += [(seconds, text) for text in describe_changes(self._last_status.get(group_id), each)]
            self._last_status[group_id] = each


def describe_changes(old: RangeStatus | None, new: RangeStatus) -> list[str]:
    """What has happened to a range between two looks, in words."""
    holders = " ".join(str(each.node) for each in new.descriptor.replicas)
    if old is None:
        return [f"begins on nodes {holders}"]
    events = []
    if (old.descriptor.start, old.descriptor.end) != (new.descriptor.start, new.descriptor.end):
        events.append("splits")
    before = {each.node for each in old.descriptor.replicas if each.is_voter}
    after = {each.node for each in new.descriptor.replicas if each.is_voter}
    gained, left = sorted(after - before), sorted(before - after)
    if gained:
        events.append(f"gains node {', '.join(map(str, gained))}")
    if left:
        events.append(f"leaves node {', '.join(map(str, left))}")
    if new.leader not in (old.leader, 0):
        events.append(f"led from {new.leader}")
    return events
