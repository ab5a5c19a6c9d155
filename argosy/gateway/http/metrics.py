"""`/metrics`: a node's figures in the text format of Prometheus. docs/reference/monitoring.md#metrics lists them."""

import shutil
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import accumulate
from pathlib import Path
from typing import Final, Literal, NamedTuple

import trio
from prometheus_client import CollectorRegistry, Metric, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.utils import floatToGoString

from argosy.gateway.base.asgi import Request, Response
from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.node.base.errors import NodeError
from argosy.node.base.pinned_path import DataPath, PinnedPath
from argosy.node.protocol.messages import Refused
from argosy.node.storage.disk.data_dir import store_directories, stored_identity
from argosy.node.transport.certificates import read_certificates
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, NodeStatus
from argosy.runtime.monitoring.activity import PROTOCOLS
from argosy.runtime.monitoring.messages import BUCKET_SECONDS, Buckets, GetNodeMetrics, NodeMetricsResponse
from argosy.txn.activity.messages import GatewayMetrics, GatewayName, GetGatewayMetrics

ALERT_RULES: Final = Path(__file__).with_name("alerts.yml")
DASHBOARD: Final = Path(__file__).with_name("grafana.json")
CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
SCRAPE_TIMEOUT_SECONDS: Final = 3.0
MACHINE_TIMEOUT_SECONDS: Final = 1.0
FRESH_SECONDS: Final = 0.05
_BOUNDS: Final = [*map(floatToGoString, BUCKET_SECONDS), "+Inf"]

# The help texts of `NodeMetricsResponse.values`.
COUNTERS: Final = {
    "elections": "Raft elections that this node has won, including leadership transfers.",
    "snapshots_restored": "Copies of ranges that this node has received.",
    "busy_seconds": "Time in which the node's event loop was not waiting for work.",
    "placement_requests": "Requests for the placement driver that this node has answered.",
    "overload_rejections": "Frames of requests that admission control has rejected, in whole or in part.",
    "internal_errors": "Bugs that this node and its gateways have met and survived.",
    "gc_passes": "Garbage collection passes that this node has completed.",
    "gc_failed_passes": "Garbage collection passes that this node could not complete.",
    "gc_removed_rows": "Rows that this node's garbage collection has removed.",
    "gc_refused_deletions": "Removals of dropped SQL data that this node has refused, because it may be in use.",
    "gc_surveys": "Scans of a range for garbage that this node has begun.",
    "watch_changes": "Changes that this node has sent to watches.",
    "watch_rejections": "Requests of watches that this node has refused at a limit.",
    "leases_granted": "TTL leases that this node has granted.",
    "leases_renewed": "Keep-alives of TTL leases that this node has accepted.",
    "leases_expired": "TTL leases that have expired on this node.",
    "leases_revoked": "TTL leases that were revoked on this node.",
    "gateway_restarts": "Gateway processes of this node that have exited or were killed.",
    "gateway_hangs": "Gateway processes that this node has killed because they were hung.",
    "backup_failures": "Attempts of this node to check or take a scheduled backup that have failed.",
}
GAUGES: Final = {
    "replicas": "Replicas on this node, including that of the placement driver.",
    "leaders": "Raft groups that this node leads.",
    "replicas_without_quorum": "Replicas on this node that cannot reach a majority of their group.",
    "apply_lag_entries": "Committed log entries that this node's replicas have not applied yet.",
    "memtable_load_ratio": "Applied data that is not durable in the state store yet, as a share of its limit.",
    "writes_stalled": "Whether the node rejects writes because its disk is full or does not respond.",
    "disk_headroom_bytes": "Data that the node can still take before it rejects writes, including reusable space.",
    "gc_lag_seconds": "The longest time for which a range that this node leads has been due for garbage collection.",
    "gc_safe_point": "The timestamp up to which this node may collect garbage.",
    "live_bytes": "Current values in the ranges that this node leads.",
    "dead_bytes": "Old versions, tombstones and transaction records in the ranges that this node leads.",
    "oldest_garbage": "The lowest safe point that frees a row in the ranges that this node leads, or 0.",
    "oldest_intent": "The start timestamp of the oldest intent in the ranges that this node leads, or 0.",
    "newest_write": "The highest commit timestamp in the ranges that this node leads, or 0.",
    "watches": "Watches that this node serves, counted per range.",
    "watch_buffer_bytes": "Recent versions that this node keeps in memory for watches.",
    "leases": "TTL leases in the ranges that this node leads.",
    "gateways_failing": "Gateways of this node that do not respond, are being restarted, or keep stopping.",
    "backup_timestamp_seconds": "Unix time of the newest complete backup that this node has seen at --backup-to, or 0.",
    "backup_interval_seconds": "The time between scheduled backups.",
}


