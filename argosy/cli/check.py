"""`argosy check`: looks for corruption in a running cluster, or in the data directory of a stopped node."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.progress import Progress

from argosy import remote
from argosy.cli import shown
from argosy.cli.orders import Session, all_ranges
from node.config import CONTROL_GROUP
from node.directory import Directory, open_stopped
from node.environment import convert_format
from node.errors import DirectoryInUse, DiskError, NodeError
from node.flow import Flow
from node.inspection import inspect
from node.layout import TREES, decode_marks
from node.mark import decode_mark, read_quarantine, read_tombstone
from node.ports import Recovered
from node.recovery import read_logs
from node.repair import Marks, assess, salvage, writer_lock
from node.replicas import FIRST, joined
from node.terminal import group_names, harmless
from ranges.descriptor import Descriptor
from ranges.keys import range_key_text
from ranges.placement.checking import Findings, check_group
from ranges.placement.damage import affected_groups, stored_ranges
from ranges.placement.messages import ClusterStatus, ListNodes
from ranges.router import Router

COMPARE_SECONDS = 15.0  # for a leader to compare the replicas of one range


@dataclass(frozen=True, slots=True)
class Finding:
    """One thing that is wrong. `range` is 0 for the cluster catalog, and None for the data directory as a whole."""

    range: int | None
    start: str | None
    end: str | None
    node: int | None
    problem: str

    def __str__(self) -> str:
        what = "the data directory" if self.range is None else group_names([self.range])
        span = "" if self.start is None else f" ({self.start} to {self.end})"
        return harmless(f"{what}{span}{f' on node {self.node}' if self.node else ''}: {self.problem}")


@dataclass(slots=True)
class Report:
    """The outcome of a check. `advice` is the next step if there is damage."""

    ranges: int = 0
    rows: int = 0
    damaged: list[Finding] = field(default_factory=list)
    unchecked: list[Finding] = field(default_factory=list)
    advice: str = ""

    @property
    def sound(self) -> bool:
        """Whether everything was checked, and nothing is damaged."""
        return not (self.damaged or self.unchecked)

    def print(self, as_json: bool) -> None:
        """Print the findings and a summary."""
        if as_json:
            shown.print_json({"sound": self.sound, **asdict(self)})
            return
        for label, findings in (("DAMAGED", self.damaged), ("NOT CHECKED", self.unchecked)):
            for each in findings:
                click.echo(f"{label}: {each}")
        if self.sound:
            rows, ranges = shown.count_text(self.rows, "stored row"), shown.count_text(self.ranges, "range")
            click.echo(f"no damage: checked {rows} in {ranges} and the cluster catalog")
        if self.advice:
            click.echo(self.advice)


def _finding(group: int, bounds: Any, node: int | None, problem: str) -> Finding:
    """`bounds` is anything with the `start` and `end` of a range, or None."""
    if bounds is None:
        return Finding(group, None, None, node, problem)
    return Finding(group, range_key_text(bounds.start), range_key_text(bounds.end), node, problem)


@contextmanager
def _progress(label: str) -> Iterator[Callable[[int, int], None]]:
    """Show a progress bar on standard error, if that is a terminal."""
    console = Console(stderr=True)
    with Progress(console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task(label, total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total)


# -- a running cluster -------------------------------------------------------------------------------------------------


def check_cluster(session: Session) -> Report:
    """Verify every replica of every range, and compare the replicas of each."""
    with remote.runner(session.address, session.tls_dir) as (connection, calls), _progress("checking ranges") as show:
        router = connection.core.router

        def ask(message: Any) -> Any:
            return calls.run(connection.control(message, remote.CONTROL_SECONDS))

        status = ask(ClusterStatus())
        router.directory.learn_addresses((each.node, each.address) for each in ask(ListNodes()).nodes)
        groups: dict[int, Descriptor | None] = {CONTROL_GROUP: None}
        groups.update((each.descriptor.group, each.descriptor) for each in all_ranges(ask))
        report = Report(len(groups) - 1)
        for done, (group, descriptor) in enumerate(groups.items()):
            show(done, len(groups))
            nodes = router.directory.control if descriptor is None else [each.node for each in descriptor.replicas]
            quarantined = [node for node in nodes if (group, node) in status.quarantined]
            silent = [node for node in nodes if node in status.silent and node not in quarantined]
            asked = [node for node in nodes if node not in quarantined and node not in silent]
            found = calls.run(check_group(group, asked, _leader_of(router, descriptor)))
            found.corrupt.update(dict.fromkeys(quarantined, "its replica is corrupt and has been quarantined"))
            found.unchecked.update(dict.fromkeys(silent, "the node is not running, or cannot be reached"))
            _add(report, group, descriptor, found)
    if report.damaged:
        report.advice = (
            "A damaged replica is replaced automatically while a majority of its range is sound; `argosy status` shows "
            "the progress. If a node holds the only copy, it stops and its log says what to do."
        )
    elif report.unchecked:
        report.advice = (
            "Run the check again when `argosy status` reports a healthy cluster with no range being changed."
        )
    return report


def _leader_of(router: Router, descriptor: Descriptor | None) -> Callable[[Any], Flow[Any]]:
    if descriptor is None:
        return lambda message: router.control(message, COMPARE_SECONDS)
    return lambda message: router.call_group(descriptor, message, COMPARE_SECONDS)


def _add(report: Report, group: int, descriptor: Descriptor | None, found: Findings) -> None:
    problems = {
        **dict.fromkeys(found.inconsistent, "the replicas differ, and no majority agrees"),
        **dict.fromkeys(found.diverged, "its rows differ from those of the majority"),
        **found.corrupt,
    }
    report.rows += found.rows
    report.damaged += [_finding(group, descriptor, *each) for each in sorted(problems.items())]
    report.unchecked += [_finding(group, descriptor, *each) for each in sorted(found.unchecked.items())]


# -- a stopped node ----------------------------------------------------------------------------------------------------


def check_directory(data: Path, salvage_to: Path | None = None) -> Report:
    """Check the state store and the Raft log store of a stopped node, and optionally copy what is readable."""
    if salvage_to is not None and salvage_to.exists():
        raise click.ClickException(f"{salvage_to} already exists; --salvage-to needs a new path")
    try:
        directory = open_stopped(data)
    except DirectoryInUse as error:
        raise click.ClickException(f"{error}. Stop the node, or check its cluster with --at instead") from error
    report = Report()
    try:
        _check_stores(directory, report, salvage_to)
    except NodeError as error:
        report.damaged.append(Finding(None, None, None, None, str(error)))
    finally:
        directory.close()
    return report


def _check_stores(directory: Directory, report: Report, salvage_to: Path | None) -> None:
    path = directory.state_path
    with writer_lock(path), _progress("checking rows") as show:
        convert_format(path, TREES)
        found = inspect(path, show)
    marks, damage = decode_marks(found.records.items(), path), assess(path, found, affected_groups)
    ranges = stored_ranges(marks)
    report.ranges, report.rows = len(ranges.keys() - {CONTROL_GROUP}), found.rows
    problem = found.problem or "its rows differ from those of the majority"
    for group in sorted({*damage.replaceable, *damage.irreplaceable}):
        report.damaged.append(_finding(group, ranges[group], None, problem))
    if damage.irreplaceable:
        report.advice = (
            "This node holds the only copy. Restore a backup, or add --salvage-to NEW_DIRECTORY to copy what is still "
            "readable."
        )
    elif damage.replaceable:
        report.advice = "Start the node: it quarantines these replicas, and the cluster replaces them."
    elif found.problem:
        report.damaged.append(Finding(None, None, None, None, f"{found.problem}; no range has lost data"))
        report.advice = "The node rebuilds the file by itself when it finds this. --salvage-to writes a sound copy now."
    for group, (_, mark) in sorted(marks.items()):
        if read_quarantine(mark):
            report.damaged.append(_finding(group, None, None, "its replica is quarantined, and waits to be replaced"))
    _check_logs(directory, marks)
    if salvage_to is not None:
        salvage(path, found, damage, salvage_to)
        report.advice = (
            f"Copied the readable rows to {salvage_to}. Use it instead of {directory.path}, never beside it."
        )
        if damage.irreplaceable:
            report.advice += " In the damaged ranges, keys may be missing or have an older value."


def _check_logs(directory: Directory, marks: Marks) -> None:
    """Raise `DiskError` unless the Raft logs are intact and continue where the state store ends."""
    if not directory.journal_path.exists():
        raise DiskError(f"{directory.journal_path} is missing")
    logs = read_logs(directory)
    for group, (applied, mark) in marks.items():
        log = logs.get(group, Recovered())
        if not read_tombstone(mark) and not (applied == 0 and log.base == FIRST):
            joined(group, applied, decode_mark(mark)[3], log)
