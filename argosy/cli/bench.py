"""The commands `argosy bench` and `argosy demo`.

The benchmark package depends on this one, so its programs are executed instead of imported.
"""

import os
import sys

import click

from argosy.node.base.child_process import child_environment


@click.command("bench", add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench_command(arguments: tuple[str, ...]) -> None:
    """Run benchmarks on this machine. `argosy bench --help` lists them."""
    _execute("argosy.bench", *arguments)


@click.command("demo")
@click.option("--folder", type=click.Path(exists=True, file_okay=False), help="Create the data directories here.")
def demo_command(folder: str | None) -> None:
    """Start three nodes, load data, kill a node during transactions, and verify that nothing was lost.

    The nodes use free ports and temporary directories. The exit status is 1 if any data is lost or wrong.
    """
    _execute("argosy.bench.demo", *([] if folder is None else ["--folder", folder]))


def _execute(module: str, *arguments: str) -> None:
    os.execve(sys.executable, [sys.executable, "-m", module, *arguments], child_environment())
