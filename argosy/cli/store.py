"""The program of one store of `argosy start --cores`. Its arguments come from `argosy/cli/cores/supervisor.py`."""

import json
import sys

import click

from argosy.cli.cores.link import EXIT_REMOVED, SupervisorLink
from argosy.cli.start import run
from argosy.gateway.base.log import node_log
from argosy.gateway.base.workers import WorkerSlot
from argosy.node.base.errors import NodeError
from argosy.node.base.pinned_path import PinnedPath
from argosy.node.base.terminal import escape_control_chars
from argosy.txn.protocol.errors import OPERATION_ERRORS


def main(encoded_options: str, encoded_link: str) -> int:
    """Run the store until it stops, and return the exit status."""
    options, (number, listeners, workers, heartbeats) = json.loads(encoded_options), json.loads(encoded_link)
    options["data"] = PinnedPath.from_argument(options["data"])
    try:
        is_removed = run(**options, link=SupervisorLink(number, listeners, WorkerSlot(*workers), heartbeats))
    except (NodeError, *OPERATION_ERRORS, OSError, click.ClickException) as error:
        with node_log(options["log_json"], number) as log:
            log.error(escape_control_chars(str(error)))
        return 1
    return EXIT_REMOVED if is_removed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
