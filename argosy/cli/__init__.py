"""The `argosy` command line."""

import os
import sys
from io import TextIOWrapper

import click

from argosy.cli.support.group import CliGroup

COMMANDS = {
    "argosy.cli.start": {"start": "Run one node until SIGINT or SIGTERM."},
    "argosy.cli.status": {"status": "Is all well? Exit code 1 if not.", "nodes": "Every node and how it is."},
    "argosy.cli.ranges": {
        "ranges": "Every range: its span, replicas, leader and size.",
        "rules": "Show the rules of placement, and change some.",
        "split": "Split the range that holds KEY, at KEY.",
        "merge": "Merge the range that begins at KEY into its left neighbour.",
        "move": "Move RANGE (its number in `argosy ranges`) to NODE.",
    },
    "argosy.cli.decommission": {
        "drain": "Let NODE lead nothing, so that it can be stopped for a while.",
        "undrain": "End the drain of NODE.",
        "decommission": "Move all that NODE holds to others, and remove it for ever.",
        "recommission": "Keep NODE, which is being decommissioned.",
    },
    "argosy.cli.check": {"check": "Look for corrupt data. Exit code 1 if there is any."},
    "argosy.cli.recover": {"recover": "Begin again after a majority is lost for ever."},
    "argosy.cli.cert": {"cert": "Certificates for --tls-dir, signed by an authority of the..."},
    "argosy.cli.sql": {"sql": "Carry out SQL statements."},
    "argosy.cli.bench": {"bench": "Measure Argosy on this machine; `argosy bench --help` says..."},
}


@click.group(cls=CliGroup, summaries=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="argosy")
def main() -> None:
    """Argosy, a distributed, transactional, ordered key-value database.

    \b
    One node:      argosy start --data ./one
    Two more:      argosy start --data ./two --listen 127.0.0.1:4481 --join 127.0.0.1:4480
                   argosy start --data ./three --listen 127.0.0.1:4482 --join 127.0.0.1:4480
    How is it?     argosy status
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:  # it was closed before the program began
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: SIM115  (for as long as that runs)
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # what its encoding lacks is no reason to fail
