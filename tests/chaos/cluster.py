"""The node and client processes of a run, and the history that the clients have written so far."""

import signal
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

import argosy
from argosy.bench.harness.launcher import LoggedProcess
from argosy.cli.support.admin_client import list_ranges
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.admin import AdminSplit, GetClusterStatus, MoveLeader
from argosy.ranges.placement.protocol.config import SCHEDULE_INTERVAL_SECONDS
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetLeaderPreferences, SetSettings
from argosy.runtime import remote
from tests.chaos import client
from tests.chaos.disks import Disk
from tests.chaos.history import HistoryReader, Record
from tests.chaos.network import CLIENTS, Network, host_address
from tests.chaos.outage import Probe, stalled
from tests.production.checklist import APPLICATION
from tests.production.cluster import THIS_TREE, ProductionCluster
from tests.production.monitor import RunFailed

WAIT_SECONDS = 90.0  # for any condition that a cluster without faults must reach
POLL_SECONDS = 0.1
RULES = ClusterSettings(split_bytes=0, merge_bytes=0)  # The ranges stay as the run creates them.
ZONES = "aabbcc"  # the zone of each node in a run with zones


class ClientProcess:
    def __init__(self, slot: int, process: LoggedProcess, history: Path) -> None:
        self.slot = slot
        self.process = process
        self.reader = HistoryReader(history)
        self.probes: dict[str, Probe] = {}  # empty until the client has connected


