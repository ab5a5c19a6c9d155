"""The supervisor of a local cluster, which starts the node processes, relays their logs and stops them.

Each node has its own process group. Ctrl-C therefore reaches only the supervisor, which can tell a node that it has
stopped from one that has died.

The connection instructions go to standard output, and the logs to standard error.
"""

import json
import shlex
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, TextIO

import trio

from argosy.cli.dev.layout import NodePlan, gateway_options, plan_nodes
from argosy.cli.support.options import DEFAULT_ADDRESS
from argosy.cli.support.output import format_count
from argosy.cli.support.streams import flush
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.node.base.child_process import child_environment
from argosy.node.base.errors import NodeError
from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.runtime import remote
from argosy.txn.protocol.errors import Unavailable

POLL_SECONDS = 0.1
READY_SECONDS_MAX = 60.0  # After this long, the instructions are printed although the cluster is not healthy.
STOP_SECONDS_MAX = 30.0  # A node that takes longer to stop is killed.


@dataclass(slots=True)
class NodeProcess:
    """A started node. `address` is empty until `serving` is set, and `error` is the failure that the node reported."""

    plan: NodePlan
    process: trio.Process
    serving: trio.Event = field(default_factory=trio.Event)
    address: str = ""
    gateways: dict[str, str] = field(default_factory=dict)  # the bound address of each protocol
    error: str = ""


async def run_cluster(
    count: int | None, data: Path | None, port: int, gateway_ports: dict[str, int], options: tuple[str, ...] = ()
) -> str | None:
    """Run a cluster until a signal arrives, with `options` for each node. Returns the reason if it failed instead."""
    hangup = [] if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [signal.SIGHUP]  # nohup ignores it.
    # The signals are caught first, so that none of them can prevent the removal of the temporary directory.
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM, *hangup) as signals, ExitStack() as stack:
        root = data or Path(stack.enter_context(TemporaryDirectory(prefix="argosy-dev-", ignore_cleanup_errors=True)))
        plans = plan_nodes(root, count, port, gateway_ports)
        storage = (
            f"The data is kept in {root}."
            if data
            else f"The data is in the temporary directory {root}, which is deleted on exit; pass --data to keep it."
        )
        _print_notice(f"Starting {format_count(len(plans), 'node')}. {storage}")
        supervisor = Supervisor(plans, options)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(supervisor.handle_signals, signals)
            await supervisor.run()
            nursery.cancel_scope.cancel()
    if supervisor.failure is None:
        _print_notice(f"Stopped. {storage if data else 'The temporary directory has been deleted.'}")
    return supervisor.failure


