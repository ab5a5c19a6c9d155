"""The command line: runs the scripts on PostgreSQL, then the seeds on both databases, and shrinks a failure."""

import signal
import sys
import time
from collections import Counter
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path

import click

from argosy.bench.harness.postgres import PostgresServer
from tests.postgres_differential.locks.connections import PostgresConnections
from tests.postgres_differential.locks.differences import documented_difference
from tests.postgres_differential.locks.generator import Generator
from tests.postgres_differential.locks.layouts import LAYOUTS, LayoutConnections, layout_of
from tests.postgres_differential.locks.lockstep import Run, run_steps
from tests.postgres_differential.locks.stored_code import StoredCodeGenerator
from tests.shortcuts.selection import AuditFailed
from tests.shortcuts.variation import Variation, variation_options
from tests.sql.support.interleavings import SETUP, read_scripts, run_script

SCRIPTS = Path(__file__).parents[2] / "sql/postgres/locks/read_committed.txt"
SEEDS = 250
STORED_CODE_EVERY = 3
FAILED_SEEDS_MAX = 5
PROGRESS_EVERY = 20
SETTINGS = {"fsync": "off", "jit": "off", "autovacuum": "off", "log_min_messages": "fatal"}
# PostgreSQL visits rows in the order of their keys, as Argosy does, and soon reorders a queue that has a cycle.
OPTIONS = "-c enable_seqscan=off -c enable_bitmapscan=off -c deadlock_timeout=200"


def check_scripts(url):
    """Run the scripts on PostgreSQL. Returns whether it gives all the answers that they expect."""
    scripts, failures = read_scripts(SCRIPTS), 0
    for script in scripts:
        with closing(PostgresConnections(url)) as connections:
            assert connections.send("setup", SETUP) == "INSERT 0 2"
            try:
                run_script(connections, script)
            except AssertionError as error:
                failures += 1
                click.echo(f"PostgreSQL fails the script {script.splitlines()[0]!r} at {error}")
    click.echo(f"PostgreSQL passes {len(scripts) - failures} of the {len(scripts)} scripts of {SCRIPTS.name}.")
    return not failures


def run_varied(variation, layout, theirs, generator, steps):
    """Run steps on a new cluster. The failure of an audit counts as damage."""
    run = Run()
    try:
        with variation.applied():
            ours = LayoutConnections(LAYOUTS[layout])
            run = run_steps(ours, theirs, generator.setup(), steps, generator.invariants)
    except AuditFailed as error:
        run.damage += str(error)
    return run


def is_failure(run):
    return bool(run.damage or (run.difference and not documented_difference(run)))


def shrink(execute, steps, run):
    """Remove steps for as long as the rest fails. Returns the shortest run."""
    size = None
    while size != len(steps):
        size = len(steps)
        for position in reversed(range(size)):
            if is_failure(shorter := execute(fewer := steps[:position] + steps[position + 1 :])):
                steps, run = fewer, shorter
    return run


def generators(seeds):
    for seed in seeds:
        yield seed, Generator(seed)
        if seed % STORED_CODE_EVERY == 0:
            yield seed, StoredCodeGenerator(seed)


def check_seeds(theirs, seeds, deadline, chosen_layout, chosen):
    """Compare the seeds, and print a script for each failure. Returns whether there was none."""
    counts, failed = Counter(), []
    for seed, generator in generators(seeds):
        variation = Variation.of_seed(seed, **chosen)
        layout = chosen_layout or layout_of(seed)
        counts[f"with the layout {layout}"] += 1
        execute = partial(run_varied, variation, layout, theirs, generator)
        run = execute(generator.steps())
        counts.update(interleavings=1, statements=len(run.history), waits=sum(each.has_waited for each in run.history))
        counts["deadlocks"] += sum(each.theirs == "40P01" for each in run.history)
        if is_failure(run):
            failed.append(seed)
            run = shrink(execute, [(each.name, each.text) for each in run.history], run)
            options = f"--seed {seed} --layout {layout} {variation.options()}"
            click.echo(f"\nRepeat it with: python -m {__package__} {options}")
            click.echo("\n".join((f"Seed {seed}, with PostgreSQL's answers", *run.script, run.difference + run.damage)))
        elif run.difference:
            counts[f"ended at a documented difference ({documented_difference(run)})"] += 1
        if counts["interleavings"] % PROGRESS_EVERY == 0:
            click.echo(f"-- Up to seed {seed}: {counts['statements']} statements")
        if time.monotonic() > deadline or len(failed) >= FAILED_SEEDS_MAX:
            break
    click.echo("\n".join(f"{number:8} {name}" for name, number in counts.most_common()))
    click.echo(f"Failed seeds: {' '.join(map(str, failed))}" if failed else "No other differences were found.")
    return not failed


@click.command()
@click.option("--seed", type=int, help="Start at this seed, and run only it unless --count or --seconds is given.")
@click.option("--count", "seeds", type=click.IntRange(1), help=f"Run this many seeds. The default is {SEEDS}.")
@click.option("--seconds", type=click.FloatRange(0), help="Run fresh seeds, or those from --seed, for this long.")
@click.option("--layout", type=click.Choice(list(LAYOUTS)), help="Use these ranges. By default, the seed chooses.")
@variation_options
def main(seed, seeds, seconds, layout, **chosen):
    """Run random interleavings on Argosy and on PostgreSQL. Without --seed, first check the scripts on PostgreSQL."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if seconds is None:
        seeds = seeds or (SEEDS if seed is None else 1)
    first = seed if seed is not None else 1 if seconds is None else int(time.time()) * 1000
    with PostgresServer(SETTINGS) as server, closing(PostgresConnections(server.url, OPTIONS)) as theirs:
        scripts_pass = seed is not None or check_scripts(server.url)
        deadline = time.monotonic() + (float("inf") if seconds is None else seconds)
        numbers = range(first, first + seeds) if seeds else count(first)
        seeds_pass = check_seeds(theirs, numbers, deadline, layout, chosen)
    sys.exit(not (scripts_pass and seeds_pass))


if __name__ == "__main__":
    main()