class MetricDefinition(NamedTuple):
    """A metric's type, its help text, and the names of its labels."""

    kind: Literal["counter", "gauge", "histogram"]
    text: str
    labels: tuple[str, ...] = ()


# The metrics that the gateways for SQL and etcd report.
GATEWAY_METRICS: Final = {
    "sql_connections": MetricDefinition(
        "gauge", "PostgreSQL sessions, by their state in pg_stat_activity.", ("state",)
    ),
    "sql_logins": MetricDefinition("counter", "PostgreSQL sessions that have begun."),
    "sql_statement_duration_seconds": MetricDefinition(
        "histogram", "Time of the statements that have succeeded.", ("kind",)
    ),
    "sql_errors": MetricDefinition(
        "counter", "Errors sent to PostgreSQL clients, by the class of their SQLSTATE.", ("class",)
    ),
    "sql_rows": MetricDefinition("counter", "Rows that statements have returned or changed."),
    "sql_range_requests": MetricDefinition("counter", "Requests that statements have sent to the nodes."),
    "sql_retries": MetricDefinition("counter", "Attempts that the gateway has repeated after a conflict."),
    "sql_lock_wait_seconds": MetricDefinition("histogram", "Time of the waits for row, table and advisory locks."),
    "sql_blocked_sessions": MetricDefinition("gauge", "Sessions that are in a long wait for a lock."),
    "sql_oldest_transaction_seconds": MetricDefinition(
        "gauge", "Age of the oldest open transaction or running statement."
    ),
    "sql_memory_bytes": MetricDefinition("gauge", "Memory that statements and transactions have reserved."),
    "sql_memory_limit_bytes": MetricDefinition("gauge", "Memory that statements and transactions may reserve."),
    "etcd_connections": MetricDefinition("gauge", "Open connections of etcd clients."),
    "etcd_open_calls": MetricDefinition("gauge", "Calls and streams of etcd clients that have not ended."),
    "etcd_watches": MetricDefinition("gauge", "Watches of etcd clients."),
    "etcd_requests": MetricDefinition(
        "counter", "Calls of etcd clients that have ended, by status.", ("method", "code")
    ),
    "etcd_request_duration_seconds": MetricDefinition("histogram", "Time of the calls with one response.", ("method",)),
    "etcd_memory_bytes": MetricDefinition("gauge", "Large requests and responses that the gateway holds."),
}


@dataclass(slots=True, eq=False)
class _Families:
    """A collector of finished metric families."""

    families: list[Metric]

    def collect(self) -> Iterable[Metric]:
        return self.families


class _StoreInfo(NamedTuple):
    node: int
    pid: int
    address: str = ""


