"""The commands `argosy drain`, `undrain`, `decommission` and `recommission`.

`drain` and `decommission` print the placement driver's plan, ask for confirmation, start the operation and show its
progress. They change nothing if the plan is impossible or not confirmed. The placement driver executes the operation,
so it continues if the command is interrupted. `ranges/placement/scheduler/decommission_plan.py` computes the plan.
"""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import click
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.confirmation import EXIT_NOT_CONFIRMED, NOT_CONFIRMED, confirm, no_wait_option, plan_options
from argosy.cli.support.json_output import plan_json
from argosy.cli.support.options import ID_TYPE, cluster_options
from argosy.cli.support.output import format_count
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.terminal import format_size
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.locality import LEVELS
from argosy.ranges.placement.protocol.admin import ListNodes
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

POLL_SECONDS = 0.5
PROGRESS_INTERVAL_SECONDS = 5.0  # The minimum time between progress lines when there is no terminal.
REQUEST_TIMEOUT_SECONDS = 10.0
TIMEOUTS_MAX = 6  # The number of consecutive progress requests that may time out.


@dataclass(frozen=True, slots=True)
class DecommissionOptions:
    """The arguments of `argosy drain` or `argosy decommission`. `operation` is the name of the command."""

    node: int
    operation: str
    plan_only: bool
    assume_yes: bool
    wait: bool


@click.command("drain")
@click.argument("node", type=ID_TYPE)
@plan_options
@no_wait_option
@cluster_options
def drain_command(session: AdminSession, **options: Any) -> None:
    """Move all leaders off NODE so that it can be stopped for maintenance.

    The node keeps its replicas and receives no new ones. The command prints its plan first, and fails if stopping the
    node would make a range unavailable.

    The drain ends when the node restarts, or with `argosy undrain`. If the node stays down for longer than
    `argosy rules --dead-seconds` (five minutes by default), its replicas are rebuilt on other nodes.
    """
    _drain_or_decommission(session, "drain", **options)


@click.command("decommission")
@click.argument("node", type=ID_TYPE)
@plan_options
@no_wait_option
@cluster_options
def decommission_command(session: AdminSession, **options: Any) -> None:
    """Move all replicas off NODE and remove it from the cluster permanently.

    The command first prints its plan: the replicas and bytes to move, and how many node failures the cluster tolerates
    afterwards. It fails if a replica has nowhere to go. It also works for a dead node.

    The node's process exits when its last replica has moved. Until then, `argosy recommission` cancels the operation,
    and running this command again shows the progress.
    """
    _drain_or_decommission(session, "decommission", **options)


@click.command("undrain")
@click.argument("node", type=ID_TYPE)
@cluster_options
def undrain_command(session: AdminSession, node: int) -> None:
    """End the drain of NODE, so that it can hold leaders and receive replicas again.

    Restarting the node has the same effect.
    """
    reactivate_node(session, node, "undrain")


@click.command("recommission")
@click.argument("node", type=ID_TYPE)
@cluster_options
def recommission_command(session: AdminSession, node: int) -> None:
    """Cancel the decommissioning of NODE.

    This is possible while the node still holds a replica. Moves that have completed are not undone.
    """
    reactivate_node(session, node, "recommission")


def _drain_or_decommission(
    session: AdminSession, operation: str, node: int, plan: bool, yes: bool, no_wait: bool
) -> None:
    sys.exit(drain_or_decommission(session, DecommissionOptions(node, operation, plan, yes, not no_wait)))


def drain_or_decommission(session: AdminSession, options: DecommissionOptions) -> int:
    """Print the plan, ask for confirmation, start the operation and wait for it. Returns the exit status."""
    try:
        plan: NodePlanResponse = session.request(GetNodePlan(options.node, options.operation))
    except click.ClickException:
        if options.operation != "decommission" or options.plan_only or not _is_removed(session, options.node):
            raise
        session.print_done(f"node {options.node} has already been removed")
        return 0
    if options.plan_only or plan.reason or not session.as_json:
        _print_plan(session, plan)
    if plan.reason:
        raise click.ClickException(plan.reason)
    if options.plan_only:
        return 0
    if plan.state != TARGET_STATES[options.operation] and not options.assume_yes and not confirm():
        if session.as_json:
            _print_plan(session, plan)
        click.echo(NOT_CONFIRMED, err=True)
        return EXIT_NOT_CONFIRMED
    session.request(AdminNodeOperation(options.node, options.operation))
    if not options.wait:
        session.print_done(
            f"node {options.node} is {TARGET_STATES[options.operation]}; run `argosy nodes` to see the progress"
        )
        return 0
    try:
        _wait_with_progress(session, options)
    except KeyboardInterrupt:
        undo_command = "undrain" if options.operation == "drain" else "recommission"
        click.echo(
            f"\nthe operation continues in the cluster; run `argosy {undo_command} {options.node}` to cancel it",
            err=True,
        )
        raise
    session.print_done(
        f"node {options.node} has no leaders left and can be stopped"
        if options.operation == "drain"
        else f"node {options.node} has been removed; its process exits, and you can delete its data directory"
    )
    return 0


def _is_removed(session: AdminSession, node: int) -> bool:
    return any(each.node == node and each.state == "removed" for each in session.request(ListNodes()).nodes)


