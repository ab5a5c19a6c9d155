"""A context manager that holds each of several processes, with its descendants, to the same share of a core."""

import os
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from argosy.bench.results.errors import BenchFailed

SERVERS_FRACTION = 0.6  # The rest of the machine is for the load, the limiter and the kernel.
SHARE_MAX = 0.5  # One event loop cannot use much more than a core, so a large share would not limit it.
LIMITER = Path(__file__).with_name("limiter.py")


def default_share(nodes: int = 9) -> float:
    """Return a share of a core with which `nodes` nodes and their load fit on this machine."""
    return min(SHARE_MAX, int(100 * SERVERS_FRACTION * len(os.sched_getaffinity(0)) / nodes) / 100)


class CpuCap:
    """Limits each process to `share` of a core until the block ends. The processes then run freely again.

        with CpuCap(0.13, cluster.processes) as cap:
            cap.add(cluster.processes[cluster.add_node() - 1])

    No process stays stopped, even if the benchmark or the limiter is killed. Start a cluster before capping it, because
    a capped node needs many seconds for its imports.
    """

    def __init__(self, share: float, processes: Iterable["subprocess.Popen[bytes]"] = ()) -> None:
        self.share = share
        self._initial = list(processes)

    def __enter__(self) -> "CpuCap":
        # In its own session, the limiter receives neither Ctrl-C nor Ctrl-Z.
        self.limiter = subprocess.Popen(
            [sys.executable, "-I", str(LIMITER), str(self.share)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True,
        )  # fmt: skip
        try:
            for process in self._initial:
                self.add(process)
        except BaseException:
            self._stop()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        died = self.limiter.poll() is not None
        self._stop()
        if died and kind is None:
            raise BenchFailed("the CPU limiter exited during the measurement; run the benchmark again")

    def add(self, process: "subprocess.Popen[bytes]") -> None:
        """Cap another child of this process. Raises BenchFailed."""
        assert self.limiter.stdin is not None
        assert self.limiter.stdout is not None
        with suppress(BrokenPipeError):
            self.limiter.stdin.write(b"%d\n" % process.pid)
        if self.limiter.stdout.readline() != b"capped\n":
            raise BenchFailed(
                f"cannot limit the CPU of process {process.pid}; it must be a running child of the benchmark, on Linux "
                "5.3 or later"
            )

    def _stop(self) -> None:
        with self.limiter:  # Closes the pipes and waits.
            self.limiter.kill()
