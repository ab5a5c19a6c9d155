"""The commands `argosy status` and `argosy nodes`."""

import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.holds import describe_holds, fetch_holds, holds_json
from argosy.cli.support.hot_spots import describe_hot_spots, hot_spots_json
from argosy.cli.support.json_output import node_json, status_json
from argosy.cli.support.options import cluster_options
from argosy.cli.support.outage_status import OutageStatus, fetch_outage_status
from argosy.cli.support.upgrade_status import describe_upgrade, upgrade_json
from argosy.node.base.errors import AddressError
from argosy.node.base.terminal import escape_control_chars, format_groups, format_size
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus, ListNodes, NodeStatus
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS
from argosy.ranges.placement.scheduler.health import NodePlanes, format_node_state, planes_of
from argosy.runtime import remote
from argosy.txn.protocol.config import RETENTION_SECONDS
from argosy.txn.protocol.errors import Unavailable
lazy from argosy.cli.support.cert_expiry import CertificateReport, fetch_certificates

NODE_COLUMNS = ("node", "address", "state", "last heartbeat", "busy", "labels")
PLANE_COLUMNS = ("node", "placement driver", "range replicas", "range leaders")
DISK_COLUMNS = ("node", "stored", "reclaimable", "room", "capacity", "sync", "condition")
FIRST_TRY_SECONDS = 2.0  # After this long without the placement driver, the nodes are asked whether it has a majority.
LISTED_LEADERS_MAX = 6  # If more nodes lead ranges, the status gives only the lowest and the highest count.
LEADER_HEARTBEATS_MAX = 6  # The longest wait for unknown leaders, in intervals between heartbeats.


@click.command("status")
@cluster_options
def status_command(session: AdminSession) -> None:
    """Show whether the cluster is healthy, which failures it survives, and which nodes lead.

    The exit status is 1 if the cluster is unhealthy. While the placement driver is down, the nodes say what they know.
    """
    healthy = print_status(session)
    sys.exit(0 if healthy else 1)


@click.command("nodes")
@cluster_options
def nodes_command(session: AdminSession) -> None:
    """List the nodes with their state, load, part in each plane, disk space and condition.

    The control plane is the placement driver, and the data plane is the ranges. A node can take part in both.
    """
    print_nodes(session)


def print_status(session: AdminSession) -> bool:
    """Print the cluster's status, and return whether it is healthy."""
    status = _fetch_any_status(session)
    if isinstance(status, OutageStatus):
        if session.as_json:
            output.print_json(status.to_json())
        else:
            click.echo("\n".join(status.lines()))
        return False
    certificates = _fetch_certificates(session, status)
    holds = fetch_holds(session, status)
    if session.as_json:
        output.print_json(
            status_json(status, hot_spots_json(session, status.hot_spots))
            | {"certificates": [] if certificates is None else certificates.to_json(), "upgrade": upgrade_json(status)}
            | {"holds": holds_json(holds)}
        )
        return status.healthy
    hot_spots = describe_hot_spots(session, status.hot_spots)
    nodes = session.request(ListNodes()).nodes
    for line in (*_status_lines(status, nodes, certificates), *hot_spots, *describe_holds(holds)):
        click.echo(line)
    return status.healthy


def _fetch_any_status(session: AdminSession) -> ClusterStatusResponse | OutageStatus:
    """Fetch the status from the placement driver, or else from the nodes. An election is waited for."""
    try:
        return _fetch_status(replace(session, timeout=FIRST_TRY_SECONDS))
    except AddressError:
        pass  # A slow connection gets the whole timeout below.
    except Unavailable:
        if (outage := _ask_nodes(session)) is not None and outage.lacks_majority:
            return outage
    try:
        return _fetch_status(session)
    except Unavailable:
        if (outage := _ask_nodes(session)) is None:
            raise
        return outage


def _ask_nodes(session: AdminSession) -> OutageStatus | None:
    with session.connect() as (connection, driver):
        return driver.run(fetch_outage_status(connection.core.router, remote.ADMIN_TIMEOUT_SECONDS))


