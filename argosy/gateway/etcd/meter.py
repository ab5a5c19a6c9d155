"""The counts and latencies of the calls of one gateway."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from typing import Final

from argosy.gateway.rpc.status import Code
from argosy.node.base.clock import Clock
from argosy.runtime.monitoring.meter import Histogram
from argosy.txn.activity.messages import GatewayMetrics, Sample

UNKNOWN_METHOD: Final = "unknown"
_KEY_METHODS: Final = ("KV/Range", "KV/Put", "KV/DeleteRange", "KV/Txn")


class CallMeter:
    """The finished calls by the path of their method and by status, and the number of open connections."""

    def __init__(self) -> None:
        self.now = Clock().now
        self.connections = 0
        paths = [f"/etcdserverpb.{each}" for each in _KEY_METHODS]
        self._calls: Counter[tuple[str, int]] = Counter({(path, Code.OK): 0 for path in paths})
        self._durations = defaultdict(Histogram, {path: Histogram() for path in paths})

    def count_connections(self, change: int) -> None:
        """Record that connections were opened or closed."""
        self.connections += change

    def record(self, path: str, code: int, started_at: float | None) -> None:
        """Count a call. A stream has no `started_at`, because its duration is its client's choice."""
        self._calls[path, code] += 1
        if started_at is not None:
            self._durations[path].observe(self.now() - started_at)

    def metrics(self, gauges: Mapping[str, float]) -> GatewayMetrics:
        """Return the values for /metrics, together with `gauges`."""
        values = {"etcd_connections": self.connections, **gauges}
        samples: list[Sample] = [(name, (), value) for name, value in values.items()]
        samples += [("etcd_requests", (_label(path), Code(code).name), n) for (path, code), n in self._calls.items()]
        durations = self._durations.items()
        histograms = [("etcd_request_duration_seconds", (_label(path),), each.buckets()) for path, each in durations]
        return GatewayMetrics(tuple(samples), tuple(histograms))


def _label(path: str) -> str:
    """Return the service and the method of a gRPC path, as in KV/Range."""
    return path.rpartition(".")[2]