def reactivate_node(session: AdminSession, node: int, operation: str) -> None:
    """End a drain, or cancel a decommissioning that has not completed."""
    session.request(AdminNodeOperation(node, operation))
    session.print_done(f"node {node} is up")


# -- Plan --------------------------------------------------------------------------------------------------------------


def _print_plan(session: AdminSession, plan: NodePlanResponse) -> None:
    if session.as_json:
        output.print_json(plan_json(plan))
        return
    for line in format_plan(plan):
        click.echo(line)


def format_plan(plan: NodePlanResponse) -> list[str]:
    """Return the lines that describe a plan to the user."""
    node, is_drain = plan.node, plan.operation == "drain"
    silent = plan.dead or plan.silent_milliseconds > SUSPECT_SECONDS * 1000
    heartbeat = f", last heartbeat {output.format_duration(plan.silent_milliseconds)} ago" if silent else ""
    lines = [f"plan to {plan.operation} node {node} ({'dead' if plan.dead else plan.state}{heartbeat}):"]
    leaders, replicas = format_count(plan.leader_count, "leader"), format_count(plan.replica_count, "replica")
    if plan.reason:
        return [*lines, f"  the node holds {leaders} and {replicas}", *_format_blockers(plan)]
    if is_drain:
        lines.append(f"  {leaders} to transfer to other nodes")
        lines.append(f"  {replicas} will stay on the node")
    else:
        lines.append(f"  {replicas} to move, {format_size(plan.bytes)} to copy")
        lines.append(f"  {leaders} to transfer to other nodes")
    if plan.unreported_ranges:
        unreported = format_count(plan.unreported_ranges, "range")
        lines.append(f"  these figures are incomplete: no report yet from {unreported}; try again shortly")
    for target, count, size in plan.targets:
        share = format_count(count, "leader") if is_drain else f"{format_count(count, 'replica')}, {format_size(size)}"
        lines.append(f"  to node {target}: about {share}")
    if silent and not is_drain:
        lines.append("  the node's replicas will be rebuilt from those on other nodes")
    period = "while the node is stopped" if is_drain else "afterwards"
    lines.append(f"  node failures tolerated: {plan.fault_tolerance} now, {plan.fault_tolerance_after} {period}")
    if not is_drain:
        if plan.survives != plan.survives_after and plan.survives in LEVELS:
            now, after = map(output.format_failure, (plan.survives, plan.survives_after))
            lines.append(f"  the cluster now survives {now}; afterwards it survives {after}")
        lines.append(f"  removal is permanent; until the last replica moves, `argosy recommission {node}` cancels it")
    return lines


def _format_blockers(plan: NodePlanResponse) -> list[str]:
    """Return the lines that list the groups that block the plan, grouped by reason."""
    by_reason: dict[str, list[str]] = {}
    for group, reason in plan.blocked:
        by_reason.setdefault(reason, []).append(str(group))
    lines = [
        f"  group{'' if len(groups) == 1 else 's'} {', '.join(groups)}: {reason}"
        for reason, groups in by_reason.items()
    ]
    unlisted = plan.blocked_count - len(plan.blocked)
    return [*lines, f"  and {unlisted} more"] if unlisted else lines


# -- Progress ----------------------------------------------------------------------------------------------------------


def _wait_with_progress(session: AdminSession, options: DecommissionOptions) -> None:
    console = output.console()
    columns = (TextColumn("{task.description}"), BarColumn(), TextColumn("{task.fields[left]}"), TimeRemainingColumn())
    quiet = session.as_json or not console.is_terminal
    with (
        session.connect() as (connection, driver),
        Progress(*columns, console=console, transient=True, disable=quiet) as bar,
    ):
        task = bar.add_task(f"node {options.node}", total=None, left="")
        peak = 0
        printed_text, printed_at = "", float("-inf")

        def report(count: int, text: str) -> None:
            nonlocal peak, printed_text, printed_at
            peak = max(peak, count)
            bar.update(task, total=peak or 1, completed=peak - count, left=text)
            now = connection.clock.now()
            if quiet and not session.as_json and text != printed_text and now >= printed_at + PROGRESS_INTERVAL_SECONDS:
                printed_text, printed_at = text, now
                click.echo(text)

        driver.run(_poll_until_done(connection, options, report))


def _poll_until_done(
    connection: remote.ClusterConnection, options: DecommissionOptions, progress: Callable[[int, str], None]
) -> Coro[None]:
    """Poll the placement driver until the operation is complete.

    Raises `ClickException` if the request is refused or another operation replaces this one, and `Unavailable` after
    too many consecutive timeouts.
    """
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
    """Report the remaining work to `progress`, and return whether the operation is complete.

    Raises `ClickException` if another operation has changed the node's state.
    """
    if remaining.state not in (TARGET_STATES[options.operation], "removed"):
        raise click.ClickException(f"another operation changed the state of node {options.node} to {remaining.state}")
    if options.operation == "drain":
        count = remaining.leaders + remaining.leaderless
        progress(count, f"{format_count(remaining.leaders, 'leader')} left on node {options.node}")
        return count == 0
    progress(remaining.replicas, f"{format_count(remaining.replicas, 'replica')} left, {format_size(remaining.bytes)}")
    return remaining.state == "removed"
