"""Records what a release stores and offers, so that the tests in this folder can hold later releases to it.

The recorded files come from the first release, commit 99beb5f, unless they belong to a later format.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import click

from argosy.node.storage.disk.data_dir import FORMAT_VERSION
from tests.compat import archives, contract, json_output, message_formats, public_api


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--python", metavar="PATH", help="Use the release installed in this interpreter. Its modules must match the tests."
)
@click.pass_context
def main(context: click.Context, python: str | None) -> None:
    """Record data directories and interfaces for the compatibility tests."""
    if python is not None:
        # In a folder that holds only the tests, the other interpreter cannot import Argosy from the checkout.
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "tests").symlink_to(archives.HERE.parent)
            command = [os.path.abspath(python), "-m", "tests.compat", str(context.invoked_subcommand)]
            sys.exit(subprocess.run(command, cwd=folder, check=False).returncode)


@main.command()
def record_directories() -> None:
    """Write the missing archives of the current data directory format. Needs Linux."""
    for scenario in archives.SCENARIOS:
        path = archives.archive_path(FORMAT_VERSION, scenario)
        if path.exists():
            click.echo(f"{path} exists and is kept")
        else:
            archives.record(FORMAT_VERSION, scenario)
            click.echo(f"wrote {path} ({path.stat().st_size:,} bytes)")


@main.command()
def record_interfaces() -> None:
    """Add new names, flags and JSON keys to the contracts. Fails if a recorded one is gone."""
    _record("public_api", public_api.describe())
    with tempfile.TemporaryDirectory() as folder:
        _record("cli_json", json_output.describe_cli(Path(folder)))
    _record("bench_json", _run_benchmarks())


@main.command()
def record_messages() -> None:
    """Add new messages and fields to their contract. Fails if a recorded one has changed."""
    _record("message_formats", message_formats.describe())


@main.command()
def check_bench() -> None:
    """Run every benchmark, including those too slow for `make test-all`, and check its JSON keys."""
    _check("bench_json", _run_benchmarks())
    click.echo("all recorded keys are present")


def _run_benchmarks() -> contract.Contract:
    found: contract.Contract = {}
    with tempfile.TemporaryDirectory() as folder:
        for name in json_output.BENCH_QUICK | json_output.BENCH_SLOW:
            click.echo(f"running the benchmark {name}")
            found |= json_output.describe_bench(name, Path(folder))
    return found


def _check(name: str, current: contract.Contract) -> None:
    if broken := contract.violations(contract.load(name), current):
        raise click.ClickException("\n".join([f"this release breaks {contract.path_of(name)}:", *broken]))


def _record(name: str, current: contract.Contract) -> None:
    if contract.path_of(name).exists():
        _check(name, current)
    contract.save(name, current)
    click.echo(f"wrote {contract.path_of(name)} ({len(current)} entries)")


if __name__ == "__main__":
    main()
