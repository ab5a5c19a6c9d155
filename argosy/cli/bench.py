"""The command `argosy bench`, which runs the benchmark program."""

import os
import sys

import click

from argosy.node.base.child_process import child_environment


@click.command("bench", add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench_command(arguments: tuple[str, ...]) -> None:
    """Run benchmarks on this machine. `argosy bench --help` lists them."""
    # The benchmark package depends on this one, so it is executed instead of imported.
    os.execve(sys.executable, [sys.executable, "-m", "argosy.bench", *arguments], child_environment())