class Supervisor:
    """The node processes of one cluster. `failure` is the reason if the cluster ended without a signal."""

    def __init__(self, plans: list[NodePlan], options: tuple[str, ...] = ()) -> None:
        self._options = options  # of `argosy start`, for all nodes
        self.failure: str | None = None
        self._plans = plans
        self._nodes: list[NodeProcess] = []
        self._running = trio.CancelScope()  # Cancelling it stops the cluster.
        self._started = False

    async def run(self) -> None:
        """Start the nodes, and return when all of them have exited."""
        async with trio.open_nursery() as watchers:
            with self._running:
                await self._start_nodes(watchers)
                self._print_instructions(await self._wait_until_ready())
                await trio.sleep_forever()
            await self._stop_nodes()

    async def handle_signals(self, signals: AsyncIterator[int]) -> None:
        """Stop the cluster on the first signal. Later signals are passed on, which makes the nodes stop at once."""
        async for _ in signals:
            if self._running.cancel_called:
                self._terminate_nodes()
            else:
                _print_notice("Stopping the nodes.")
                self._running.cancel()

    async def _start_nodes(self, watchers: trio.Nursery) -> None:
        """Start the nodes one after another, so that their ids match their numbers."""
        for plan in self._plans:
            command = [sys.executable, "-m", "argosy.cli.dev.node", "start", "--log-json", *self._options]
            command += [f"--data={plan.directory}", f"--listen={plan.listen}"]
            command += [f"--join={self._nodes[0].address}"] if self._nodes else []
            command += gateway_options(plan)
            try:
                process = await trio.lowlevel.open_process(
                    command, env=child_environment(), process_group=0,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                )  # fmt: skip
            except OSError as error:
                self._fail(f"node {plan.number} could not start: {error}")
                await trio.sleep_forever()
            self._nodes.append(node := NodeProcess(plan, process))
            watchers.start_soon(self._watch, node)
            await node.serving.wait()
        self._started = True

    async def _wait_until_ready(self) -> bool:
        """Wait until every range has as many replicas as the nodes allow. Returns False after a timeout."""
        with trio.move_on_after(READY_SECONDS_MAX):
            while True:
                addresses = [each.address for each in self._live_nodes()]
                if await trio.to_thread.run_sync(_is_ready, addresses, abandon_on_cancel=True):
                    return True
                await trio.sleep(POLL_SECONDS)
        return False

    def _print_instructions(self, ready: bool) -> None:
        nodes = sorted(self._live_nodes(), key=lambda each: each.plan.number)
        if not nodes:
            return
        _print_notice(
            "",
            "The cluster is ready." if ready else "The cluster is running but not healthy; `argosy status` shows why.",
            *(f"  node {each.plan.number}   {each.address}   pid {each.process.pid}" for each in nodes),
            "",
            *_console_lines(_gateway_addresses(nodes, "http")),
            *_postgres_lines(_gateway_addresses(nodes, "pg")),
            *_etcd_lines(_gateway_addresses(nodes, "etcd")),
            "",
            "Use it from another terminal:",
            *connection_lines([each.address for each in nodes]),
            "",
            "Press Ctrl-C to stop.",
        )

    async def _watch(self, node: NodeProcess) -> None:
        """Relay a node's log until the node exits, and report an exit that was not requested."""
        stdin, stdout = node.process.stdin, node.process.stdout
        assert stdin is not None and stdout is not None, "a node process must have both pipes"
        async with stdin, stdout:
            async for line in _lines(stdout):
                record = _parse_log_line(line)
                event = str(record.get("event"))
                if event == "serving":
                    node.address = record["address"]
                    node.serving.set()
                elif event == "starting the gateway":
                    node.gateways = {name: record[name] for name in PROTOCOLS if name in record}
                elif event.startswith("Error: "):
                    node.error = event.removeprefix("Error: ")
                _print_log(node.plan.number, record)
            status = await node.process.wait()
        if not self._running.cancel_called:
            self._report_exit(node, status)
        elif status not in (0, -signal.SIGTERM):  # A node that is still loading has no handler for SIGTERM.
            _print_notice(f"Node {node.plan.number} {_format_exit(status)}.")

    def _report_exit(self, node: NodeProcess, status: int) -> None:
        number, ending = node.plan.number, _format_exit(status)
        if not self._started:
            self._fail(f"node {number} could not start: {node.error or f'it {ending}'}")
        elif not (live := self._live_nodes()):
            self._fail(f"node {number} {ending}, and no node is left; see the log above")
        else:
            restart = shlex.join(["argosy", "start", "--data", str(node.plan.directory), "--listen", node.address])
            restart += "".join(f" {PROTOCOLS[name].option} {address}" for name, address in node.gateways.items())
            _print_notice(
                f"Node {number} {ending}; {format_count(len(live), 'node')} still running. To restart it: {restart}"
            )

    def _fail(self, reason: str) -> None:
        self.failure = reason
        self._running.cancel()

    async def _stop_nodes(self) -> None:
        self._terminate_nodes()
        with trio.move_on_after(STOP_SECONDS_MAX):
            for node in self._nodes:
                await node.process.wait()
        for node in self._live_nodes():
            node.process.kill()

    def _terminate_nodes(self) -> None:
        for node in self._live_nodes():
            node.process.terminate()

    def _live_nodes(self) -> list[NodeProcess]:
        return [each for each in self._nodes if each.process.returncode is None]


def _gateway_addresses(nodes: list[NodeProcess], protocol: str) -> list[str]:
    return [each.gateways[protocol] for each in nodes if protocol in each.gateways]


