"""The declaration of `argosy dev`."""

from pathlib import Path

import click
import trio

from argosy.cli.dev.layout import DEFAULT_NODES, NODES_MAX, PORT_MAX
from argosy.cli.dev.supervisor import run_cluster
from argosy.cli.support.options import ALLOW_USER_HELP, DEFAULT_ADDRESS, POSTGRES_DEFAULTS_HELP
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.node.transport.address import parse_address


@click.command("dev")
@click.option(
    "--nodes",
    type=click.IntRange(1, NODES_MAX),
    help=f"Run this many nodes. The default is {DEFAULT_NODES}, or as many as --data already holds.",
)
@click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    help="Keep the data in this directory, with one subdirectory per node. The default is a temporary directory.",
)
@click.option(
    "--port",
    type=click.IntRange(0, PORT_MAX),
    default=parse_address(DEFAULT_ADDRESS)[1],
    show_default=True,
    help="Run the first node on this port and the others on the following ones; 0 picks free ports.",
)
@click.option(
    "--pg-port",
    "pg",
    type=click.IntRange(0, PORT_MAX),
    help="Serve PostgreSQL's protocol on this port and on the following ones. The default is 200 above --port, or "
    "free ports if those are taken.",
)
@click.option(
    "--etcd-port",
    "etcd",
    type=click.IntRange(0, PORT_MAX),
    help="Serve etcd's v3 API on this port, usually 2379, and on the following ones; 0 picks free ports.",
)
@click.option("--postgres-defaults", is_flag=True, help=POSTGRES_DEFAULTS_HELP)
@click.option("--allow-user", "allow_users", metavar="ACCOUNT", multiple=True, help=ALLOW_USER_HELP)
@click.option("--gateway-only", is_flag=True, help="Run a cluster that has access control, as `argosy start` does.")
def dev_command(
    nodes: int | None,
    data: Path | None,
    port: int,
    postgres_defaults: bool,
    allow_users: tuple[str, ...],
    gateway_only: bool,
    **gateway_ports: int | None,
) -> None:
    """Run a local cluster in this terminal, until Ctrl-C or SIGTERM.

    The command waits until the cluster is ready, prints how to connect and where the web console is, and shows the
    logs of the nodes. If a node dies, the others keep running. Only this machine can connect.
    """
    ports = {name: first for name, first in gateway_ports.items() if first is not None}
    for name in ports:
        PROTOCOLS[name].require_installed()
    options = [f"--allow-user={each}" for each in allow_users] + ["--postgres-defaults"] * postgres_defaults
    options += ["--gateway-only"] * gateway_only
    if failure := trio.run(run_cluster, nodes, data, port, ports, tuple(options)):
        raise click.ClickException(failure)