class MetricsPage:
    """The handler of `/metrics`. If the node does not answer, the page still has `argosy_node_up` and the machine."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._page = SharedQuery(self._scrape, FRESH_SECONDS)
        self._stores = {gateway.config.store: _StoreInfo(gateway.config.node, gateway.config.node_pid)}
        self._disk_thread = trio.CapacityLimiter(1)

    async def __call__(self, _: Request) -> Response:
        """Return the page."""
        return Response(await self._page.get(), CONTENT_TYPE)

    async def _scrape(self) -> bytes:
        config, by_store = self._gateway.config, dict[int, list[Metric]]()
        with trio.move_on_after(MACHINE_TIMEOUT_SECONDS):  # A stalled disk must not hold up the health checks.
            stores, by_store = await trio.to_thread.run_sync(
                _read_machine, config, abandon_on_cancel=True, limiter=self._disk_thread
            )
            self._stores |= stores
            addresses = [(store.node, store.address) for store in stores.values()]
            self._gateway.database.router.range_cache.update_addresses(addresses)
        async with trio.open_nursery() as nursery:
            for number, store in self._stores.items():
                families = by_store.setdefault(number, [])
                nursery.start_soon(self._scrape_store, store, families)
                for protocol in PROTOCOLS:
                    nursery.start_soon(self._scrape_gateway, store.node, protocol, families)
        registry = CollectorRegistry()
        registry.register(_Families(_merged(by_store)))
        return generate_latest(registry)

    async def _scrape_store(self, store: _StoreInfo, families: list[Metric]) -> None:
        reply = await self._gateway.ask_node(store.node, GetNodeMetrics(True), SCRAPE_TIMEOUT_SECONDS)
        is_up = isinstance(reply, NodeMetricsResponse)
        families.append(_gauge("node_up", "Whether the node has answered this scrape.", is_up))
        families.append(_gauge("node_id", "The id of the node.", store.node))
        families += ProcessCollector(pid=lambda: store.pid, registry=CollectorRegistry()).collect()
        if is_up:
            families += node_families(reply)

    async def _scrape_gateway(self, node: int, protocol: GatewayName, families: list[Metric]) -> None:
        reply = await self._gateway.ask_node(node, GetGatewayMetrics(protocol), SCRAPE_TIMEOUT_SECONDS)
        if isinstance(reply, (GatewayMetrics, Refused)):
            text = "Whether the gateway for a protocol has answered this scrape."
            up = GaugeMetricFamily("argosy_gateway_up", text, labels=["protocol"])
            up.add_metric([protocol], isinstance(reply, GatewayMetrics))
            families.append(up)
        if isinstance(reply, GatewayMetrics):
            families += (*_gateway_families(reply), *_process_families(protocol, reply.os_pid))


def _gateway_families(reply: GatewayMetrics) -> Iterator[Metric]:
    """Yield a family for each sample in a gateway's reply. `_merged` joins those of one name."""
    for name, values, value in reply.samples:
        kind, text, labels = GATEWAY_METRICS[name]
        family = (CounterMetricFamily if kind == "counter" else GaugeMetricFamily)(
            f"argosy_{name}", text, labels=labels
        )
        family.add_metric(values, value)
        yield family
    for name, values, buckets in reply.histograms:
        histogram = HistogramMetricFamily(
            f"argosy_{name}", GATEWAY_METRICS[name].text, labels=GATEWAY_METRICS[name].labels
        )
        _add_buckets(histogram, list(values), buckets)
        yield histogram


def _process_families(protocol: str, pid: int) -> Iterator[Metric]:
    """Yield the memory and the CPU time of a gateway's process."""
    for family in ProcessCollector("argosy_gateway", lambda: pid, registry=CollectorRegistry()).collect():
        if family.name.endswith(("resident_memory_bytes", "cpu_seconds")):
            family.samples = [each._replace(labels={"protocol": protocol}) for each in family.samples]
            yield family


def _merged(by_store: dict[int, list[Metric]]) -> list[Metric]:
    """Return one family for each name. Its samples get the label `store`, except those of a node without --cores."""
    merged: dict[str, Metric] = {}
    for number, families in by_store.items():
        label = {"store": str(number)} if number else {}
        for family in families:
            samples = [each._replace(labels=each.labels | label) for each in family.samples]
            family.samples = []
            merged.setdefault(family.name, family).samples += samples
    return list(merged.values())


def node_families(reply: NodeMetricsResponse) -> Iterator[Metric]:
    """Yield the metrics in a node's reply."""
    requests = CounterMetricFamily(
        "argosy_requests", "Requests that this node has answered.", labels=["kind", "outcome"]
    )
    for kind, outcome, count in reply.requests:
        requests.add_metric([kind, outcome], count)
    aborts = CounterMetricFamily(
        "argosy_aborts", "Commits that this node has answered with an abort.", labels=["cause"]
    )
    for cause, count in reply.aborts.items():
        aborts.add_metric([cause], count)
    text = "Time from the arrival of a request to its reply. Frequent requests are sampled."
    latencies = HistogramMetricFamily("argosy_request_duration_seconds", text, labels=["kind"])
    for kind, buckets in reply.latencies.items():
        _add_buckets(latencies, [kind], buckets)
    fsyncs = HistogramMetricFamily("argosy_fsync_duration_seconds", "Time to write and sync the write-ahead log.")
    _add_buckets(fsyncs, [], reply.fsyncs)
    yield from (requests, aborts, latencies, fsyncs)
    for name, value in reply.values.items():
        if name in COUNTERS:
            yield CounterMetricFamily(f"argosy_{name}", COUNTERS[name], value)
        else:
            yield _gauge(name, GAUGES[name], value)
    text = "Whether this node leads the placement driver, and so reports the argosy_cluster metrics."
    yield _gauge("placement_driver_leader", text, reply.cluster is not None)
    if reply.cluster is not None:
        yield from (_gauge(f"cluster_{name}", text, value) for name, text, value in _cluster_values(reply.cluster))
        yield from _condition_families([each for each in reply.nodes if each.state != "removed"])
        text = "A range without a live majority, which holds back garbage collection. The value is always 1."
        blocking = GaugeMetricFamily("argosy_cluster_gc_blocking_range", text, labels=["range"])
        for group_id in reply.cluster.unavailable_ranges:
            blocking.add_metric([str(group_id)], 1)
        yield blocking


