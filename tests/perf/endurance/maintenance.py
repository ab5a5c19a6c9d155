"""The work of an operator during the endurance run: backups and a rolling restart."""

import shutil
import subprocess
import sys
from threading import Event

import argosy
from argosy.bench.harness.admin import ExistingCluster
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.launcher import LoggedProcess
from argosy.node.base.child_process import without_start_variables
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.txn.protocol.errors import Unavailable
from tests.perf.endurance.clients import scan_pairs

BACKUPS_PER_CHAIN = 6
POLL_SECONDS = 0.25


class Stopped(Exception):
    """The run ended while an operation was in progress."""


class EnduranceCluster(ProcessCluster):
    """A cluster with a short retention period. `restarting` is the slot of the node that is meant to be down, or 0."""

    def __init__(self, retention_seconds: float) -> None:
        super().__init__()
        self.restarting = 0
        self._retention_seconds = retention_seconds

    def _spawn(self, slot: int, extra_args: list[str]) -> LoggedProcess:
        return super()._spawn(slot, [*extra_args, f"--retention-seconds={self._retention_seconds}"])

    def restart_gracefully(self, slot: int, stop: Event) -> None:
        """Stop and start a node, and wait until the cluster is healthy. Raises BenchFailed or Stopped."""
        self.restarting = slot
        try:
            self.processes[slot - 1].terminate()
            wait_for("a node to stop", lambda: stop.is_set() or self.processes[slot - 1].poll() is not None)
        finally:
            self.kill(slot)
            self.restart(slot)
            self.restarting = 0
        node = ExistingCluster(self.addresses[slot - 1], None)  # The others may not have noticed its absence yet.
        wait_for("a restarted node", lambda: stop.is_set() or node.request(GetClusterStatus()).healthy, pause=1.0)
        if stop.is_set():
            raise Stopped

    def revive(self) -> list[str]:
        """Start the nodes that have exited by themselves, and return a description of each."""
        problems = []
        for slot, process in enumerate(self.processes, 1):
            if process.poll() is not None and slot != self.restarting and process is self.processes[slot - 1]:
                problems.append(f"node {slot} exited with status {process.returncode}")
                self.restart(slot)
        return problems


class Backups:
    """Chains of backups, of which only the newest is kept. A process takes them, so they do not slow the clients."""

    def __init__(self, cluster: ProcessCluster, stop: Event) -> None:
        self._cluster = cluster
        self._stop = stop
        self._chain = cluster.directory / "backups"
        self._increments_left = 0

    def step(self) -> None:
        """Take one backup. After a failure, the next one starts a new chain. Raises Unavailable or Stopped."""
        increments_left = self._increments_left
        self._increments_left = 0
        if increments_left:
            self._back_up(str(self._chain))
            self._increments_left = increments_left - 1
            return
        new_chain = self._chain.with_suffix(".new")
        shutil.rmtree(new_chain, ignore_errors=True)
        self._back_up(str(new_chain))
        shutil.rmtree(self._chain, ignore_errors=True)
        new_chain.rename(self._chain)
        self._increments_left = BACKUPS_PER_CHAIN - 1

    def _back_up(self, destination: str) -> None:
        command = [sys.executable, "-m", "argosy.cli", "backup", destination, "--connect", self._cluster.address()]
        log_path = self._cluster.directory / "backup.log"
        with (
            log_path.open("wb") as log,
            subprocess.Popen(command, env=without_start_variables(), stdout=log, stderr=log) as process,
        ):
            while process.poll() is None:
                if self._stop.wait(POLL_SECONDS):
                    process.kill()
                    raise Stopped
        if process.returncode:
            last_line = log_path.read_text(errors="replace").strip().rpartition("\n")[2]
            raise Unavailable(f"exit status {process.returncode}: {last_line}")

    def verify(self, pairs: int) -> None:
        """Restore the newest backup, if the run was long enough for one, and check its keys."""
        if self._chain.exists():
            restored = self._cluster.directory / "restored"
            argosy.restore(self._chain, restored)
            with argosy.open(restored) as db:
                scan_pairs(db, pairs)
