"""Node processes and an in-process command line for the compatibility tests."""

import json
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from argosy.bench.harness.cluster import wait_for
from argosy.cli import main

NODES = (1, 2, 3)


def cli(*arguments: object, status: int | None = 0) -> str:
    """Run an `argosy` command in this process and return its output. `status=None` accepts any exit status."""
    result = CliRunner().invoke(main, [str(each) for each in arguments], catch_exceptions=False)
    assert status in (None, result.exit_code), (arguments, result.exit_code, result.output)
    return result.stdout


class Cluster:
    """Nodes with data directories `folder/1`, `folder/2` and so on. Leaving the block kills the running nodes."""

    def __init__(self, folder: Path, *client_options: object) -> None:
        self.folder = folder
        self.addresses: dict[int, str] = {}
        self._client_options = client_options
        self._processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> "Cluster":
        self.folder.mkdir(parents=True, exist_ok=True)
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(*self._processes, how=signal.SIGKILL)

    @property
    def address(self) -> str:
        """The addresses of the running nodes, separated by commas."""
        return ",".join(self.addresses.values())

    def start(self, node: int, *options: object, listen: str = "127.0.0.1:0") -> None:
        """Start a node that joins the running ones, and wait until it serves. The kernel chooses the port."""
        command = ["start", "--data", self.folder / str(node), "--listen", listen, "--log-json", *options]
        command += ["--label", f"host=h{node}", *(["--join", self.address] if self.addresses else [])]
        log = self.folder / f"{node}.log"
        with log.open("wb") as output:
            process = subprocess.Popen([sys.executable, "-m", "argosy", *map(str, command)], stderr=output)
        self._processes[node] = process
        wait_for(f"node {node} starts", lambda: self.serving_line(node) or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        self.addresses[node] = self.serving_line(node)["address"]

    def serving_line(self, node: int) -> dict[str, Any]:
        """Return the log line that announces the node's address, or an empty dict before it is written."""
        complete = (self.folder / f"{node}.log").read_text().split("\n")[:-1]
        lines = (json.loads(line) for line in complete if line.startswith("{"))
        return next((line for line in lines if line["event"] == "serving"), {})

    def stop(self, *nodes: int, how: signal.Signals = signal.SIGTERM) -> list[int]:
        """Send a signal to all of these nodes, then wait for them. Returns their exit statuses."""
        processes = [self._processes.pop(node) for node in nodes]
        for node, process in zip(nodes, processes, strict=True):
            process.send_signal(how)
            self.addresses.pop(node, None)
        return [process.wait() for process in processes]

    def ask(self, *arguments: object, status: int | None = 0) -> Any:
        """Run a command with `--json` against the cluster and return the parsed output."""
        output = cli(*arguments, "--at", self.address, "--json", *self._client_options, status=status)
        return json.loads(output or "{}")

    def retry(self, *arguments: object) -> Any:
        """Like `ask`, but repeats a failed command. On a busy machine a change can outlast the command's timeout."""
        return wait_for(f"{arguments} succeeds", lambda: self.ask(*arguments, status=None))

    def wait_until_replicated(self) -> None:
        """Wait until the cluster is healthy, idle, and able to lose one node."""
        wanted = {"healthy": True, "moving": 0, "failures": 1, "nodes": len(self._processes)}
        wait_for(f"status shows {wanted}", lambda: wanted.items() <= self.ask("status", status=None).items())
