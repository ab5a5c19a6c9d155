"""Draining and decommissioning a node: what it would do, the question, the order, and how far it is.

Owns what is said, and when nothing is done: a plan that is impossible, or one that nobody said yes to. Does not own
the plan (ranges/placement/scheduler/decommission_plan.py). Interrupted, it goes on in the cluster. Read next: ranges/placement/protocol/decommission.py.
"""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

import click
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.json_output import plan_json
from argosy.cli.support.options import (
    ID_TYPE,
    cluster_options,
)
from argosy.cli.support.output import format_count
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.config import SUSPECT_SECONDS
from argosy.ranges.placement.protocol.decommission import (
    TARGET_STATES,
    AdminNodeOperation,
    DrainProgressResponse,
    GetDrainProgress,
    GetNodePlan,
    NodePlanResponse,
)
from argosy.runtime import remote

EXIT_NOT_CONFIRMED = 3  # exit code: the plan is possible and was shown, and nothing was done
POLL_SECONDS = 0.5
PROGRESS_INTERVAL_SECONDS = 5.0  # between two lines of progress where there is no terminal
REQUEST_TIMEOUT_SECONDS = 10.0
TIMEOUTS_MAX = 6

Command = TypeVar("Command", bound=Callable[..., Any])


@dataclass(frozen=True, slots=True)
class DecommissionOptions:
    """What is to become of a node: `order` it, or only show the plan; without asking; and wait for its end, or not."""

    node: int
    operation: str
    plan_only: bool
    assume_yes: bool
    wait: bool


def decommission_options(command: Command) -> Command:
    """The options of the orders by which a node goes, for a while or for ever."""
    for option in (
        click.option("--no-wait", is_flag=True, help="Give the order, and do not wait for its end."),
        click.option("--yes", is_flag=True, help="Go on without asking; needed where there is no terminal."),
        click.option(
            "--plan", is_flag=True, help="Show what it would do, and do nothing. Exit code 1 if it cannot be."
        ),
        click.argument("node", type=ID_TYPE),
    ):
        command = option(command)
    return command


@click.command("drain")
@decommission_options
@cluster_options
def drain_command(session: AdminSession, **how: Any) -> None:
    """Let NODE lead nothing and take no new replica, so that it can be stopped for a while without a hitch.

    Its replicas stay. First it is shown what that does, and it is refused if some range would stop with the node.
    It ends by `argosy undrain`, or when the node has been started again. A node that is away for longer than the
    grace of dead nodes (five minutes) is replaced all the same.
    """
    _drain_or_decommission(session, "drain", **how)


@click.command("decommission")
@decommission_options
@cluster_options
def decommission_command(session: AdminSession, **how: Any) -> None:
    """Move all that NODE holds to other nodes, then remove it from the cluster for ever.

    First it is shown what moves, how many bytes, and how many nodes may die afterwards; it is refused if some range
    has nowhere to go. A dead NODE goes the same way. When the last replica has gone its process ends by itself.
    Until then `argosy recommission` takes it back; given again, this command shows how far it is.
    """
    _drain_or_decommission(session, "decommission", **how)


@click.command("undrain")
@click.argument("node", type=ID_TYPE)
@cluster_options
def undrain_command(session: AdminSession, node: int) -> None:
    """End the drain of NODE: it may lead and take replicas again. Its next start does the same."""
    reactivate_node(session, node, "undrain")


@click.command("recommission")
@click.argument("node", type=ID_TYPE)
@cluster_options
def recommission_command(session: AdminSession, node: int) -> None:
    """Keep NODE, which is being decommissioned and still holds replicas; those that have gone do not come back."""
    reactivate_node(session, node, "recommission")


def _drain_or_decommission(
    session: AdminSession, operation: str, node: int, plan: bool, yes: bool, no_wait: bool
) -> None:
    sys.exit(drain_or_decommission(session, DecommissionOptions(node, operation, plan, yes, not no_wait)))


def drain_or_decommission(session: AdminSession, options: DecommissionOptions) -> int:
    """Show, ask, order and wait; the exit code."""
    plan: NodePlanResponse = session.request(GetNodePlan(options.node, options.operation))
    if options.plan_only or plan.reason or not session.as_json:
        _print_plan(session, plan)
    if plan.reason:
        raise click.ClickException(plan.reason)
    if options.plan_only:
        return 0
    if plan.state != TARGET_STATES[options.operation] and not options.assume_yes and not _confirm():
        if session.as_json:
            _print_plan(session, plan)
        click.echo("nothing was done: --yes goes on without asking", err=True)
        return EXIT_NOT_CONFIRMED
    session.request(AdminNodeOperation(options.node, options.operation))
    if not options.wait:
        session.print_done(
            f"node {options.node} is {TARGET_STATES[options.operation]}: `argosy nodes` shows what is left there"
        )
        return 0
    try:
        _wait_with_progress(session, options)
    except KeyboardInterrupt:
        back = "undrain" if options.operation == "drain" else "recommission"
        click.echo(f"\nit goes on in the cluster: `argosy {back} {options.node}` takes it back", err=True)
        raise
    session.print_done(
        f"node {options.node} leads nothing: it may be stopped"
        if options.operation == "drain"
        else f"node {options.node} is removed: its process ends by itself, and its directory may be deleted"
    )
    return 0


def reactivate_node(session: AdminSession, node: int, operation: str) -> None:
    """End a drain, or a decommission that has not come to its end."""
    session.request(AdminNodeOperation(node, operation))
    session.print_done(f"node {node} is up")


