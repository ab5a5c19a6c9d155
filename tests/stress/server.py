"""A node under a memory cap, and what one piece of work costs it."""

import re
import resource
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from argosy.bench.harness.cluster import wait_for
from tests.live.postgres.server import PostgresServer, running_server

MEMORY_CAP = 1 << 30  # for each process
PROBE_SECONDS = 0.01
REFERENCE_LOOPS = 1_000_000
REFERENCE_SECONDS = 0.06  # A slow but idle core needs this long for those loops.


def slowness() -> float:
    """Return how many times slower than the reference this machine is at present, and at least 1."""
    started = time.monotonic()
    sum(1 for _ in range(REFERENCE_LOOPS))
    return max(1.0, (time.monotonic() - started) / REFERENCE_SECONDS)


@dataclass
class Cost:
    """The CPU seconds of the node and its SQL gateway, the gateway's added memory, and a small query's longest wait."""

    seconds: float = 0.0
    memory: int = 0
    wait: float = 0.0  # divided by `slowness`


class Server:
    def __init__(self, node: PostgresServer) -> None:
        self.node = node
        self._gateway = Path(f"/proc/{self._gateway_pids()[0]}")
        self._bystander = node.connect()
        self._bystander.execute("CREATE TABLE bystander (k int PRIMARY KEY); INSERT INTO bystander VALUES (1)")

    def _gateway_pids(self) -> list[str]:
        return re.findall(r'"gateway_pid": (\d+)', self.node.log.read_text())

    def close(self) -> None:
        self._bystander.close()

    def memory(self, field: str = "VmRSS") -> int:
        return int(re.search(rf"{field}:\s*(\d+) kB", (self._gateway / "status").read_text())[1]) << 10

    def _cpu_seconds(self) -> float:
        stats = [(each / "stat").read_text() for each in (self._gateway, Path(f"/proc/{self.node.process.pid}"))]
        return sum(int(ticks) for each in stats for ticks in each.rpartition(")")[2].split()[11:13]) / 100

    def wait_until_idle(self) -> None:
        """Wait until the node and its gateway use almost no CPU time, for longer than cleanup ever pauses."""
        samples: list[float] = []

        def is_idle() -> bool:
            samples.append(self._cpu_seconds())
            return len(samples) > 1 and samples[-1] - samples[-2] < 0.2

        wait_for("the background work to end", is_idle, 300.0, pause=3.0)

    def problems(self) -> list[str]:
        """Return the signs of a crash or an internal error so far."""
        found = [line for line in self.node.log.read_text().splitlines() if re.search('"error"|Traceback', line)]
        if len(self._gateway_pids()) > 1:
            found.append("the gateway was restarted")
        return found if self.node.process.poll() is None else [*found, "the node has exited"]

    @contextmanager
    def measure(self, query: str = "SELECT k FROM bystander WHERE k = 1"):
        """Yield the cost of the work within the context, which is filled in at its end."""
        cost, done, errors = Cost(), threading.Event(), []

        def probe():
            try:
                while not done.wait(PROBE_SECONDS):
                    started = time.monotonic()
                    assert self._bystander.execute(query).fetchone() == (1,)
                    cost.wait = max(cost.wait, (time.monotonic() - started) / factor)
            except Exception as error:
                errors.append(error)

        factor = slowness()
        (self._gateway / "clear_refs").write_text("5")  # This resets the peak.
        seconds, memory, thread = self._cpu_seconds(), self.memory(), threading.Thread(target=probe)
        thread.start()
        try:
            yield cost
        finally:
            done.set()
            thread.join()
        if errors:
            raise RuntimeError(f"another connection's query failed: {errors[0]!r}")
        cost.seconds, cost.memory = self._cpu_seconds() - seconds, self.memory("VmHWM") - memory


@contextmanager
def capped_server(directory: Path, *options: str):
    def cap():
        resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_CAP, MEMORY_CAP))

    with running_server(directory, *options, preexec_fn=cap) as node:
        server = Server(node)
        try:
            yield server
        finally:
            server.close()
