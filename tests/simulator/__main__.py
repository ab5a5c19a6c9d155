"""The simulator's command line: `python -m tests.simulator`."""

import sys
from functools import partial
from typing import Any

import click

from argosy.cli.support.options import StrictFloatRange
from tests.shortcuts.variation import Variation, variation_options
from tests.simulator.failure_report import SHRINK_SECONDS, TRACE_TAIL_LINES, report_failure
from tests.simulator.runner.trace import enable_trace
from tests.simulator.runs import DEFAULT_SECONDS, FURTHER_WORKLOADS, RunConfig
from tests.simulator.workloads import WORKLOADS


class FaultIndexes(click.ParamType):
    """A list of indexes into a fault schedule."""

    name = "INDEXES"

    def convert(self, value: Any, parameter: Any, context: Any) -> tuple[int, ...]:
        """Parse a list such as `3,7,12`, or `none`."""
        if not isinstance(value, str) or value == "none":
            return () if value == "none" else value
        try:
            return tuple(sorted({int(each) for each in value.split(",")}))
        except ValueError:
            self.fail(f"expected `none` or fault indexes such as 3,7,12, not {value!r}", parameter, context)


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--seed", required=True, type=int, help="Derive the cluster, faults and operations from this seed.")
@click.option("--count", default=1, type=click.IntRange(1), help="Run this many consecutive seeds.")
@click.option(
    "--workload",
    default="bank",
    type=click.Choice(sorted(WORKLOADS | FURTHER_WORKLOADS)),
    help="Run this client workload.",
)
@click.option(
    "--seconds",
    default=DEFAULT_SECONDS,
    type=StrictFloatRange(0.1),
    help="Inject faults for this many simulated seconds.",
)
@click.option("--minutes", type=StrictFloatRange(0.01), help="Give that duration in minutes.", show_default=False)
@click.option("--nodes", default=0, type=click.IntRange(0, 9), help="Start this many nodes; 0 lets the seed choose.")
@click.option("--faults", type=FaultIndexes(), help="Inject only these faults of the schedule: 3,7,12 or none.")
@click.option("--files", is_flag=True, help="Use real log and state stores, in a temporary directory.")
@click.option("--wild-clocks", is_flag=True, help="Let clocks exceed their drift bound, and check only Raft safety.")
@click.option("--zones", is_flag=True, help="Put the nodes into regions and zones, and let whole ones fail.")
@click.option("--notes", is_flag=True, help="Print faults, crashes, admin operations and role changes.")
@click.option("--trace", "frames", is_flag=True, help="Print every message, in addition to the output of --notes.")
@click.option(
    "--lines", default=TRACE_TAIL_LINES, type=click.IntRange(0), help="Print this many trace lines before a failure."
)
@click.option("--shrink/--no-shrink", default=True, help="Search for the fewest faults that reproduce a failure.")
@click.option(
    "--shrink-seconds", default=SHRINK_SECONDS, type=StrictFloatRange(1), help="Limit the real time of that search."
)
@variation_options
def main(**options: Any) -> None:
    """Run a whole cluster under faults in simulated time, and check its guarantees.

    The same command produces the same history on every machine. If a guarantee is violated, the exit code is 1. The
    output then shows the command that replays the failure, the end of the trace, and the fewest faults that were found
    to reproduce it.

    \b
    One seed, with every message:  python -m tests.simulator --seed 8271 --workload lists --trace
    A hundred seeds:               python -m tests.simulator --seed 1000 --count 100 --workload registers
    A long run with five nodes:    python -m tests.simulator --seed 5 --minutes 10 --nodes 5
    On real files:                 python -m tests.simulator --seed 5 --files
    Without faults:                python -m tests.simulator --seed 5 --faults none
    As released:                   python -m tests.simulator --seed 5 --off none --no-audit --tiny 0
    Fresh seeds, all workloads:    python -m tests.simulator.soak
    """
    seconds = 60 * options["minutes"] if options["minutes"] else options["seconds"]
    for seed in range(options["seed"], options["seed"] + options["count"]):
        run = RunConfig(
            seed, options["workload"], seconds, options["nodes"], options["faults"],
            options["files"], options["wild_clocks"], options["zones"],
            Variation.of_seed(seed, options["off"], options["audit"], options["tiny"]),
        )  # fmt: skip
        trace = partial(enable_trace, write=click.echo, frames=options["frames"])
        simulation, failure = run.execute(trace if options["notes"] or options["frames"] else None)
        if failure is not None:
            report_failure(run, failure, click.echo, options["lines"], options["shrink"] and options["shrink_seconds"])
            sys.exit(1)
        click.echo(f"{seed} " + " ".join(f"{name}={count}" for name, count in simulation.totals().items()))


if __name__ == "__main__":
    main(prog_name="python -m tests.simulator")
