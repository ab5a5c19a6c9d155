"""The `argosy bench` command line.

The exit code is 0 on success, 1 if a measurement is invalid (with a one-line reason), and 130 after an interrupt.
"""

import os
import signal
import sys
from collections import ChainMap, UserDict
from importlib import import_module
from pathlib import Path
from types import FrameType
from typing import Any

import click

from argosy.bench.command.output import EXIT_INTERRUPTED
from argosy.bench.harness.compiled_build import exec_compiled_build
from argosy.bench.results.errors import BenchFailed
from argosy.cli.support.streams import flushed_on_exit
from argosy.node.base.child_process import PACKAGE_ROOT
from argosy.testing.checkers.history import Violation
lazy from argosy.cli.support.group import write_sections

# The module of each command, under its heading in `--help`. The module defines it as `NAME_command`.
COMMANDS = {
    "All benchmarks and their results": dict.fromkeys(("suite", "report", "compare"), "suite.commands"),
    "Throughput and latency": {
        "kv": "scenarios.kv",
        "bank": "scenarios.bank",
        "etcd": "scenarios.etcd",
        "embedded": "scenarios.embedded",
        "features": "scenarios.features.run",
    },
    "SQL": {"pgbench": "scenarios.pgbench.run", "tpcc": "scenarios.tpcc.run", "tpch": "scenarios.tpch.run"},
    "Cluster size and failures": {
        "scaling": "scenarios.scaling.run",
        "planes": "scenarios.planes.run",
        "elasticity": "scenarios.elasticity",
        "simulated-scale": "scenarios.simulated.run",
        "failover": "scenarios.failover",
    },
}


class _LazyCommands(UserDict[str, Any]):
    """Commands by name. A lookup imports the module, so that a benchmark's process holds no other benchmark."""

    def __getitem__(self, name: str) -> Any:
        return getattr(import_module(f"argosy.bench.{self.data[name]}"), f"{name.replace('-', '_')}_command")


class BenchGroup(click.Group):
    """A command group that reports a failed measurement in one line."""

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


class _GroupWithHeadings(BenchGroup):
    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        write_sections(formatter, COMMANDS, {name: each.short_help or "" for name, each in self.commands.items()})


def _on_sigterm(_: int, frame: FrameType | None) -> None:
    """Forward SIGTERM to the current SIGINT handler, so that trio and open databases are not interrupted mid-step."""
    handler = signal.getsignal(signal.SIGINT)
    (handler if callable(handler) else signal.default_int_handler)(signal.SIGINT, frame)


def _first_leaf_error(error: BaseException) -> BaseException:
    """Return the first exception that is not itself an exception group."""
    return _first_leaf_error(error.exceptions[0]) if isinstance(error, BaseExceptionGroup) else error


@click.group(
    cls=_GroupWithHeadings,
    commands=_LazyCommands(ChainMap(*COMMANDS.values())),
    context_settings={"help_option_names": ["-h", "--help"], "show_default": True},
)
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


def run() -> None:
    """Run the command line, in the compiled build if the clone has a current one."""
    exec_compiled_build(PACKAGE_ROOT)
    with flushed_on_exit():
        sys.exit(main(prog_name="argosy bench"))