def _condition_families(nodes: list[NodeStatus]) -> Iterator[Metric]:
    for name, text, values in (
        ("capacity_bytes", "Size of a node's disk, or its --max-disk.", [each.capacity for each in nodes]),
        ("used_bytes", "Space that a node's rows take.", [each.used for each in nodes]),
        ("room_bytes", "Space that a node can still use.", [each.room for each in nodes]),
        ("sync_seconds", "Recent time of a write to a node's log.", [each.sync_seconds for each in nodes]),
    ):
        family = GaugeMetricFamily(f"argosy_cluster_node_{name}", text, labels=["node_id"])
        for each, value in zip(nodes, values, strict=True):
            if value is not None:
                family.add_metric([str(each.node)], value)
        yield family
    text = "The scheduler's judgement of a node. The value is always 1."
    family = GaugeMetricFamily("argosy_cluster_node_condition", text, labels=["node_id", "condition"])
    for each in nodes:
        family.add_metric([str(each.node), each.condition], 1)
    yield family


def _cluster_values(status: ClusterStatusResponse) -> list[tuple[str, str, int]]:
    return [
        ("healthy", "Whether `argosy status` reports a healthy cluster.", status.healthy),
        ("fault_tolerance", "More node failures that leave every range available.", status.fault_tolerance),
        ("nodes", "Nodes in the cluster.", status.nodes),
        ("silent_nodes", "Nodes without a recent heartbeat.", len(status.suspect_nodes)),
        ("sick_nodes", "Nodes whose disk or link is much slower than their peers'.", len(status.sick_nodes)),
        ("room_warnings", "Warnings of `argosy status` about disk space.", len(status.warnings)),
        ("draining_nodes", "Nodes that are drained.", len(status.draining)),
        ("broken_links", "Pairs of running nodes that cannot reach each other.", len(status.broken_links)),
        ("failing_gateways", "Gateways that do not serve, or keep stopping.", len(status.gateway_problems)),
        ("ranges", "Ranges in the cluster.", status.ranges),
        ("unavailable_ranges", "Raft groups without a live majority.", status.unavailable),
        ("under_replicated_ranges", "Raft groups with too few live replicas.", status.under_replicated),
        ("leaderless_ranges", "Ranges without a known leader.", status.leaderless),
        ("changing_ranges", "Raft groups that are being moved, split or merged.", status.active_operators),
        ("inconsistent_ranges", "Raft groups whose replicas differ without a majority.", len(status.inconsistent)),
        ("quarantined_replicas", "Corrupt replicas that await their replacement.", len(status.quarantined)),
        ("hot_spots", "Overloaded ranges that no split can relieve.", len(status.hot_spots)),
    ]


def _read_machine(config: GatewayConfig) -> tuple[dict[int, _StoreInfo], dict[int, list[Metric]]]:
    """Return the stores of --cores, and each store's metrics that need file I/O, which the gateway does for it."""
    root, stores = PinnedPath.from_argument(config.data_dir), dict[int, _StoreInfo]()
    directories = store_directories(root) if config.store else {0: root}
    for number, directory in directories.items():
        with suppress(NodeError, OSError, ValueError):
            if number > 1 and (identity := stored_identity(directory)) and identity.node:
                stores[number] = _StoreInfo(identity.node, int((directory / "lock").read_bytes()), identity.address)
    return stores, {number: list(_machine_families(config, each)) for number, each in directories.items()}


def _machine_families(config: GatewayConfig, directory: DataPath) -> Iterator[Metric]:
    with suppress(OSError):
        usage = shutil.disk_usage(directory)
        yield _gauge("disk_size_bytes", "Size of the file system that holds the data directory.", usage.total)
        yield _gauge("disk_free_bytes", "Free space in the file system that holds the data directory.", usage.free)
    if config.tls_dir is not None:
        text = "Unix time at which a certificate expires. For a file with several, the latest."
        expiry = GaugeMetricFamily("argosy_certificate_expiry_timestamp_seconds", text, labels=["file"])
        for file in ("node.crt", "ca.crt"):
            with suppress(NodeError):
                expiry.add_metric([file], max(each.expires_at for each in read_certificates(config.tls_dir, file)))
        yield expiry


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"argosy_{name}", text, float(value))


def _add_buckets(family: HistogramMetricFamily, labels: list[str], buckets: Buckets) -> None:
    counts, seconds = buckets
    family.add_metric(labels, list(zip(_BOUNDS, accumulate(counts), strict=True)), seconds)