def _fetch_status(session: AdminSession) -> ClusterStatusResponse:
    """Fetch the status, after giving running leaders the time to report.

    The placement driver learns of leaders from heartbeats. It lacks some just after a split or its own election.
    """
    status: ClusterStatusResponse = session.request(GetClusterStatus())
    for _ in range(LEADER_HEARTBEATS_MAX):
        if not status.leaderless or status.suspect_nodes:
            break
        time.sleep(NODE_HEARTBEAT_SECONDS)
        status = session.request(GetClusterStatus())
    return status


def _status_lines(
    status: ClusterStatusResponse, nodes: Sequence[NodeStatus], certificates: "CertificateReport | None"
) -> Iterator[str]:
    """Yield the summary, followed by one line for each problem or change in progress."""
    count = output.format_count
    health = "healthy" if status.healthy else "NOT HEALTHY"
    yield f"{health}: {count(status.nodes, 'node')}, {count(status.ranges, 'range')}"
    yield f"tolerates {count(status.fault_tolerance, 'more node failure')} before a range becomes unavailable"
    yield from _locality_lines(status)
    yield from _plane_lines(status, nodes)
    if status.suspect_nodes:
        yield f"silent nodes: {_join_ids(status.suspect_nodes)}; start them, or remove them with `argosy decommission`"
    for one, other in status.broken_links:
        yield _broken_link_text(one, other)
    if status.draining:
        yield f"draining nodes: {_join_ids(status.draining)}; stopping one still counts as a node failure"
    for node, remaining in status.decommissioning:
        yield f"node {node} is being decommissioned: {count(remaining, 'replica')} left"
    if status.restore_marker:
        yield "a restore is unfinished, so data is missing; if it was interrupted, run `argosy restore` again"
    if upgrade := describe_upgrade(status.upgrade):
        yield upgrade
    yield from status.write_stall_reasons
    yield from (problem for _, problem in status.sick_nodes)
    yield from (f"warning: {text}" for text in status.warnings)
    for _, problem in status.gateway_problems:
        yield f"{escape_control_chars(problem)}; see that node's log"
    yield from _corruption_lines(status)
    groups = f"of {status.ranges + 1} Raft groups (the ranges and the placement driver)"
    if status.unavailable:
        yield f"no live majority: {status.unavailable} {groups}; if the nodes are lost, see `argosy recover`"
    if status.unavailable_ranges:
        ranges = output.format_ids("range", status.unavailable_ranges)
        yield f"garbage collection waits for {ranges}; if no replica is left, see `argosy recover give-up`"
    if status.under_replicated:
        yield f"under-replicated: {status.under_replicated} {groups}"
    if status.leaderless:
        yield f"{count(status.leaderless, 'range')} without a known leader"
    if certificates is not None:
        yield from certificates.warnings()
    yield from _pending_change_lines(status)
    if status.retention_seconds != RETENTION_SECONDS:
        retention = output.format_duration(int(status.retention_seconds * 1000))
        yield f"retention period: snapshots can read at least {retention} into the past at every replica"


def _locality_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """Describe the widest failure that the cluster survives, and where its leaders are."""
    if status.survives:
        limit = f"; {escape_control_chars(status.survival_limit)}" if status.survival_limit else ""
        yield f"survives {output.format_failure(status.survives)}{limit}"
    if status.leader_preferences:
        first = escape_control_chars(str(status.leader_preferences[0]))
        outside = output.format_count(status.unpreferred_leaders, "Raft group")
        yield f"leaders are preferred in {first}" + (
            f"; led elsewhere: {outside}" if status.unpreferred_leaders else ""
        )


def _plane_lines(status: ClusterStatusResponse, nodes: Sequence[NodeStatus]) -> Iterator[str]:
    """Describe the placement driver, and then the ranges."""
    count = output.format_count
    members, spare = output.format_ids("node", status.pd_members), count(status.pd_fault_tolerance, "more member")
    yield f"control plane: placement driver on {members}, led by node {status.pd_leader}; {spare} can fail"
    planes = {each.node: planes_of(each) for each in nodes}
    held = [each.range_replicas for each in planes.values() if each.range_replicas]
    replicas = f"{count(sum(held), 'replica')} on {count(len(held), 'node')}"
    yield f"data plane: {count(status.ranges, 'range')} with {replicas}; {_leaders_text(planes)}"


