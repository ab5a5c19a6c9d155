"""The commands `argosy status` and `argosy nodes`."""

import sys
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.json_output import node_json, status_json
from argosy.cli.support.options import (
    cluster_options,
)
from argosy.node.base.terminal import format_groups
from argosy.ranges.placement.protocol.admin import (
    ClusterStatusResponse,
    GetClusterStatus,
    ListNodes,
    NodeStatus,
)
from argosy.ranges.placement.scheduler.health import format_node_state
from argosy.txn.protocol.config import RETENTION_SECONDS

if TYPE_CHECKING:
    from argosy.cli.support.cert_expiry import CertificateReport

NODE_COLUMNS = ("node", "address", "state", "last heard", "replicas", "leads", "labels")


@click.command("status")
@cluster_options
def status_command(session: AdminSession) -> None:
    """Is all well, and how many more nodes may die? Exit code 1 if not."""
    healthy = print_status(session)
    sys.exit(0 if healthy else 1)


@click.command("nodes")
@cluster_options
def nodes_command(session: AdminSession) -> None:
    """Every node and how it is. It holds replicas of ranges, and may hold one of group 0, which knows all others."""
    print_nodes(session)


def print_status(session: AdminSession) -> bool:
    """Print how the cluster is; True if all is well."""
    status: ClusterStatusResponse = session.request(GetClusterStatus())
    certificates = _fetch_certificates(session, status)
    if session.as_json:
        output.print_json(
            status_json(status) | {"certificates": [] if certificates is None else certificates.to_json()}
        )
        return status.healthy
    count, groups = output.format_count, f"of {status.ranges + 1} groups (group 0, and one for each range)"
    how = "healthy" if status.healthy else "NOT HEALTHY"
    click.echo(f"{how}: {count(status.nodes, 'node')}, {count(status.ranges, 'range')}")
    click.echo(f"{count(status.fault_tolerance, 'more node')} may die before some range stops")
    for number, text in (
        (
            len(status.suspect_nodes),
            f"silent nodes: {_join_ids(status.suspect_nodes)}; start them, or see `argosy decommission`",
        ),
        *((1, _broken_link_text(one, other)) for one, other in status.broken_links),
        (
            len(status.draining),
            f"draining nodes: {_join_ids(status.draining)}; stopping one that still runs counts as a death",
        ),
        *((1, f"node {node} is leaving: {count(left, 'replica')} left there") for node, left in status.decommissioning),
        *((1, text) for text in status.write_stall_reasons),
        *((1, text) for text in _corruption_lines(status)),
        (
            status.unavailable,
            f"{status.unavailable} {groups} have no live majority; if it never comes back, see `argosy recover`",
        ),
        (status.under_replicated, f"{status.under_replicated} {groups} have fewer live voters than wanted"),
        (status.leaderless, f"{count(status.leaderless, 'range')} without a known leader"),
        *((1, text) for text in ([] if certificates is None else certificates.warnings())),
        *((1, text) for text in _pending_change_lines(status)),
        (
            status.retention_seconds != RETENTION_SECONDS,
            f"snapshots, at any replica, surely reach {output.format_duration(int(status.retention_seconds * 1000))} back",
        ),
    ):
        if number:
            click.echo(text)
    return status.healthy


def _corruption_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """Describe corrupt replicas."""
    for group, node in status.quarantined:
        yield (
            f"the replica of {format_groups([group])} on node {node} is corrupt and quarantined; it is replaced once a "
            "majority of the replicas has been verified"
        )
    for group in status.inconsistent:
        yield f"the replicas of {format_groups([group])} differ and no majority agrees; nothing is replaced automatically"
    for group, node in status.replaced:
        yield f"a corrupt replica of {format_groups([group])} was removed from node {node}; check that node's disk"


def _broken_link_text(one: int, other: int) -> str:
    return (
        f"broken link: nodes {one} and {other} are running but cannot reach each other; "
        "check the network and firewalls between them"
    )


def _pending_change_lines(status: ClusterStatusResponse) -> Iterator[str]:
    """What is under way."""
    if status.active_operators:
        yield f"{output.format_count(status.active_operators, 'group')} being changed"
    for by_load, what in ((False, "being split"), (True, "being split by load, if a key divides the requests")):
        if groups := [group for group, busy in status.splitting if busy == by_load]:
            yield f"{what}: {output.format_ids('range', groups)}"
    for left, right in status.merging:
        yield f"range {right} is joining range {left}, and is frozen until that is done or given up"


def _fetch_certificates(session: AdminSession, status: ClusterStatusResponse) -> "CertificateReport | None":
    """Where there is TLS; silent nodes are not waited for."""
    if session.tls_dir is None:
        return None
    from argosy.cli.support.cert_expiry import fetch_certificates  # cryptography takes a tenth of a second to import

    there = [each for each in session.request(ListNodes()).nodes if each.state != "removed"]
    return fetch_certificates(
        session.tls_dir, {each.node: each.address for each in there if each.node not in status.suspect_nodes}
    )


def _join_ids(nodes: Sequence[int]) -> str:
    return ", ".join(map(str, nodes))


def print_nodes(session: AdminSession) -> None:
    """Print every node."""
    if session.as_json:
        output.print_json([node_json(each) for each in session.request(ListNodes()).nodes])
        return
    rows = [_node_cells(each) for each in session.request(ListNodes()).nodes]
    output.console().print(output.make_table("", NODE_COLUMNS, rows))


def _node_cells(node: NodeStatus) -> tuple[object, ...]:
    labels = " ".join(f"{name}={value}" for name, value in node.labels)
    heard = "" if node.state == "removed" else f"{output.format_duration(node.silent_milliseconds)} ago"
    return node.node, node.address, format_node_state(node), heard, node.replicas, node.leaders, labels
