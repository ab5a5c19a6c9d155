"""The command line: installs the chosen applications, starts a cluster, and runs each check in a new database."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import click

from tests.apps.applications import APPLICATIONS, INSTALL_HINTS, Application
from tests.live.postgres.cluster import DefaultsCluster

NODES = 3
CHECK_SECONDS_MAX = 600.0
OUTPUT_LINES = 60  # of a check that has failed


def choose(only: str | None) -> list[Application]:
    """Return the applications that `only` names, or all of them."""
    by_name = {each.name: each for each in APPLICATIONS}
    names = dict.fromkeys(only.replace(",", " ").split() if only else by_name)
    if unknown := [name for name in names if name not in by_name]:
        raise click.BadParameter(f"{unknown[0]!r} is not one of {', '.join(by_name)}", param_hint="--only")
    return [by_name[name] for name in names]


def prepare(application: Application, root: Path) -> bool:
    """Install an application if necessary. Returns False if it must be skipped."""
    for program in application.programs:
        if shutil.which(program) is None:
            click.echo(f"SKIPPED {application.name}: {program} is not on the PATH; {INSTALL_HINTS[program]}")
            return False
    environment = application.environment
    if not environment.is_installed(root):
        click.echo(f"Installing {' '.join(environment.packages)} into {root / environment.name}")
        try:
            environment.install(root)
        except subprocess.SubprocessError as error:
            raise click.ClickException(f"cannot install {application.name}: {error}") from None
    return True


def run_check(application: Application, root: Path, cluster: DefaultsCluster) -> bool:
    """Run one check in a temporary folder, print its result, and return whether it has passed."""
    with cluster.connect() as connection:
        connection.execute(f"CREATE DATABASE {application.name}")
    environment, started_at = application.environment, time.monotonic()
    urls = [cluster.url(slot, application.name) for slot in cluster.ports]
    with tempfile.TemporaryDirectory(prefix="argosy-app-") as folder, tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(
            [environment.interpreter(root), application.path, *urls], cwd=folder, env=environment.variables(root),
            stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0,
        )  # fmt: skip
        try:
            process.wait(CHECK_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            click.echo(f"{application.name} did not end within {CHECK_SECONDS_MAX:.0f} s")
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # This also ends the check's workers.
        passed = process.wait() == 0
        output.seek(0)
        lines = output.read().splitlines()
    heading = f"{'passed' if passed else 'FAILED'} {application.name} in {time.monotonic() - started_at:.0f} s:"
    click.echo(" ".join([heading, *lines[-1:]]) if passed else "\n".join([heading, *lines[-OUTPUT_LINES:]]))
    return passed


@click.command()
@click.option("--directory", type=click.Path(file_okay=False, resolve_path=True, path_type=Path), required=True,
              help="Install the applications in this directory, and reuse them from there.")  # fmt: skip
@click.option("--only", help="Run only these checks, separated by commas.")
def main(directory: Path, only: str | None) -> None:
    """Check unmodified applications on three nodes with --postgres-defaults."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The nodes are then stopped too.
    chosen = choose(only)
    ready, failed = [each for each in chosen if prepare(each, directory)], 0
    if ready:
        with DefaultsCluster() as cluster:
            cluster.start(NODES)
            failed = sum(not run_check(each, directory, cluster) for each in ready)
            for log in sorted(cluster.directory.glob("*.log")):
                if "internal error" in (text := log.read_text()):
                    raise click.ClickException(f"a node has logged an internal error:\n{text}")
    click.echo(f"{len(ready) - failed} passed, {failed} failed, {len(chosen) - len(ready)} skipped")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
