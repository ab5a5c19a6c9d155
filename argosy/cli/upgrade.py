"""The command `argosy upgrade`, which shows, holds and finalizes the cluster version."""

import click

from argosy.cli.support import output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.options import cluster_options
from argosy.cli.support.upgrade_status import describe_upgrade, upgrade_json
from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.ranges.placement.protocol.upgrade import FinalizeUpgrade, HoldUpgrade
from argosy.runtime import remote

FINALIZE_SECONDS = 30.0
POLL_SECONDS = 0.1
NOT_CONFIRMED_STATUS = 3


@click.group("upgrade")
def upgrade_command() -> None:
    """Show, hold or finalize the cluster version.

    The cluster version rises when all nodes run a release that supports a newer one. That enables the release's new
    features, and ends the possibility of a rollback.

    \b
    Upgrade a cluster, and keep a rollback possible until the last step:
      argosy upgrade hold
      (restart the nodes with the new release, one at a time)
      argosy upgrade finalize
    """


@upgrade_command.command()
@cluster_options
def status(session: AdminSession) -> None:
    """Show the cluster version, and the versions that each node supports."""
    cluster: ClusterStatusResponse = session.request(GetClusterStatus())
    _print(session, cluster)
    if not session.as_json:
        rows = [
            (node, str(versions.supported), "silent" if node in cluster.suspect_nodes else "running")
            for node, versions in cluster.upgrade.nodes
        ]
        output.console().print(output.make_table("", ("node", "supported versions", "state"), rows))


@upgrade_command.command()
@cluster_options
def hold(session: AdminSession) -> None:
    """Keep the cluster version as it is until `finalize`, so that upgraded nodes can be rolled back."""
    session.request(HoldUpgrade())
    _print(session, session.request(GetClusterStatus()))


@upgrade_command.command()
@cluster_options
def finalize(session: AdminSession) -> None:
    """End a hold, and raise the cluster version to the highest that all nodes support. This cannot be undone.

    All nodes must be running. The exit status is 3 if the version has begun to rise and still waits for a node.
    """
    cluster: ClusterStatusResponse = session.request(GetClusterStatus())
    if cluster.suspect_nodes and cluster.upgrade.available > cluster.upgrade.version:
        silent = output.format_ids("node", cluster.suspect_nodes)
        raise click.ClickException(
            f"the cluster version cannot rise without a response from {silent}; start every silent node with the new "
            "release, or remove it with `argosy decommission`"
        )
    session.request(FinalizeUpgrade())
    with session.connect() as (connection, driver):
        cluster = driver.run(_wait_for_rise(connection))
    _print(session, cluster)
    if cluster.upgrade.version < cluster.upgrade.target:
        raise SystemExit(NOT_CONFIRMED_STATUS)


def _wait_for_rise(connection: remote.ClusterConnection) -> Coro[ClusterStatusResponse]:
    deadline = connection.clock.now() + FINALIZE_SECONDS
    while True:
        cluster: ClusterStatusResponse = yield from connection.admin_request(
            GetClusterStatus(), remote.ADMIN_TIMEOUT_SECONDS
        )
        if cluster.upgrade.version == cluster.upgrade.target or connection.clock.now() >= deadline:
            return cluster
        yield Sleep(POLL_SECONDS)


def _print(session: AdminSession, cluster: ClusterStatusResponse) -> None:
    if session.as_json:
        output.print_json(upgrade_json(cluster))
    else:
        current = f"cluster version {cluster.upgrade.version}: no upgrade is in progress"
        click.echo(describe_upgrade(cluster.upgrade) or current)