class Cluster(ProductionCluster):
    """Nodes 1 to n, which follow the checklist, and ranges r1 to rn. Before each fault, node k leads range rk.

    Six nodes are in `ZONES` and keep three replicas. Otherwise every node has a replica of every range.
    """

    def __init__(self, size: int, seed: int, network: Network | None, disks: dict[int, Disk]) -> None:
        self.zones = dict(enumerate(ZONES, 1)) if size == len(ZONES) else {}
        self.network = network
        self.disks = disks
        super().__init__(size)
        self.records: list[Record] = []
        self.probes: list[Probe] = []
        self.clients: dict[int, ClientProcess] = {}
        self._seed = seed
        self._clients_started = 0
        self.checks = [self.poll]

    # -- processes ---------------------------------------------------------------------------------------------------

    def host(self, slot: int) -> str:
        return host_address(slot) if self.network else super().host(slot)

    def _inside(self, host: int) -> AbstractContextManager:
        return self.network.inside(host) if self.network else nullcontext()

    def start_arguments(self, slot: int) -> list[str]:
        data = (self.disks[slot].path if self.disks else self.directory) / f"node{slot}"
        options = self.checklist.node_options(slot, join=self._seeds if self.node_processes else ())
        if self.zones:
            options.append(f"--label=zone={self.zones[slot]}")
        return ["start", f"--data={data}", *options]

    def start_node(self, slot: int) -> None:
        with self._inside(slot):
            process = self.spawn(THIS_TREE, f"node{slot}", "argosy", *self.start_arguments(slot))
        self.node_processes[slot] = process
        self.monitor.watch(slot, process)  # A scraper's thread would inherit the node's namespace inside the block.

    def pause_node(self, node: int) -> None:
        self.monitor.release(node)
        self.node_processes[node].send_signal(signal.SIGSTOP)

    def resume_node(self, node: int) -> None:
        self.node_processes[node].send_signal(signal.SIGCONT)
        self.monitor.watch(node, self.node_processes[node])

    def kill_nodes(self, *nodes: int) -> None:
        for node in self.monitor.scrapers.keys() & nodes:
            self.monitor.release(node)
        for node in nodes:
            self.node_processes[node].kill()
        for node in nodes:
            self.node_processes[node].wait()

    def start_client(self, slot: int) -> None:
        self._clients_started += 1
        name = f"client{slot}-{self._clients_started}"
        history = self.logs / f"{name}.jsonl"
        history.touch()
        first = (slot - 1) % len(self.slots)  # Clients differ in the node that they reach first.
        addresses = ",".join(self._seeds[first:] + self._seeds[:first])
        tls_dir = self.checklist.tls_dir(APPLICATION)
        arguments = (addresses, tls_dir, history, len(self.slots), slot, self._clients_started, self._seed)
        with self._inside(CLIENTS):
            process = self.spawn(THIS_TREE, name, client.__name__, *arguments)
        self.clients[slot] = ClientProcess(slot, process, history)

    def kill_client(self, slot: int) -> None:
        victim, now = self.clients.pop(slot), time.monotonic()
        victim.process.stop(signal.SIGKILL)
        self._read_history(victim)
        for probe in victim.probes.values():
            probe.stopped = now

    def close(self) -> None:
        """Kill all processes, so that the checkers have the machine."""
        self.monitor.close()
        for process in self.launched:
            process.stop(signal.SIGKILL)

    # -- waiting -----------------------------------------------------------------------------------------------------

    def poll(self) -> None:
        """Read new history records. Raises BenchFailed if a process has ended, or the monitor has found a problem."""
        for each in self.clients.values():
            self._read_history(each)
            each.process.require_running()
        self.monitor.check()

    def _read_history(self, source: ClientProcess) -> None:
        for record in source.reader.read():
            self.records.append(record)
            if not source.probes:
                for name in client.probes(len(self.slots), source.slot):
                    source.probes[name] = Probe(f"client {source.slot}, {name}", record.begin)
                self.probes += source.probes.values()
            if record.probe and record.outcome == "ok":
                source.probes[record.probe].successes.append(record.end)

    def run_for(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, POLL_SECONDS))
            self.poll()

    def _wait(self, obstacle: Callable[[], str]) -> None:
        """Wait until `obstacle` returns an empty string. Raises `RunFailed` with its last text."""
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            try:
                problem = obstacle()
            except (argosy.NodeError, argosy.Unavailable, argosy.Aborted) as error:
                problem = str(error)
            if not problem:
                return
            if time.monotonic() > deadline:
                raise RunFailed(f"after {WAIT_SECONDS:.0f} s: {problem}")
            self.run_for(2 * POLL_SECONDS)

    def wait_for_progress(self) -> None:
        """Wait until every probe of every client has completed one more operation."""
        since = time.monotonic()

        def obstacle() -> str:
            waiting = [f"client {slot}" for slot, each in self.clients.items() if not each.probes]
            waiting += stalled(self.probes, since)
            return f"no progress for {'; '.join(waiting)}" if waiting else ""

        self._wait(obstacle)

    def wait_until_healthy(self) -> None:
        def obstacle() -> str:
            status = self._ask(GetClusterStatus())
            ready = (
                status.healthy
                and status.nodes == len(self.slots)
                and status.fault_tolerance
                and not status.active_operators
            )
            return "" if ready and not status.suspect_nodes else f"the cluster is not healthy: {status}"

        self.wait_for_scrapes()
        self._wait(obstacle)

    # -- administration ----------------------------------------------------------------------------------------------

    def _ask(self, message: Any) -> Any:
        addresses = ",".join(self._seeds[node - 1] for node in self.node_processes)
        with remote.admin_client(addresses, self.tls_dir) as control:
            return control(message)

    def form(self) -> None:
        """Start the nodes one by one, so that node ids match their numbers here, and create the ranges."""
        for node in self.slots:
            self.start_node(node)
            self._wait(
                lambda node=node: "" if self._ask(GetClusterStatus()).nodes == node else f"node {node} is missing"
            )
            if node == 1:
                self._ask(SetSettings(RULES.replace(replicas=3 if self.zones else len(self.slots))))
        self.wait_until_healthy()
        self.checklist.secure()
        self._wait(self._split)

    def _ranges(self) -> dict[int, Any]:
        """Return the status of each existing range of the workload by its number."""
        by_start = {each.descriptor.start: each for each in list_ranges(self._ask)}
        starts = {number: _first_key(number) for number in self.slots}
        return {number: by_start[start] for number, start in starts.items() if start in by_start}

    def _split(self) -> str:
        missing = sorted(set(self.slots) - set(self._ranges()))
        return f"r{missing[0]} is not split off: {self._ask(AdminSplit(_first_key(missing[0])))}" if missing else ""

    def place_leaders(self, control_leader: int) -> None:
        """Have node k lead range rk, and `control_leader` lead the placement driver."""

        def obstacle() -> str:
            replies = [
                f"r{number} is led by node {found.leader}: {self._ask(MoveLeader(found.descriptor.group_id, number))}"
                for number, found in self._ranges().items()
                if found.leader != number
            ]
            if replies:
                return "; ".join(replies)
            reply = self._ask(MoveLeader(PD_GROUP_ID, control_leader))
            return "" if isinstance(reply, Done) else f"the placement driver does not move: {reply}"

        self._wait(obstacle)

    def prefer_zone(self, zone: str) -> None:
        """Have the zone lead every range and the placement driver, in a cluster that survives the loss of any zone."""
        preferences = (Locality(zone=zone),)

        def obstacle() -> str:
            self._ask(SetLeaderPreferences(preferences))
            self.run_for(SCHEDULE_INTERVAL_SECONDS)
            status = self._ask(GetClusterStatus())
            is_placed = (status.survives, status.leader_preferences) == ("zone", preferences)
            is_moving = status.unpreferred_leaders or status.leaderless or status.active_operators
            return "" if is_placed and not is_moving else f"the replicas or leaders are not in place: {status}"

        self._wait(obstacle)

    def read_everything(self) -> None:
        """Add a final read of every key to the history, so that the checkers notice a lost write."""

        def obstacle() -> str:
            with argosy.connect(self.address(), tls_dir=self.checklist.tls_dir(APPLICATION)) as db:
                begin = time.monotonic()
                with db.transaction() as tx:
                    rows = {key.decode(): value for key, value in tx.scan()}
                self.records += client.final_reads(rows, len(self.slots), begin, time.monotonic())
            return ""

        self._wait(obstacle)


def _first_key(number: int) -> bytes:
    return USER_SPACE + client.range_prefix(number).encode()
