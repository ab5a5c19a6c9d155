"""The command line of the upgrade test."""

import shutil
import signal
import sys
from pathlib import Path

import click

from tests.release.steps import LAST_RELEASE
from tests.upgrade.orders import ORDERS, run_order, say
from tests.upgrade.releases import install

CACHE = Path(sys.prefix) / "releases"


@click.command(context_settings={"help_option_names": ["-h", "--help"], "show_default": True})
@click.option("--from", "revision", default=LAST_RELEASE, help="Upgrade from this commit.")
@click.option("--order", type=click.Choice(list(ORDERS)), help="Upgrade the clients only at this time.")
def main(revision: str, order: str | None) -> None:
    """Upgrade clusters of an earlier release to this source tree, under checked load and with rollbacks."""
    if shutil.which("psql") is None:
        raise click.ClickException("psql is not on the PATH; install PostgreSQL's client programs")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    old = install(revision, CACHE)
    for name in [order] if order else ORDERS:
        run_order(name, old)
    say("passed")


if __name__ == "__main__":
    main(prog_name="python -m tests.upgrade")
