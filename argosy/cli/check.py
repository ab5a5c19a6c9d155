"""The command `argosy check`, which looks for corruption in a running cluster or in a stopped node's files."""

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.progress import Progress

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession, list_ranges
from argosy.cli.support.options import address_options, json_option
from argosy.cli.support.target import Target
from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import DirectoryError, DirectoryInUse, DiskError, NodeError
from argosy.node.base.files import exists
from argosy.node.base.pinned_path import DataPath, pinned
from argosy.node.base.terminal import escape_control_chars, format_groups
from argosy.node.protocol.events import RecoveredLog
from argosy.node.protocol.replica_state import decode_quarantine, decode_replica_state, decode_tombstone
from argosy.node.raft.membership import all_members
from argosy.node.raft.messages import EntryId
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID, reconcile_log
from argosy.node.storage.disk.data_dir import DataDir, has_peers, open_stopped_data_dir, store_directories
from argosy.node.storage.disk.lmdb_environment import convert_format
from argosy.node.storage.disk.shortage import is_shortage
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.node.storage.integrity.repair import ReplicaStates, assess_damage, salvage, writer_lock
from argosy.node.storage.recovery import read_logs
from argosy.node.storage.state.format import TREES, decode_replica_states
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import format_range_key
from argosy.ranges.placement.controller.consistency_check import GroupCheckResult, check_group
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus, ListNodes
from argosy.ranges.placement.recovery.quarantine import affected_groups, stored_ranges
from argosy.ranges.routing.router import Router
from argosy.runtime import remote
from argosy.sql.storage.key_notation import format_with_ids
lazy from argosy.runtime.offline.salvage import continue_without_logs

COMPARE_TIMEOUT_SECONDS = 15.0  # The time that a leader gets to compare the replicas of one range.


@dataclass(frozen=True, slots=True)
class Finding:
    """One problem. `range` is 0 for the placement driver, and None for the data directory as a whole."""

    range: int | None
    start: str | None
    end: str | None
    node: int | None
    problem: str
    start_name: str | None = None
    end_name: str | None = None

    def __str__(self) -> str:
        subject = "the data directory" if self.range is None else format_groups([self.range])
        span = "" if self.start is None else f" ({self.start_name} to {self.end_name})"
        return escape_control_chars(f"{subject}{span}{f' on node {self.node}' if self.node else ''}: {self.problem}")


@dataclass(slots=True)
class CheckReport:
    """The outcome of a check. `advice` is the next step if there is damage."""

    ranges: set[int] = field(default_factory=set)  # by id, because two stores can hold the same range
    rows: int = 0
    damaged: list[Finding] = field(default_factory=list)
    unchecked: list[Finding] = field(default_factory=list)
    advice: str = ""

    @property
    def ok(self) -> bool:
        """Whether everything was checked, and nothing is damaged."""
        return not (self.damaged or self.unchecked)

    def print(self, as_json: bool) -> None:
        """Print the findings and a summary."""
        if as_json:
            output.print_json({"sound": self.ok, **asdict(self), "ranges": len(self.ranges)})
            return
        for label, findings in (("DAMAGED", self.damaged), ("NOT CHECKED", self.unchecked)):
            for each in findings:
                click.echo(f"{label}: {each}")
        if self.ok:
            rows = output.format_count(self.rows, "stored row")
            ranges = output.format_count(len(self.ranges), "range")
            click.echo(f"no damage: checked {rows} in {ranges} and the placement driver")
        if self.advice:
            click.echo(self.advice)


@click.command("check")
@click.option(
    "--data",
    type=click.Path(exists=True, file_okay=False),
    help="Check this data directory instead of a cluster. Without --sql, its node must be stopped.",
)
@click.option("--sql", is_flag=True, help="Compare the SQL tables with their indexes and constraints instead.")
@click.option("--salvage-to", type=click.Path(), help="Copy all readable rows to this new directory. Requires --data.")
@address_options
@json_option
def check_command(
    data: str | None, sql: bool, salvage_to: str | None, address: str, tls_dir: str | None, as_json: bool
) -> None:
    """Verify all stored data and list the damaged ranges.

    In a running cluster, every replica verifies its rows, and the replicas of each range are compared. With --data, the
    files of a stopped node are verified.

    With --sql, the tables of all databases are read from one snapshot, which does not block their writers.

    The exit status is 1 if something is damaged or could not be checked.
    """
    if sql:
        if salvage_to is not None:
            raise click.UsageError("--salvage-to cannot be combined with --sql")
        try:
            from argosy.cli.support.sql_check import run_sql_check  # It needs the optional `sql` dependencies.

            is_sound = run_sql_check(Target(address, tls_dir, data), as_json)
        except ImportError as error:
            raise click.ClickException(str(error)) from error
        sys.exit(0 if is_sound else 1)
    if data is not None:
        report = check_directory(Path(data), None if salvage_to is None else Path(salvage_to))
    elif salvage_to is not None:
        raise click.UsageError("--salvage-to requires --data")
    else:
        report = check_cluster(AdminSession(address, tls_dir, as_json))
    report.print(as_json)
    sys.exit(0 if report.ok else 1)


