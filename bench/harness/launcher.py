"""The start, the logs and the end of the processes of every cluster in the benchmarks and the tests."""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from argosy.bench.harness.processes import kill_and_clean_up
from argosy.bench.results.errors import BenchFailed
from argosy.node.base.child_process import without_start_variables

WAIT_SECONDS_MAX = 120.0  # A process that takes longer to start or to stop counts as hung.
POLL_SECONDS = 0.05
LOG_TAIL_LINES = 40
ARGOSY = (sys.executable, "-m", "argosy.cli")


class LoggedProcess(subprocess.Popen[bytes]):
    """A process that appends its output to the file `log`. `options` are those of `Popen`."""

    def __init__(self, command: Sequence[object], log: Path, **options: Any) -> None:
        self.log = log
        options.setdefault("env", without_start_variables())
        with log.open("ab") as output:
            self._log_start = output.tell()
            super().__init__(list(map(str, command)), stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)

    def output(self) -> str:
        """Return the complete lines that this process has written, without those of its predecessors in the log."""
        written = self.log.read_bytes()
        return written[self._log_start : written.rfind(b"\n") + 1].decode(errors="replace")

    def describe(self) -> str:
        """Return the state of the process and the end of its output."""
        state = "is running" if self.poll() is None else f"exited with status {self.returncode}"
        return "\n".join([f"{self.log.stem} {state}:", *self.output().splitlines()[-LOG_TAIL_LINES:]])

    def require_running(self) -> None:
        """Raise BenchFailed if the process has exited."""
        if self.poll() is not None:
            raise BenchFailed(self.describe())

    def expect(self, pattern: str, count: int = 1) -> list[str]:
        """Wait for `count` matches in the output, and return all as `re.findall` does. Raises BenchFailed."""
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while True:
            is_over = self.poll() is not None or time.monotonic() > deadline
            if len(found := re.findall(pattern, self.output())) >= count:
                return found
            if is_over:
                raise BenchFailed(f"the log lacks {pattern!r}, and {self.describe()}")
            time.sleep(POLL_SECONDS)

    def expect_events(self, prefix: str, count: int = 1) -> list[dict[str, object]]:
        """Wait for `count` records of `--log-json` whose event starts with `prefix`, and return all such records."""
        return [json.loads(line) for line in self.expect(f'(?m)^.*"event": "{re.escape(prefix)}.*', count)]

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Send a signal, and return the exit status."""
        self.send_signal(number)
        return self.wait(WAIT_SECONDS_MAX)


class Launcher:
    """Processes and a temporary `directory`, which end with the block. An error prints the end of each log."""

    def __init__(self, directory: str | None = None) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="argosy-", dir=directory or os.environ.get("ARGOSY_BENCH_DIR")))
        self.logs = self.directory
        self.launched: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        try:
            if isinstance(error, Exception):  # Ctrl-C does not print the logs.
                latest = {each.log: each for each in self.launched if isinstance(each, LoggedProcess)}
                for process in latest.values():
                    print("---", process.describe(), file=sys.stderr)
        finally:
            kill_and_clean_up(self.launched, self.directory)

    def launch(self, name: str, *command: object, **options: Any) -> LoggedProcess:
        """Start a command whose output goes to the log `name`. `options` are those of `Popen`."""
        process = LoggedProcess(command, self.logs / f"{name}.log", **options)
        self.launched.append(process)
        return process