async def _lines(stream: trio.abc.ReceiveStream) -> AsyncIterator[bytes]:
    """Yield the lines of a stream, without their line breaks."""
    rest = b""
    async for chunk in stream:
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            yield line
    if rest:
        yield rest


def _is_ready(addresses: list[str]) -> bool:
    """Return whether the cluster is healthy, and tolerates as many failures as this number of nodes can."""
    with suppress(NodeError, Unavailable), remote.admin_client(",".join(addresses)) as request:
        status = request(GetClusterStatus())
        if isinstance(status, ClusterStatusResponse):
            tolerance = (min(len(addresses), status.settings.replicas) - 1) // 2
            return status.healthy and status.nodes >= len(addresses) and status.fault_tolerance >= tolerance
    return False


def _print_notice(*lines: str) -> None:
    """Print lines of the supervisor."""
    _write(sys.stdout, lines)


def _print_log(number: int, record: dict[str, Any]) -> None:
    """Print one log record of a node, with the node's number as the prefix."""
    fields = dict(record)
    time_of_day = str(fields.pop("timestamp", ""))[11:19]
    words = [time_of_day, fields.pop("level", ""), fields.pop("event", "")]
    words += [f"{name}={value}" for name, value in fields.items()]
    _write(sys.stderr, [f"node {number} | {' '.join(str(word) for word in words if word)}"])


def _parse_log_line(line: bytes) -> dict[str, Any]:
    """Parse a line of `argosy start --log-json`. Other output, such as an error, becomes the `event` of a record."""
    with suppress(ValueError):
        if isinstance(record := json.loads(line), dict):
            return record
    return {"event": line.decode("utf-8", "backslashreplace")}


def connection_lines(addresses: Sequence[str]) -> list[str]:
    """Return the instructions for connecting to the nodes."""
    joined = ",".join(addresses)
    option = "" if addresses[0] == DEFAULT_ADDRESS else f" --connect {addresses[0]}"
    return [
        f"  Keys     argosy put greeting hello{option}",
        f"           argosy get greeting{option}",
        f"  SQL      argosy sql{option}",
        f"  Status   argosy status{option}",
        f'  Python   with argosy.connect("{joined}") as db: ...',
        "",
        "To let every command reach any node that is running:",
        f"  export ARGOSY_ADDRESS={joined}",
    ]


def _console_lines(addresses: Sequence[str]) -> list[str]:
    """Return where the gateways at these addresses serve the console, or how to get it if there are none."""
    if not addresses:
        return ["For the web console and metrics, run pip install '.[http]' in a clone of Argosy."]
    first, *others = (f"http://{each}/" for each in addresses)
    return [f"Console: {first}" + (f" (also at {', '.join(others)})" if others else ""), f"Metrics: {first}metrics"]


def _postgres_lines(addresses: Sequence[str]) -> list[str]:
    """Return the URL of the PostgreSQL gateways at these addresses, or how to get them if there are none."""
    if not addresses:
        return ["For PostgreSQL clients, run pip install '.[postgres]' in a clone of Argosy."]
    first, *others = addresses
    return [f"psql:    psql postgresql://argosy@{first}/argosy" + (f" (also at {', '.join(others)})" if others else "")]


def _etcd_lines(addresses: Sequence[str]) -> list[str]:
    """Return how to reach the etcd gateways at these addresses, if there are any."""
    return [f"etcd:    etcdctl --endpoints {','.join(addresses)} member list"] if addresses else []


def _format_exit(status: int) -> str:
    """Describe how a process ended, given its `returncode`."""
    if status >= 0:
        return f"exited with status {status}"
    return f"was killed by {next((each.name for each in signal.Signals if each == -status), f'signal {-status}')}"


def _write(stream: TextIO, lines: Sequence[str]) -> None:
    """Write lines at once. The cluster keeps running if the reader has gone away."""
    with suppress(OSError):
        stream.write("".join(f"{escape_control_chars(line)}\n" for line in lines))
    flush(stream)
