"""A monitored cluster on loopback that follows the checklist. Each node and each command can be of any release."""

import ctypes
import json
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection
from contextlib import ExitStack, suppress
from pathlib import Path

import psycopg

from argosy.bench.harness.admin import ClusterAdmin
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import Launcher, LoggedProcess
from argosy.node.base.child_process import child_environment
from tests.production.checklist import ADMIN, APPLICATION, Checklist
from tests.production.monitor import Monitor, RunFailed
from tests.production.release import Release
from tests.sharding.background import keep_sharded

THIS_TREE = Release("this tree", sys.executable, child_environment())
POLL_SECONDS = 0.2
STOP_SECONDS_MAX = 60  # `TimeoutStopSec` in the manual's systemd unit
PR_SET_PDEATHSIG = 1

_libc = ctypes.CDLL(None)


def _die_with_parent() -> None:
    """Have the kernel kill this process when its parent ends, even if the parent had no chance to clean up."""
    if sys.platform == "linux":
        _libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)


class ProductionCluster(Launcher, ClusterAdmin):
    """Nodes in slots 1 to `size`, and a spare slot. `operator` is the release that runs the commands.

    Every wait also makes the `checks`. After a failure, the logs stay in a directory that the error names.
    """

    wait_seconds_max = 120

    def __init__(self, size: int, operator: Release = THIS_TREE, **settings: int | None) -> None:
        super().__init__()
        self.logs = Path(tempfile.mkdtemp(prefix="argosy-logs-"))
        self.keeps_logs = False  # even without a failure
        self.slots = range(1, size + 1)
        self.spare_slot = size + 1
        self.operator = operator
        self.checklist = Checklist(self.directory, [*map(self.host, (*self.slots, self.spare_slot))], **settings)
        self.tls_dir = self.checklist.tls_dir(ADMIN)
        self.monitor = Monitor(self.checklist)
        self.checks = [self.monitor.check]
        self.node_processes: dict[int, LoggedProcess] = {}
        self._sharding = ExitStack()
        self._seeds = [self.checklist.addresses[slot].listen for slot in self.slots]

    def __exit__(self, *failure) -> None:
        cleanup = ExitStack()
        cleanup.push(self._stop)
        cleanup.push(self._sharding)
        cleanup.__exit__(*failure)

    def _stop(self, _kind, error, _traceback) -> None:
        self.monitor.close()
        super().__exit__(None, None, None)  # The logs are kept instead of printed.
        if isinstance(error, Exception):
            for slot, scraper in self.monitor.scrapers.items():
                (self.logs / f"node{slot}.metrics").write_text(scraper.metrics)
            error.add_note(f"The logs are in {self.logs}")
        elif self.keeps_logs:
            print(f"The logs are in {self.logs}", flush=True)
        else:
            shutil.rmtree(self.logs)

    def host(self, slot: int) -> str:
        return "127.0.0.1"

    def address(self) -> str:
        return ",".join(self._seeds)

    @property
    def target(self) -> tuple[str, str]:
        """The options with which a command reaches the cluster as an admin."""
        return f"--connect={self.address()}", f"--tls-dir={self.tls_dir}"

    def connect(self, slot: int = 1) -> psycopg.Connection:
        return psycopg.connect(self.checklist.conninfo(slot, APPLICATION), autocommit=True)

    # -- processes ---------------------------------------------------------------------------------------------------

    def spawn(self, release: Release, name: str, *arguments: object) -> LoggedProcess:
        """Start a module in a session of its own, as a service manager does. Ctrl-C then reaches only the test."""
        command = [*release.command("-m"), *arguments]
        as_service = {"start_new_session": True, "preexec_fn": _die_with_parent}
        return self.launch(name, *command, env=release.environment, cwd=self.directory, **as_service)

    def execute(
        self, *arguments: object, release: Release | None = None, stdin: str = "", statuses: Collection[int] = (0,)
    ) -> subprocess.CompletedProcess:
        """Run a command of `argosy`. Raises `RunFailed` if it crashes, or its exit status is not among `statuses`."""
        release = release or self.operator
        name = f"`argosy {' '.join(map(str, arguments))}` of {release.name}"
        command = release.command("-m", "argosy", *map(str, arguments))
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        process = subprocess.Popen(command, env=release.environment, cwd=self.directory, text=True, **pipes)
        self.launched.append(process)
        unsent = iter([stdin])  # Only the first call of `communicate` may have input.

        def output():
            with suppress(subprocess.TimeoutExpired):
                return process.communicate(next(unsent, None), timeout=POLL_SECONDS)

        stdout, stderr = self.wait(name, output, pause=0)
        report = f"{name} exited with status {process.returncode}:\n{stdout}{stderr}"
        with (self.logs / "commands.txt").open("a") as transcript:
            print(time.strftime("%T", time.gmtime()), report, file=transcript)
        if process.returncode not in statuses or "Traceback" in stderr:
            raise RunFailed(report)
        return subprocess.CompletedProcess(arguments, process.returncode, stdout, stderr)

    def command(self, *arguments: object, **options) -> subprocess.CompletedProcess:
        """Run a command on this cluster as an admin."""
        return self.execute(*arguments, *self.target, **options)

    def query(self, *arguments: object, **options):
        """Return the JSON output of a command on this cluster."""
        return json.loads(self.command(*arguments, "--json", **options).stdout)

    def node_id(self, slot: int) -> int:
        """Return the id that the node in a slot has reported to its scraper."""
        return int(re.search(r"^argosy_node_id (\d+)", self.monitor.scrapers[slot].metrics, re.MULTILINE)[1])

    def count_scheduled_backups(self) -> int:
        return sum(log.read_text().count("the scheduled backup is complete") for log in self.logs.glob("node*.log"))

    def start_arguments(self, slot: int) -> list[str]:
        join = self._seeds if len(self.slots) > 1 else ()
        return ["start", f"--data=node{slot}", *self.checklist.node_options(slot, join)]

    def start_node(self, slot: int, release: Release) -> None:
        self.node_processes[slot] = self.spawn(release, f"node{slot}", "argosy", *self.start_arguments(slot))
        self.monitor.watch(slot, self.node_processes[slot])

    def stop_node(self, slot: int) -> None:
        self.monitor.release(slot)
        self.node_processes[slot].terminate()
        self.wait_for_exit(self.node_processes[slot])

    def start(self, release: Release = THIS_TREE, is_sharded: bool = True) -> None:
        """Create the cluster, and wait until all its ports serve under access control.

        If it `is_sharded`, its new data is split and its leaders keep moving until it stops.
        """
        for slot in self.slots:
            self.start_node(slot, release)
        if len(self.slots) > 1:
            self.execute("init", "--data=node1")
        self.wait_until_healthy()
        self.checklist.secure(self.execute)
        if is_sharded:
            self._sharding.enter_context(keep_sharded(self))

    # -- waiting -----------------------------------------------------------------------------------------------------

    def wait(self, description: str, probe: Callable, seconds: float | None = None, pause: float = POLL_SECONDS):
        """Return the first true result of `probe`."""

        def checked_probe():
            result = probe()
            for check in self.checks:
                check()
            return result

        return wait_for(description, checked_probe, seconds or self.wait_seconds_max, pause)

    def wait_for_exit(self, process: LoggedProcess, seconds: float = STOP_SECONDS_MAX) -> None:
        self.wait(f"{process.log.stem} to exit", lambda: process.poll() is not None, seconds)
        if process.returncode:
            raise RunFailed(process.describe())

    def wait_for_scrapes(self) -> None:
        """Wait for a new scrape of each node, so that the checks cover all that has happened."""
        since = time.monotonic()
        self.wait("a scrape of each node", lambda: self.monitor.has_scraped_all(since))

    def wait_until_healthy(self) -> None:
        tolerated_failures = 1 if len(self.slots) >= 3 else 0

        def is_healthy() -> bool:
            status = self.command("status", "--json", statuses=(0, 1))
            return status.returncode == 0 and json.loads(status.stdout)["failures"] >= tolerated_failures

        self.wait_for_scrapes()
        self.wait("`argosy status` to succeed", is_healthy)
