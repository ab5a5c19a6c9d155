"""Apply each mutant to a copy of the source, run seeds until one fails, and print a table of results."""

import argparse
import compileall
import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from rich.console import Console
from rich.progress import Progress, track
from rich.table import Table

from tests.mutants import sample, seeds
from tests.mutants.mutant import LISTS, PACKAGES, ROOT, Mutant, listed, plant

SEEDS_MAX = 200  # A bug that one seed in ten reaches survives this many once in a billion runs.
COPIES = ROOT / "build/mutants"
COLUMNS = ("mutant", "rule", "detected by", "seeds", "seconds")

Result = dict[str, object]


def run_mutant(mutant: Mutant, seeds_max: int, seed: int, is_control: bool = False) -> Result:
    """Run seeds in a child process, on a copy of the source with this mutant applied. A control has no patch."""
    COPIES.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=COPIES) as directory:
        plant(None if is_control else mutant, Path(directory))
        disk = "files" if mutant.files else "simulated"
        command = [sys.executable, "-m", "tests.mutants.sweep", str(seeds_max), disk, str(seed), *mutant.workloads]
        environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "1", "PYTHONHASHSEED": "0", "PYTHONPATH": directory}
        process = subprocess.run(command, cwd=directory, env=environment, stdout=subprocess.PIPE, text=True)
    if process.returncode and not is_control:  # The other mutants go on, and this one counts as a survivor.
        print(f"{mutant.name}: the run failed with the error above; update the patch", file=sys.stderr)
        return {"found": "", "seeds": 0, "seconds": 0.0}
    process.check_returncode()
    result: Result = json.loads(process.stdout)
    return result


def run_mutants(selected: list[Mutant], seeds_max: int, jobs: int) -> dict[Mutant, Result]:
    """Run mutants in parallel, and record the seed that finds each."""
    last_seeds = seeds.load()
    results: dict[Mutant, Result] = {}
    with Progress(console=Console(stderr=True)) as progress, ThreadPoolExecutor(jobs) as pool:
        bar = progress.add_task("mutants", total=len(selected))
        futures = {
            pool.submit(run_mutant, each, seeds_max, last_seeds.get(each.name, seeds.FIRST_SEED)): each
            for each in selected
        }
        try:
            for future in as_completed(futures):
                mutant = futures[future]
                row = results[mutant] = future.result()
                if row["found"]:
                    last_seeds[mutant.name] = row["seed"]
                    seeds.save(last_seeds)
                summary = f"{row['found'] or 'SURVIVED'} ({row['seeds']} seeds, {row['seconds']:.0f} s)"
                progress.console.print(f"{mutant.name}: {summary}", soft_wrap=True)
                progress.advance(bar)
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
    return {mutant: results[mutant] for mutant in selected}


def failed_controls(results: dict[Mutant, Result], jobs: int) -> list[Result]:
    """Run each seed that has found a mutant on the unmodified source, and return the failures."""
    distinct = {(mutant.files, row["at"]): mutant for mutant, row in results.items() if row["found"]}
    with ThreadPoolExecutor(jobs) as pool:
        rows = pool.map(lambda each: run_mutant(each, 1, results[each]["seed"], is_control=True), distinct.values())
        return [row for row in track(rows, "controls", len(distinct), console=Console(stderr=True)) if row["found"]]


def table_rows(results: dict[Mutant, Result]) -> list[tuple[str, ...]]:
    """Return one table row per mutant."""
    return [
        (mutant.name, mutant.rule, str(row["found"] or "SURVIVED"), str(row["seeds"]), f"{row['seconds']:.0f}")
        for mutant, row in results.items()
    ]


def main(arguments: list[str]) -> int:
    """Run the selected mutants. Returns 1 if a mutant survives or the unmodified source fails, and otherwise 0."""
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument(
        "--part", choices=LISTS, action="append", help="Run only this list of mutants. May be repeated."
    )
    known = [each.name for part in LISTS for each in listed(part)]
    parser.add_argument(
        "--only", choices=known, action="append", metavar="MUTANT", help="Run only this mutant. May be repeated."
    )
    parser.add_argument(
        "--since",
        metavar="COMMIT",
        help="Run the mutants that are new since then, or whose functions have changed.",
    )
    parser.add_argument("--seeds", type=int, default=SEEDS_MAX, help="Try at most this many seeds per mutant.")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="Run this many mutants in parallel.")
    parser.add_argument("--markdown", action="store_true", help="Print the table as Markdown.")
    options = parser.parse_args(arguments)
    selected = [each for part in options.part or LISTS for each in listed(part)]
    if options.since:
        selected = sample.changed_since(options.since, selected)
    if options.only:
        selected = [each for part in LISTS for each in listed(part) if each.name in options.only]
    for package in PACKAGES:  # Otherwise, every mutant would compile the whole source.
        compileall.compile_dir(ROOT / package, quiet=1)
    results = run_mutants(selected, options.seeds, options.jobs)
    _print(table_rows(results), options.markdown)
    missed = [mutant.name for mutant, row in results.items() if not row["found"]]
    survivors = f"; survived: {', '.join(missed)}" if missed else ""
    print(f"{len(results) - len(missed)} of {len(results)} mutants detected{survivors}")
    failures = failed_controls(results, options.jobs)
    for row in failures:
        print(f"the unmodified source fails too: {row['found']} ({row['at']})")
    return 1 if missed or failures else 0


def _print(rows: list[tuple[str, ...]], markdown: bool) -> None:
    if markdown:
        for row in (COLUMNS, ("---",) * len(COLUMNS), *rows):
            print("| " + " | ".join(each.replace("|", "\\|") for each in row) + " |")
        return
    table = Table(*COLUMNS)
    for row in rows:
        table.add_row(*row)
    Console(width=160).print(table)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
