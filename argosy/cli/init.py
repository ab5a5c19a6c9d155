"""The command `argosy init`, which creates the cluster for nodes that were all started with --join."""

from contextlib import suppress
from pathlib import Path
from threading import Event

import click

from argosy.cli.support.options import TimeSpan
from argosy.node.base.clock import Clock
from argosy.node.base.errors import DirectoryError
from argosy.node.base.terminal import escape_control_chars
from argosy.node.storage.disk.data_dir import StoredIdentity, stored_identity
from argosy.runtime.init_request import InitRequest

POLL_SECONDS = 0.05


@click.command("init")
@click.option(
    "--data",
    required=True,
    envvar="ARGOSY_DATA",
    show_envvar=True,
    type=click.Path(file_okay=False, path_type=Path),
    help="Ask the node that is running on this data directory.",
)
@click.option("--timeout", default=60.0, show_default=True, type=TimeSpan(min=0.0), help="Wait for this long.")
def init_command(data: Path, timeout: float) -> None:
    """Create the cluster for nodes that were all started with --join.

    Run this once, on the machine of any one node. That node creates the cluster when every address in its --join has
    answered that it belongs to none, and the other nodes then join. The exit status is 1 if no cluster was created.
    """
    identity = stored_identity(data)
    if identity is None or not identity.cluster:
        identity = _request_cluster(data, timeout)
        if not identity.join_token:  # A node that has joined keeps its token.
            click.echo(
                f"created cluster {identity.cluster.hex()[:8]}; `argosy status` shows when the others have joined"
            )
            return
    raise click.ClickException(f"the node on {data} already belongs to cluster {identity.cluster.hex()[:8]}")


def _request_cluster(data: Path, timeout: float) -> StoredIdentity:
    """Make the request once the node has started, and return the identity that it has created or got by joining."""
    request, clock, pause = InitRequest(data), Clock(), Event()
    deadline, is_submitted = clock.now() + timeout, False
    try:
        while clock.now() < deadline:
            identity = None
            with suppress(DirectoryError):  # The node may be creating its files.
                identity = stored_identity(data)
            if identity is not None and identity.cluster:
                return identity
            if identity is not None and not is_submitted:
                is_submitted = True
                request.submit()
            pause.wait(POLL_SECONDS)
    except OSError as error:
        raise click.ClickException(f"cannot write to {data}: {error.strerror}; run this as the node's user") from error
    finally:
        reason = request.withdraw()
    stored_identity(data)  # This raises a lasting error, such as the format of a cluster that a later release created.
    advice = f"check that `argosy start --data {data} --join ...` is running"
    if reason:
        advice = f"{escape_control_chars(reason)}. Every node in --join must be running, and belong to no cluster"
    raise click.ClickException(f"no cluster was created within {timeout:g} s: {advice}")
