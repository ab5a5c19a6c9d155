"""The last event of `argosy bench events`: the disk of a leader becomes slow, in Argosy and in etcd.

Both get the same puts through etcd's JSON API, on a healthy node of three. strace delays the leader's syncs, because a
preloaded library would not reach a Go program. It also slows down that node's other system calls.
"""

import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection

from argosy.bench.harness.cluster import EtcdGatewayCluster
from argosy.bench.harness.etcd import EtcdCluster
from argosy.bench.harness.runner import Sample
from argosy.bench.results.console import ProgressFn, print_notice
from argosy.bench.results.statistics import ResultRow, percentile
from argosy.ranges.base.keys import ETCD_SPACE

NODES = 3
SYNC_MILLISECONDS = 400
WINDOW_SECONDS = 5.0  # The latencies of this long before the fault are compared with those at its end.
PAUSE_SECONDS = 0.05
REQUEST_SECONDS_MAX = 30.0
PUT_BODY = json.dumps({"key": "a2V5", "value": "dmFsdWU="})


def run(seconds: float, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row for Argosy, and one for etcd if it is installed. Yields nothing if strace cannot be used."""
    if shutil.which("strace") is None:
        print_notice("the slow disk is skipped, because strace is not installed")
        return
    progress("events: slow disk")
    with EtcdGatewayCluster() as cluster:
        cluster.start(NODES)
        leader = cluster.slot_of(cluster.busiest_leader(ETCD_SPACE))
        row = _measure("argosy", cluster.pids[leader], cluster.endpoints[leader - 1], seconds)
    if row is None:
        print_notice("the slow disk is skipped, because strace may not attach to a node; run as root")
        return
    yield row
    if shutil.which("etcd") is not None:
        progress("events: slow disk in etcd")
        with EtcdCluster(NODES) as etcd:
            leader = list(map(_is_etcd_leader, etcd.addresses)).index(True)
            if (row := _measure("etcd", etcd.pids[leader], etcd.addresses[leader - 1], seconds)) is not None:
                yield row


def _is_etcd_leader(address: str) -> bool:
    with closing(HTTPConnection(address, timeout=REQUEST_SECONDS_MAX)) as connection:
        connection.request("POST", "/v3/maintenance/status", "{}")
        status = json.load(connection.getresponse())
    return bool(status["leader"] == status["header"]["member_id"])


def _measure(peer: str, pid: int, address: str, seconds: float) -> ResultRow | None:
    before = _put_for(address, WINDOW_SECONDS)
    with _delayed_syncs(pid) as tracer:
        during = _put_for(address, seconds)
        after = _put_for(address, WINDOW_SECONDS)
        if tracer.poll() is not None:
            return None
    slow_ends = [start + latency for start, latency in during + after if latency >= SYNC_MILLISECONDS / 2000]
    metrics = {
        "seconds": round(max(slow_ends, default=during[0][0]) - during[0][0], 1),
        "p90_before_us": _p90_us(before),
        "p90_after_us": _p90_us(after),
    }
    shape = {"nodes": NODES, "sync_ms": SYNC_MILLISECONDS, "after_seconds": seconds}
    runs = {name: [value] for name, value in metrics.items()}
    return {"peer": peer, "operation": "event-slow-disk", "shape": shape, **metrics, "runs": runs}


def _p90_us(samples: list[Sample]) -> int:
    return round(1e6 * percentile(sorted([latency for _, latency in samples]), 0.9))


def _put_for(address: str, seconds: float) -> list[Sample]:
    """Put a key again and again. A put that fails counts as one that takes REQUEST_SECONDS_MAX."""
    samples: list[Sample] = []
    end = time.monotonic() + seconds
    with closing(HTTPConnection(address, timeout=REQUEST_SECONDS_MAX)) as connection:
        while (start := time.monotonic()) < end or not samples:
            connection.request("POST", "/v3/kv/put", PUT_BODY)
            is_stored = "header" in json.load(connection.getresponse())
            samples.append((start, time.monotonic() - start if is_stored else REQUEST_SECONDS_MAX))
            time.sleep(PAUSE_SECONDS)
    return samples


@contextmanager
def _delayed_syncs(pid: int) -> Iterator["subprocess.Popen[bytes]"]:
    calls = "fsync,fdatasync"
    command = ["strace", "-f", "-p", str(pid), "-e", f"trace={calls}"]
    command += ["-e", f"inject={calls}:delay_exit={SYNC_MILLISECONDS * 1000}"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as tracer:
        try:
            yield tracer
        finally:
            tracer.kill()