def _confirm() -> bool:
    return sys.stdin.isatty() and sys.stdout.isatty() and click.confirm("go on?")


# -- the plan --------------------------------------------------------------------------------------------------------


def _print_plan(session: AdminSession, plan: NodePlanResponse) -> None:
    if session.as_json:
        output.print_json(plan_json(plan))
        return
    for line in format_plan(plan):
        click.echo(line)


def format_plan(plan: NodePlanResponse) -> list[str]:
    """A plan for people."""
    node, is_drain = plan.node, plan.operation == "drain"
    silent = plan.dead or plan.silent_milliseconds > SUSPECT_SECONDS * 1000
    heard = f", and was last heard {output.format_duration(plan.silent_milliseconds)} ago" if silent else ""
    lines = [f"{plan.operation} node {node}, which is {'dead' if plan.dead else plan.state}{heard}:"]
    if plan.reason:
        return [
            *lines,
            f"  {format_count(plan.leader_counts, 'leader')} and {format_count(plan.replica_counts, 'replica')} there",
            *_format_blockers(plan),
        ]
    if is_drain:
        lines.append(f"  {format_count(plan.leader_counts, 'range')} led from there will be led from other nodes")
        lines.append(f"  {format_count(plan.replica_counts, 'replica')} there will stay")
    else:
        lines.append(
            f"  {format_count(plan.replica_counts, 'replica')} to move, {output.format_size(plan.bytes)} to copy"
        )
        lines.append(f"  {format_count(plan.leader_counts, 'range')} led from there will be led from other nodes")
    if plan.unreported_ranges:
        lines.append(
            f"  {format_count(plan.unreported_ranges, 'range')} not counted fully, as nothing is known yet: ask again soon"
        )
    for target, count, size in plan.targets:
        what = (
            format_count(count, "range") + " led"
            if is_drain
            else f"{format_count(count, 'replica')}, {output.format_size(size)}"
        )
        lines.append(f"  to node {target}: about {what}")
    if silent and not is_drain:
        lines.append("  its replicas are made anew from the others'")
    after = "while it is stopped" if is_drain else "afterwards"
    lines.append(
        f"  more nodes that may die before some range stops: {plan.fault_tolerance}, {after} {plan.fault_tolerance_after}"
    )
    if not is_drain:
        lines.append(
            f"  until the last replica has gone, `argosy recommission {node}` takes it back; then it is for ever"
        )
    return lines


def _format_blockers(plan: NodePlanResponse) -> list[str]:
    """What hinders, by reason."""
    by_reason: dict[str, list[str]] = {}
    for group, reason in plan.blocked:
        by_reason.setdefault(reason, []).append(str(group))
    lines = [
        f"  group{'' if len(groups) == 1 else 's'} {', '.join(groups)}: {reason}"
        for reason, groups in by_reason.items()
    ]
    more = plan.blocked_count - len(plan.blocked)
    return [*lines, f"  and {more} more"] if more else lines


# -- how far it is ---------------------------------------------------------------------------------------------------


def _wait_with_progress(session: AdminSession, options: DecommissionOptions) -> None:
    console = output.console()
    columns = (TextColumn("{task.description}"), BarColumn(), TextColumn("{task.fields[left]}"), TimeRemainingColumn())
    quiet = session.as_json or not console.is_terminal
    with (
        remote.open_connection(session.address, session.tls_dir) as (connection, driver),
        Progress(*columns, console=console, transient=True, disable=quiet) as bar,
    ):
        task = bar.add_task(f"node {options.node}", total=None, left="")
        most = 0
        told, told_at = "", float("-inf")

        def tell(count: int, text: str) -> None:
            nonlocal most, told, told_at
            most = max(most, count)
            bar.update(task, total=most or 1, completed=most - count, left=text)
            now = connection.clock.now()
            if quiet and not session.as_json and text != told and now >= told_at + PROGRESS_INTERVAL_SECONDS:
                told, told_at = text, now
                click.echo(text)

        driver.run(_poll_until_done(connection, options, tell))


def _poll_until_done(
    connection: remote.ClusterConnection, options: DecommissionOptions, progress: Callable[[int, str], None]
) -> Coro[None]:
    """Ask until it is over. Raises ClickException if it is over in another way, `Unavailable` after a long silence."""
    timeouts = 0
    while True:
        reply = yield from connection.core.router.call_pd(GetDrainProgress(options.node), REQUEST_TIMEOUT_SECONDS)
        timeouts = timeouts + 1 if reply is None else 0
        if timeouts > TIMEOUTS_MAX:
            raise connection.no_response_error()
        if isinstance(reply, DrainProgressResponse) and is_done(options, reply, progress):
            return
        if isinstance(reply, Refused):
            raise click.ClickException(reply.reason)
        yield Sleep(POLL_SECONDS)


def is_done(
    options: DecommissionOptions, remaining: DrainProgressResponse, progress: Callable[[int, str], None]
) -> bool:
    """Whether nothing is left to wait for. Raises ClickException if somebody has ordered something else."""
    if remaining.state not in (TARGET_STATES[options.operation], "removed"):
        raise click.ClickException(f"node {options.node} was given another order meanwhile: it is {remaining.state}")
    if options.operation == "drain":
        count = remaining.leaders + remaining.leaderless
        progress(count, f"{format_count(remaining.leaders, 'range')} led from node {options.node}")
        return count == 0
    progress(
        remaining.replicas, f"{format_count(remaining.replicas, 'replica')} left, {output.format_size(remaining.bytes)}"
    )
    return remaining.state == "removed"
