"""The command line: installs the chosen applications, starts a cluster, and runs each check in a new database."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from itertools import permutations
from pathlib import Path

import click

from tests.apps.applications import APPLICATIONS, INSTALL_HINTS, Application
from tests.apps.tenants import SharedCluster
from tests.conftest import ROOT
from tests.live.postgres.cluster import DefaultsCluster
from tests.sharding.background import keep_sharded
from tests.sharding.writes import sharded_environment

NODES = 3
CHECK_SECONDS_MAX = 1800.0  # A check that takes longer counts as hung.
ISOLATED = ("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
OUTPUT_LINES = 60  # of a check that has failed


class ShardedCluster(DefaultsCluster):
    """Nodes whose gateways split ahead of their writes. A short check would end before a search finds its tables."""

    def __init__(self) -> None:
        super().__init__()
        self._environment = sharded_environment()

    def _spawn(self, slot: int, extra_args: list[str]) -> object:
        return super()._spawn(slot, [*extra_args, "--allow-user=nobody"])  # Gitea does not run as root.


def choose(only: str | None) -> list[Application]:
    """Return the applications that `only` names, or all of them."""
    by_name = {each.name: each for each in APPLICATIONS}
    names = dict.fromkeys(only.replace(",", " ").split() if only else by_name)
    if unknown := [name for name in names if name not in by_name]:
        raise click.BadParameter(f"{unknown[0]!r} is not one of {', '.join(by_name)}", param_hint="--only")
    return [by_name[name] for name in names]


def prepare(application: Application, root: Path) -> bool:
    """Install an application if necessary. Returns False if it must be skipped."""
    if application.tenants:
        return all(prepare(each, root) for each in choose(",".join(application.tenants)))
    environment = application.environment
    is_ready = environment.is_installed(root) or (application.provided and all(map(shutil.which, application.provided)))
    installer = environment.python if environment.installer == "pip" else environment.installer
    installers = () if is_ready else (installer,)
    for program in (*application.programs, *installers):
        if shutil.which(program) is None:
            click.echo(f"SKIPPED {application.name}: {program} is not on the PATH; {INSTALL_HINTS[program]}")
            return False
    if not application.file and (refusal := subprocess.run([*ISOLATED, "true"], capture_output=True)).returncode:
        click.echo(f"SKIPPED {application.name}: cannot create a network namespace: {refusal.stderr.decode().strip()}")
        return False
    if not is_ready:
        click.echo(f"Installing {' '.join(environment.packages)} into {root / environment.name}")
        try:
            environment.install(root)
        except subprocess.SubprocessError as error:
            raise click.ClickException(f"cannot install {application.name}: {error}") from None
    return True


def run_with_database(application: Application, root: Path, cluster: DefaultsCluster) -> bool:
    """Run the check of a PostgreSQL application on a new database."""
    with cluster.connect() as connection:
        connection.execute(f"CREATE DATABASE {application.name}")
    environment, urls = application.environment, [cluster.url(slot, application.name) for slot in cluster.ports]
    command = [environment.interpreter(root), str(application.path), *urls]
    return run_check(application.name, command, environment.variables(root))


def run_tenants(application: Application, root: Path) -> bool:
    """Run several checks as different users of one cluster with TLS, and then check that they are kept apart."""
    with SharedCluster() as cluster, ExitStack() as cleanup:
        cluster.start(NODES)
        cleanup.enter_context(keep_sharded(cluster))
        for each in choose(",".join(application.tenants)):
            command = [each.environment.interpreter(root), str(each.path), *cluster.add_tenant(each.name)]
            variables = each.environment.variables(root) | {"PGPASSWORD": each.name, "PGSSLMODE": "require"}
            if not run_check(f"{each.name} as a tenant", command, variables):
                return False
        refused = sum(cluster.check_apart(*each) for each in permutations(application.tenants, 2))
    click.echo(f"passed {application.name}: {refused} tables were out of the other user's reach")
    return True


def run_isolated(application: Application, root: Path) -> bool:
    """Run a check that starts its own cluster."""
    if application.tenants:
        return run_tenants(application, root)
    command = [*ISOLATED, sys.executable, "-m", f"tests.apps.{application.name}"]
    return run_check(application.name, command, application.environment.variables(root) | {"PYTHONPATH": str(ROOT)})


def run_check(name: str, command: list[str], variables: dict[str, str]) -> bool:
    """Run one check in a temporary folder, print its result, and return whether it has passed."""
    started_at = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="argosy-app-") as folder, tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(
            command, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0
        )
        try:
            process.wait(CHECK_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            click.echo(f"{name} did not end within {CHECK_SECONDS_MAX:.0f} s")
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # This also ends the check's workers.
        passed = process.wait() == 0
        output.seek(0)
        lines = output.read().splitlines()
    heading = f"{'passed' if passed else 'FAILED'} {name} in {time.monotonic() - started_at:.0f} s:"
    click.echo(" ".join([heading, *lines[-1:]]) if passed else "\n".join([heading, *lines[-OUTPUT_LINES:]]))
    return passed


@click.command()
@click.option("--directory", type=click.Path(file_okay=False, resolve_path=True, path_type=Path), required=True,
              help="Install the applications in this directory, and reuse them from there.")  # fmt: skip
@click.option("--only", help="Run only these checks, separated by commas.")
@click.option("--moves/--no-moves", "moves_leaders", default=True, help="Keep moving the shared cluster's leaders.")
def main(directory: Path, only: str | None, moves_leaders: bool) -> None:
    """Check unmodified applications on three sharded nodes."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The nodes are then stopped too.
    chosen = choose(only)
    ready = [each for each in chosen if prepare(each, directory)]
    failed = sum(not run_isolated(each, directory) for each in ready if not each.file)
    if with_database := [each for each in ready if each.file]:
        with ShardedCluster() as cluster:
            cluster.start(NODES)
            with keep_sharded(cluster, moves_leaders):
                failed += sum(not run_with_database(each, directory, cluster) for each in with_database)
            for log in sorted(cluster.directory.glob("*.log")):
                if "internal error" in (text := log.read_text()):
                    raise click.ClickException(f"a node has logged an internal error:\n{text}")
    click.echo(f"{len(ready) - failed} passed, {failed} failed, {len(chosen) - len(ready)} skipped")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
