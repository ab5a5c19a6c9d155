"""Process utilities: CPU and memory usage from Linux's /proc, free ports, and cleanup."""

import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import RunResult

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
# The first port of each block. The kernel gives only higher ports to connections and to listeners on port 0.
PORT_BLOCKS = range(20_000, 32_000, 50)


def child_pids(pid: int) -> list[int]:
    """Return the ids of a process's live children."""
    pids: list[int] = []
    for thread in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(FileNotFoundError, ProcessLookupError):  # The thread has just exited.
            pids += map(int, thread.read_text().split())
    return pids


def cpu_seconds(pid: int) -> float:
    """Return the user and system time of a process, including its live children and those it has waited for.

    The time of the latter is rounded down to clock ticks.
    """
    clock = ~pid << 3 | 2  # The result of clock_getcpuclockid(3), which Python does not expose.
    while True:
        stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        own = time.clock_gettime(clock) + sum(map(int, stat[13:15])) / TICKS_PER_SECOND  # cutime, cstime
        with suppress(OSError):  # A child has just exited, and its time is now in `own`.
            return own + sum(cpu_seconds(child) for child in child_pids(pid))


def disk_read_bytes(pid: int) -> int:
    """Return the bytes that a process and its descendants, living or not, have read from disks."""
    try:
        own = int(Path(f"/proc/{pid}/io").read_text().partition("read_bytes:")[2].split()[0])
    except OSError:
        return 0
    return own + sum(map(disk_read_bytes, child_pids(pid)))


def resident_bytes(pid: int) -> int:
    """Return the resident memory of a process."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE")


def anonymous_bytes(pid: int) -> int:
    """Return the resident memory of a process without file-backed pages, which the kernel can reclaim."""
    status = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) * 1024


def kill_and_clean_up(processes: Iterable["subprocess.Popen[bytes]"], directory: Path) -> None:
    """Kill the processes and remove the directory. Ignores SIGINT and SIGTERM meanwhile, so that cleanup completes."""
    previous_handlers = [(each, signal.signal(each, signal.SIG_IGN)) for each in (signal.SIGINT, signal.SIGTERM)]
    try:
        for process in processes:
            process.kill()
            process.wait()
        shutil.rmtree(directory, ignore_errors=True)
    finally:
        for number, handler in previous_handlers:
            signal.signal(number, handler)


def _reserve_ports() -> Iterator[int]:
    """Yield unused TCP ports. A process owns a block of them while it holds the block's first port for UDP."""
    start = os.getpid() % len(PORT_BLOCKS)
    for first in (*PORT_BLOCKS[start:], *PORT_BLOCKS[:start]):
        with socket.socket(type=socket.SOCK_DGRAM) as claim:
            if not _try_bind(claim, first):
                continue
            claim.detach()  # The socket stays open until this process exits.
        for port in range(first, first + PORT_BLOCKS.step):
            with socket.socket() as probe:
                is_unused = _try_bind(probe, port)
            if is_unused:
                yield port


def _try_bind(sock: socket.socket, port: int) -> bool:
    try:
        sock.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


_ports = _reserve_ports()
_ports_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Return loopback ports that stay free before a node binds them, and while it is down. Raises BenchFailed.

    No other call, in this or another process, returns them while this process runs.
    """
    with _ports_lock:
        ports = list(islice(_ports, count))
    if len(ports) < count:
        raise BenchFailed(f"no port from {PORT_BLOCKS.start} to {PORT_BLOCKS.stop} is free; stop other benchmarks")
    return ports


def system_busy_seconds() -> float:
    """Return the total busy time since boot of the cores that this process may use."""
    lines = {name: ticks for name, *ticks in map(str.split, Path("/proc/stat").read_text().splitlines())}
    own = [lines.get(f"cpu{each}") for each in os.sched_getaffinity(0)]
    total = 0
    for ticks in filter(None, own) if all(own) else [lines["cpu"]]:  # A container may renumber its cores.
        user, nice, system, _, _, interrupts, soft = map(int, ticks[:7])
        total += user + nice + system + interrupts + soft
    return total / TICKS_PER_SECOND


@dataclass(frozen=True, slots=True)
class CpuUsage:
    """The duration of an interval, and the CPU seconds of each server, of the load and of the whole machine in it."""

    seconds: float
    servers: list[float]
    load: float
    machine: float

    def per_request(self, requests: int) -> list[float]:
        """Return each server's CPU microseconds per request."""
        return [each * 1e6 / max(1, requests) for each in self.servers]

    def as_run(self, requests: int, latencies: Iterable[float]) -> RunResult:
        """Return the interval as a run of `requests` requests, with latencies in microseconds."""
        others = max(0.0, self.machine - sum(self.servers) - self.load) / self.seconds
        cpu = self.per_request(requests)
        return RunResult(requests, self.seconds, sorted(latencies), cpu, self.load / self.seconds, others)


class CpuMeter:
    """The CPU use of the servers `pids`, of this process and of the machine, from the meter's creation on."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._pids = pids
        self._servers, self._machine = [cpu_seconds(pid) for pid in pids], system_busy_seconds()
        self._own, self.started = time.process_time(), time.perf_counter()

    def usage(self) -> CpuUsage:
        """Return the use since the start."""
        seconds, own = time.perf_counter() - self.started, time.process_time() - self._own
        servers = [cpu_seconds(pid) - before for pid, before in zip(self._pids, self._servers, strict=True)]
        return CpuUsage(seconds, servers, own, system_busy_seconds() - self._machine)
