"""Node processes and an in-process command line for the compatibility tests."""

import json
import signal
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import ARGOSY, Launcher, LoggedProcess
from argosy.bench.harness.processes import free_ports
from argosy.cli import main

NODES = (1, 2, 3)


def cli(*arguments: object, status: int | None = 0) -> str:
    """Run an `argosy` command in this process and return its output. `status=None` accepts any exit status."""
    result = CliRunner().invoke(main, [str(each) for each in arguments], catch_exceptions=False)
    assert status in (None, result.exit_code), (arguments, result.exit_code, result.output)
    return result.stdout


class Cluster(Launcher):
    """Nodes with data directories `folder/1`, `folder/2` and so on. Leaving the block kills the running nodes."""

    def __init__(self, folder: Path, *client_options: object) -> None:
        super().__init__()
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = self.logs = folder
        self.addresses: dict[int, str] = {}
        self._client_options = client_options
        self._processes: dict[int, LoggedProcess] = {}

    @property
    def address(self) -> str:
        """The addresses of the running nodes, separated by commas."""
        return ",".join(self.addresses.values())

    def start(self, node: int, *options: object, listen: str = "") -> None:
        """Start a node that joins the running ones, and wait until it serves."""
        listen = listen or f"127.0.0.1:{free_ports(1)[0]}"
        command = ["start", "--data", self.folder / str(node), "--listen", listen, "--log-json", *options]
        command += ["--label", f"host=h{node}", *(["--join", self.address] if self.addresses else [])]
        self._processes[node] = self.launch(str(node), *ARGOSY, *command)
        self.addresses[node] = self.serving_line(node)["address"]

    def serving_line(self, node: int) -> dict[str, Any]:
        """Wait for the log line that announces the node's address, and return it."""
        return self._processes[node].expect_events("serving")[0]

    def stop(self, *nodes: int, how: signal.Signals = signal.SIGTERM) -> list[int]:
        """Send a signal to all of these nodes, then wait for them. Returns their exit statuses."""
        processes = [self._processes.pop(node) for node in nodes]
        for node, process in zip(nodes, processes, strict=True):
            process.send_signal(how)
            self.addresses.pop(node, None)
        return [process.wait() for process in processes]

    def ask(self, *arguments: object, status: int | None = 0) -> Any:
        """Run a command with `--json` against the cluster and return the parsed output."""
        output = cli(*arguments, "--connect", self.address, "--json", *self._client_options, status=status)
        return json.loads(output or "{}")

    def retry(self, *arguments: object) -> Any:
        """Like `ask`, but repeats a failed command. On a busy machine a change can outlast the command's timeout."""
        return wait_for(f"{arguments} succeeds", lambda: self.ask(*arguments, status=None))

    def wait_until_replicated(self) -> None:
        """Wait until the cluster is healthy, idle, and able to lose one node."""
        wanted = {"healthy": True, "moving": 0, "failures": 1, "nodes": len(self._processes)}
        wait_for(f"status shows {wanted}", lambda: wanted.items() <= self.ask("status", status=None).items())
