"""The `argosy bench` command line.

The exit code is 0 on success, 1 if a measurement is invalid (with a one-line reason), and 130 after an interrupt.
The commands are in `bench/commands/`.
"""

import os
import signal
import sys
from pathlib import Path
from types import FrameType
from typing import Any

import click

from argosy.bench.commands import FAMILIES, MAIN_COMMANDS, commands_of
from argosy.bench.commands.output import EXIT_INTERRUPTED
from argosy.bench.harness.compiled_build import exec_compiled_build
from argosy.bench.results.errors import BenchFailed
from argosy.cli.support.streams import flushed_on_exit
from argosy.node.base.child_process import PACKAGE_ROOT
from argosy.testing.checkers.history import Violation
lazy from argosy.cli.support.group import write_sections


class BenchGroup(click.Group):
    """A command group that reports a failed measurement in one line and lists its commands by family."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the main commands first, and then the others by family."""
        sections = {"Main benchmarks": list(MAIN_COMMANDS)}
        for family, heading in FAMILIES.items():
            sections[heading] = [str(each.name) for each in commands_of(family) if each.name not in MAIN_COMMANDS]
        write_sections(formatter, sections, {name: each.short_help or "" for name, each in self.commands.items()})

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command, and turn failed measurements and interrupts into exit codes."""
        signal.signal(signal.SIGTERM, _on_sigterm)
        failure: BaseExceptionGroup[BaseException] | None = None
        try:
            return super().invoke(ctx)
        except* (BenchFailed, Violation, KeyboardInterrupt) as errors:
            failure = errors
        if failure.subgroup(KeyboardInterrupt):
            sys.exit(EXIT_INTERRUPTED)
        raise click.ClickException(str(_first_leaf_error(failure))) from failure


def _on_sigterm(_: int, frame: FrameType | None) -> None:
    """Forward SIGTERM to the current SIGINT handler, so that trio and open databases are not interrupted mid-step."""
    handler = signal.getsignal(signal.SIGINT)
    (handler if callable(handler) else signal.default_int_handler)(signal.SIGINT, frame)


def _first_leaf_error(error: BaseException) -> BaseException:
    """Return the first exception that is not itself an exception group."""
    return _first_leaf_error(error.exceptions[0]) if isinstance(error, BaseExceptionGroup) else error


@click.group(cls=BenchGroup, context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
def main() -> None:
    """Benchmark Argosy on this machine, with real processes over loopback.

    Every commit is synced to disk and every read is verified. Data directories are created in $ARGOSY_BENCH_DIR
    (default: /tmp) and removed at the end. Ctrl-C stops all processes that the benchmark started.

    \b
    Examples:
      argosy bench suite --minutes 5
      argosy bench kv --write --peer etcd --json > new.json
      argosy bench compare old.json new.json --fail
    """
    if sys.platform != "linux" and click.get_current_context().invoked_subcommand not in ("report", "compare"):
        raise click.ClickException("the benchmarks need Linux, because they read /proc; run them in a Linux container")
    if not Path(os.environ.get("ARGOSY_BENCH_DIR") or ".").is_dir():
        raise click.ClickException(f"ARGOSY_BENCH_DIR is not a directory: {os.environ['ARGOSY_BENCH_DIR']}")


for family in FAMILIES:
    for command in commands_of(family):
        main.add_command(command)


def run() -> None:
    """Run the command line, in the compiled build if the clone has a current one."""
    exec_compiled_build(PACKAGE_ROOT)
    with flushed_on_exit():
        sys.exit(main(prog_name="argosy bench"))
