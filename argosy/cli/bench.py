"""The command `argosy bench`, which runs the benchmark program."""

import os
import sys

import click

from argosy.node.base.child_process import child_environment


@click.command("bench", add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench_command(arguments: tuple[str, ...]) -> None:
    """Measure Argosy on this machine; `argosy bench --help` says what there is."""
    # The bench stands on this package, and so is started and not imported.
    os.execve(sys.executable, [sys.executable, "-m", "argosy.bench", *arguments], child_environment())
