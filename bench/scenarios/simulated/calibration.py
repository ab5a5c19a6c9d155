"""Two short runs on three real nodes, which give the simulation its costs."""

import time
from contextlib import ExitStack
from dataclasses import dataclass

from argosy.bench.harness.cluster import ProcessCluster
from argosy.bench.harness.processes import cpu_seconds
from argosy.bench.harness.wire.wire_client import LoadRoute, WireConnection
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios import kv
from argosy.node.base.codec import decode, encode
from argosy.node.base.config import PD_GROUP_ID
from argosy.ranges.placement.protocol.messages import GetTimestamps, TimestampsResponse

NODES = 3
TIMESTAMP_CONNECTIONS = 64  # Each stands for a node, and has one request in flight.
TIMESTAMP_REQUEST = encode(GetTimestamps(1))


@dataclass(frozen=True, slots=True)
class RealCosts:
    """CPU microseconds: of all nodes for a put, and of the placement driver's leader for a timestamp request."""

    put_us: float
    timestamp_us: float


def measure_costs(inflight: int, seconds: float, seed: int, progress: ProgressFn) -> RealCosts:
    """Measure the load that the simulation uses: one range and one client per node."""
    params = kv.KvParams(NODES, NODES, inflight, NODES, "put", seconds, 1, seed)
    progress(f"calibration: starting {NODES} nodes")
    with ProcessCluster() as cluster:
        kv.start_cluster(cluster, params)
        (puts,) = kv.measure_runs(cluster, params, lambda _: progress("calibration: puts"))
        progress("calibration: timestamp requests")
        return RealCosts(puts.cpu_total, _timestamp_cost(cluster, seconds))


def _timestamp_cost(cluster: ProcessCluster, seconds: float) -> float:
    with ExitStack() as stack:

        def connect(address: str) -> WireConnection:
            connection = WireConnection(LoadRoute(address, PD_GROUP_ID, 0, 0, 0))
            stack.callback(connection.socket.close)
            return connection

        for address, process in zip(cluster.addresses, cluster.processes, strict=True):
            ((_, reply),) = connect(address).exchange([(0, TIMESTAMP_REQUEST)])
            if type(decode(reply)) is TimestampsResponse:
                connections = [connect(address) for _ in range(TIMESTAMP_CONNECTIONS)]
                before = cpu_seconds(process.pid)
                requests = _request_timestamps(connections, seconds)
                return (cpu_seconds(process.pid) - before) * 1e6 / requests
    raise BenchFailed("no node leads the placement driver; run the benchmark again")


def _request_timestamps(connections: list[WireConnection], seconds: float) -> int:
    """Send rounds of one request per connection for `seconds`, and return the number of requests."""
    end, rounds = time.monotonic() + seconds, 0
    while not rounds or time.monotonic() < end:
        rounds += 1
        for connection in connections:
            connection.send([(rounds, PD_GROUP_ID, 0, TIMESTAMP_REQUEST)])
        for connection in connections:
            while not (replies := connection.read_replies()):
                pass
            if type(reply := decode(replies[0][1])) is not TimestampsResponse:
                raise BenchFailed(f"a timestamp request was answered with {reply}; run the benchmark again")
    return rounds * len(connections)