def _range_finding(group_id: int, bounds: Any, node: int | None, problem: str) -> Finding:
    """Build a finding for a range. `bounds` is any object with the range's `start` and `end`, or None."""
    if bounds is None:
        return Finding(group_id, None, None, node, problem)
    names = map(format_with_ids, (bounds.start, bounds.end))  # The catalog may be among the damaged data.
    return Finding(group_id, format_range_key(bounds.start), format_range_key(bounds.end), node, problem, *names)


@contextmanager
def _progress_bar(label: str) -> Iterator[Callable[[int, int], None]]:
    """Show a progress bar on standard error, if that is a terminal."""
    console = Console(stderr=True)
    with Progress(console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task(label, total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total)


# -- Running cluster ---------------------------------------------------------------------------------------------------


def check_cluster(session: AdminSession) -> CheckReport:
    """Verify every replica of every range, and compare the replicas of each."""
    with (
        session.connect() as (connection, driver),
        _progress_bar("checking ranges") as progress,
    ):
        router = connection.core.router

        def request(message: Any) -> Any:
            return driver.run(connection.admin_request(message, remote.ADMIN_TIMEOUT_SECONDS))

        status = request(GetClusterStatus())
        router.range_cache.update_addresses((each.node, each.address) for each in request(ListNodes()).nodes)
        groups: dict[int, RangeDescriptor | None] = {PD_GROUP_ID: None}
        groups.update((each.descriptor.group_id, each.descriptor) for each in list_ranges(request))
        report = CheckReport(groups.keys() - {PD_GROUP_ID})
        for done, (group_id, descriptor) in enumerate(groups.items()):
            progress(done, len(groups))
            nodes = router.range_cache.pd_nodes if descriptor is None else [each.node for each in descriptor.replicas]
            findings = driver.run(_check_replicas(group_id, nodes, status, _leader_sender(router, descriptor)))
            _add_findings(report, group_id, descriptor, findings)
    if report.damaged:
        report.advice = (
            "A damaged replica is replaced automatically if a majority of its range is intact; `argosy "
            "status` shows the progress. If a node holds the only copy, it stops and its log says what to "
            "do."
        )
    elif report.unchecked:
        report.advice = (
            "Run the check again when `argosy status` reports a healthy cluster with no range being changed."
        )
    return report


def _check_replicas(
    group_id: int, nodes: Sequence[int], status: ClusterStatusResponse, send: Callable[[Any], Coro[Any]]
) -> Coro[GroupCheckResult]:
    """Check the replicas that can answer, and add a finding for each of the others."""
    quarantined = [node for node in nodes if (group_id, node) in status.quarantined]
    silent = [node for node in nodes if node in status.suspect_nodes and node not in quarantined]
    findings = yield from check_group(group_id, [node for node in nodes if node not in quarantined + silent], send)
    findings.corrupt.update(dict.fromkeys(quarantined, "its replica is corrupt and has been quarantined"))
    findings.unchecked.update(dict.fromkeys(silent, "the node is not running, or cannot be reached"))
    return findings


def _leader_sender(router: Router, descriptor: RangeDescriptor | None) -> Callable[[Any], Coro[Any]]:
    if descriptor is None:
        return lambda message: router.call_pd(message, COMPARE_TIMEOUT_SECONDS)
    return lambda message: router.call_group(descriptor, message, COMPARE_TIMEOUT_SECONDS)


def _add_findings(
    report: CheckReport, group_id: int, descriptor: RangeDescriptor | None, findings: GroupCheckResult
) -> None:
    problems = {
        **dict.fromkeys(findings.inconsistent, "the replicas differ, and no majority agrees"),
        **dict.fromkeys(findings.diverged, "its rows differ from those of the majority"),
        **findings.corrupt,
    }
    report.rows += findings.rows
    report.damaged += [_range_finding(group_id, descriptor, *each) for each in sorted(problems.items())]
    report.unchecked += [_range_finding(group_id, descriptor, *each) for each in sorted(findings.unchecked.items())]


# -- Stopped node ------------------------------------------------------------------------------------------------------


def check_directory(data: Path, salvage_to: Path | None = None) -> CheckReport:
    """Check all stores in the directory of a stopped node, and optionally copy what is readable."""
    if salvage_to is not None and salvage_to.exists():
        raise click.ClickException(f"{salvage_to} already exists; --salvage-to needs a new path")
    with pinned(data) as root:
        stores = store_directories(root).values()
        reports = [
            _check_node(each, salvage_to if each is root else salvage_to and salvage_to / each.name) for each in stores
        ]
    total = CheckReport()
    for store, report in zip(stores, reports, strict=True):
        total.ranges |= report.ranges
        total.rows += report.rows
        prefix = f"in {store}: " if len(stores) > 1 else ""
        total.damaged += [replace(each, problem=prefix + each.problem) for each in report.damaged]
        total.advice = "\n".join(filter(None, [total.advice, report.advice and prefix + report.advice]))
    return total


def _check_node(data: DataPath, salvage_to: Path | None) -> CheckReport:
    """Check the state store and the Raft log store in one data directory."""
    try:
        directory = open_stopped_data_dir(data)
    except DirectoryInUse as error:
        raise click.ClickException(f"{error}. Stop the node, or check its cluster with --connect instead") from error
    report = CheckReport()
    try:
        _check_stores(directory, report, salvage_to)
    except NodeError as error:
        if is_shortage(error) or isinstance(error, DirectoryError) or isinstance(error.__cause__, PermissionError):
            raise
        report.damaged.append(Finding(None, None, None, None, str(error)))
    finally:
        directory.close()
    return report


def _check_stores(directory: DataDir, report: CheckReport, salvage_to: Path | None) -> None:
    path = directory.state_path
    with writer_lock(path), _progress_bar("checking rows") as progress:
        convert_format(path, TREES)
        inspection = inspect_state(path, progress)
    replica_states = decode_replica_states(inspection.records.items(), path)
    damage = assess_damage(path, inspection, affected_groups)
    ranges = stored_ranges(replica_states)
    report.ranges, report.rows = ranges.keys() - {PD_GROUP_ID}, inspection.rows
    problem = inspection.problem or "its rows differ from those of the majority"
    for group_id in sorted({*damage.replaceable, *damage.irreplaceable}):
        report.damaged.append(_range_finding(group_id, ranges[group_id], None, problem))
    if damage.irreplaceable:
        report.advice = (
            "This node holds the only copy. Restore a backup, or add --salvage-to NEW_DIRECTORY to copy what is still "
            "readable."
        )
    elif damage.replaceable:
        report.advice = "Start the node: it quarantines these replicas, and the cluster replaces them."
    elif inspection.problem:
        report.damaged.append(Finding(None, None, None, None, f"{inspection.problem}; no range has lost data"))
        report.advice = (
            "The node rebuilds the file when it detects this damage. To write an intact copy now, use --salvage-to."
        )
    for group_id, (_, replica_state) in sorted(replica_states.items()):
        if decode_quarantine(replica_state):
            report.damaged.append(
                _range_finding(group_id, None, None, "its replica is quarantined, and waits to be replaced")
            )
    new_bases = _check_logs(directory, replica_states, report)
    if salvage_to is not None:
        salvage(path, inspection, damage, salvage_to)
        if new_bases:
            continue_without_logs(salvage_to, new_bases)
        report.advice = f"Copied the readable rows to {salvage_to}. Use it instead of {directory.path}; never run both."
        if damage.irreplaceable or new_bases:
            report.advice += " In the damaged ranges, keys may be missing or have an older value."


def _check_logs(directory: DataDir, replica_states: ReplicaStates, report: CheckReport) -> dict[int, EntryId]:
    """Raise `DiskError` unless the Raft logs are intact and continue where the state store ends.

    A single node has promised nothing to others, so a salvage may discard its logs that do not fit. Those are only
    reported, and the result has the position at which each can restart.
    """
    if not exists(directory.log_path):
        raise DiskError(f"{directory.log_path} is missing")
    logs = read_logs(directory)
    new_bases: dict[int, EntryId] = {}
    for group_id, (applied, replica_state) in replica_states.items():
        log = logs.get(group_id, RecoveredLog())
        if not decode_tombstone(replica_state) and not (applied == 0 and log.base == INITIAL_ENTRY_ID):
            _, configuration, _, start = decode_replica_state(replica_state)
            try:
                reconcile_log(group_id, applied, start, log)
            except DiskError:
                if has_peers(directory.path) or len(all_members(configuration)) > 1:
                    raise
                term = start.term if applied == start.index else max(start.term, log.hard_state[0])
                new_bases[group_id] = EntryId(applied, term)
                problem = "the Raft log and the state store do not match"
                report.damaged.append(_range_finding(group_id, None, None, problem))
                report.advice = "Restore a backup, or add --salvage-to NEW_DIRECTORY to copy the rows without that log."
    return new_bases