def _leaders_text(planes: Mapping[int, NodePlanes]) -> str:
    led = {node: each.range_leaders for node, each in planes.items() if each.range_leaders}
    if len(led) > LISTED_LEADERS_MAX:
        return f"{len(led)} nodes lead {min(led.values())} to {max(led.values())} ranges each"
    counts = (f"node {node} leads {output.format_count(count, 'range')}" for node, count in led.items())
    return ", ".join(counts) or "no leader is known"


def _corruption_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """Describe corrupt replicas."""
    for group, node in status.quarantined:
        yield (
            f"the replica of {format_groups([group])} on node {node} is corrupt and quarantined; it is replaced once a "
            "majority of the replicas has been verified"
        )
    for group in status.inconsistent:
        yield f"the replicas of {format_groups([group])} differ and no majority agrees; none is replaced automatically"
    for group, node in status.replaced:
        yield f"a corrupt replica of {format_groups([group])} was removed from node {node}; check that node's disk"


def _broken_link_text(one: int, other: int) -> str:
    return (
        f"broken link: nodes {one} and {other} are running but cannot reach each other; "
        "check the network and firewalls between them"
    )


def _pending_change_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """Describe the moves, splits and merges in progress."""
    if status.active_operators:
        yield f"changes in progress in {output.format_count(status.active_operators, 'Raft group')}"
    for by_load, label in ((False, "being split"), (True, "being split by load, if a key divides the requests")):
        if groups := [group for group, is_by_load in status.splitting if is_by_load == by_load]:
            yield f"{label}: {output.format_ids('range', groups)}"
    for left, right in status.merging:
        yield f"range {right} is merging into range {left}, and is frozen until the merge completes or is aborted"


def _fetch_certificates(session: AdminSession, status: ClusterStatusResponse) -> "CertificateReport | None":
    """Fetch the certificates of the client and of all nodes that are not silent. Returns None without TLS."""
    if session.tls_dir is None:
        return None
    members = [each for each in session.request(ListNodes()).nodes if each.state != "removed"]
    return fetch_certificates(
        session.tls_dir, {each.node: each.address for each in members if each.node not in status.suspect_nodes}
    )


def _join_ids(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))


def print_nodes(session: AdminSession) -> None:
    """Print every node, and its part in each plane."""
    status: ClusterStatusResponse = session.request(GetClusterStatus())
    nodes = session.request(ListNodes()).nodes
    if session.as_json:
        output.print_json([node_json(each, status) for each in nodes])
        return
    members = [each for each in nodes if each.state != "removed"]
    output.console().print(output.make_table("", NODE_COLUMNS, map(_node_cells, nodes)))
    if disks := [_disk_cells(each) for each in members if each.condition]:
        output.console().print(output.make_table("", DISK_COLUMNS, disks))
    output.console().print(output.make_table("", PLANE_COLUMNS, map(_plane_cells, members)))
    for line in _plane_lines(status, nodes):
        click.echo(line)


def _node_cells(node: NodeStatus) -> tuple[object, ...]:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    heartbeat = "" if node.state == "removed" else f"{output.format_duration(node.silent_milliseconds)} ago"
    return node.node, node.address, format_node_state(node), heartbeat, f"{node.busy_percent}%", labels


def _plane_cells(node: NodeStatus) -> tuple[object, ...]:
    planes = planes_of(node)
    return node.node, planes.pd_role or "-", planes.range_replicas, planes.range_leaders


def _disk_cells(node: NodeStatus) -> tuple[object, ...]:
    sizes = [
        "-" if each is None else format_size(each) for each in (node.used, node.reusable, node.room, node.capacity)
    ]
    sync = "-" if node.sync_seconds is None else f"{node.sync_seconds * 1000:.1f} ms"
    return node.node, *sizes, sync, ": ".join(filter(None, (node.condition, node.condition_reason)))
