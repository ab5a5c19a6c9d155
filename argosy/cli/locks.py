"""The commands `argosy lock` and `argosy elect`, which hold a lock or a leadership for as long as a command runs."""

import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import NoReturn

import click

from argosy.api.coordination.leases import Lease
from argosy.api.coordination.recipes.locks import Lock, Term
from argosy.api.sync import Database
from argosy.cli.support import notation
from argosy.cli.support.options import CREATE_DATA_HELP, TimeSpan, json_option, target_options
from argosy.cli.support.supervised import SIGNAL_EXIT_BASE, SupervisedCommand, handling_signals
from argosy.cli.support.target import Target
from argosy.txn.leases.client import SHARED_TTL_SECONDS
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import LeaseExpired
from argosy.txn.recipes.election import Leader
from argosy.txn.recipes.names import COUNT_MAX, ELECTION, LOCK, check_entry_value, name_prefix

GRACE_SECONDS = 5.0
SECONDS_MAX = 86_400.0


class NotAcquired(click.ClickException):
    """A wait that ended without the lock or the leadership."""

    exit_code = 75


class Lost(click.ClickException):
    """A lock or a leadership that ended early."""

    exit_code = 76


class CommandRunner(click.Command):
    """A command that receives everything after `--` as the parameter `command`, which is None without `--`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments before `--`."""
        end = args.index("--") if "--" in args else len(args)
        rest = super().parse_args(ctx, args[:end])
        ctx.params["command"] = args[end + 1 :] if end < len(args) else None
        return rest

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Add the command to the usage line."""
        return [*super().collect_usage_pieces(ctx), "-- COMMAND..." if self.name == "lock" else "[-- COMMAND...]"]


def holding_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add --timeout, --ttl and --grace."""
    for name, lowest, default, text in (
        ("--grace", 0.0, GRACE_SECONDS, "After a loss, wait this long between SIGTERM and SIGKILL."),
        ("--ttl", TTL_SECONDS_MIN, SHARED_TTL_SECONDS, "Let others take over after this process is silent this long."),
        ("--timeout", 0.0, None, "Give up after waiting this long. 0 means not to wait."),
    ):
        seconds = TimeSpan(lowest, SECONDS_MAX)
        option = click.option(name, type=seconds, default=default, show_default=True, help=text)
        command = option(command)
    return command


@click.command("lock", cls=CommandRunner)
@click.argument("name")
@click.option(
    "--permits", type=click.IntRange(1, COUNT_MAX), metavar="N", help="Take one of N permits of the semaphore NAME."
)
@holding_options
@target_options(CREATE_DATA_HELP)
def lock_command(
    target: Target,
    name: str,
    command: list[str] | None,
    permits: int | None,
    timeout: float | None,
    ttl: float,
    grace: float,
) -> None:
    """Wait for the lock NAME, and hold it while COMMAND runs.

    COMMAND gets the fencing token in $ARGOSY_TOKEN, and the signals that are sent to this process. It is stopped if the
    lock may have been lost. The exit status is that of COMMAND, 75 if the lock was not acquired, or 76 if it was lost.
    """
    if not command:
        raise click.UsageError("give the command after --, as in `argosy lock backup -- ./backup.sh`")
    name_prefix(LOCK, name)  # A mistake must not create a data directory.
    child = SupervisedCommand(command, grace)
    with _open_with_lease(target, ttl) as (db, lease):
        lock = db.lock(name, lease=lease) if permits is None else db.semaphore(name, permits, lease=lease)
        lock.acquire(timeout)
        status = _run_while_held(child, lock, lease, f"lock {name!r}")
    sys.exit(status)


@click.command("elect", cls=CommandRunner)
@click.argument("name")
@click.argument("value", required=False)
@click.option("--observe", is_flag=True, help="Print the leader now and after each change, until interrupted.")
@holding_options
@notation.text_option
@json_option
@target_options(CREATE_DATA_HELP)
def elect_command(
    target: Target,
    name: str,
    value: str | None,
    command: list[str] | None,
    observe: bool,
    timeout: float | None,
    ttl: float,
    grace: float,
    text: bool | None,
    as_json: bool,
) -> None:
    """Show the leader of the election NAME, or campaign in it with VALUE.

    Without VALUE, print the leader's value and token. The exit status is 1 if there is no leader.

    With VALUE, wait to become the leader, print the same line, and lead until interrupted. With COMMAND, lead while it
    runs instead, as `argosy lock` does. The exit status is 75 if the election was not won, or 76 if the lead was lost.
    """
    name_prefix(ELECTION, name)
    if command == [] or (value is None and command is not None):
        raise click.UsageError("give a value and then the command, as in `argosy elect primary node-a -- ./serve`")
    if value is None:
        _show_leader(target, name, observe, as_json)
        return
    if observe:
        raise click.UsageError("--observe does not campaign; leave out either it or VALUE")
    candidate = notation.parse(value, "VALUE", text)
    try:
        check_entry_value(candidate, "VALUE is")
    except ValueError as error:
        raise click.UsageError(str(error)) from error
    child = SupervisedCommand(command, grace) if command else None
    with _open_with_lease(target, ttl) as (db, lease):
        term = db.election(name, lease=lease).campaign(candidate, timeout=timeout)
        if child is None:
            _print_leader(Leader(candidate, term.token), as_json)
            term.wait_lost()
            raise Lost(f"the lead of election {name!r} was lost, because its lease was revoked or not renewed in time")
        status = _run_while_held(child, term, lease, f"the lead of election {name!r}")
    sys.exit(status)


def _show_leader(target: Target, name: str, observe: bool, as_json: bool) -> None:
    with target.open_database(collect=observe) as db:
        for leader in db.election(name).observe():
            if leader is None and not observe:
                raise click.ClickException(f"election {name!r} has no leader")
            _print_leader(leader, as_json)
            if not observe:
                return


def _print_leader(leader: Leader | None, as_json: bool) -> None:
    if leader is None:
        line = '{"value": null, "token": null}' if as_json else ""
    elif as_json:
        line = notation.format_json(value=leader.value, token=leader.token)
    else:
        line = f"{notation.format_value(leader.value)}\t{leader.token}"
    print(line, flush=True)


@contextmanager
def _open_with_lease(target: Target, ttl: float) -> Iterator[tuple[Database, Lease]]:
    """Yield the database and a lease. However the block ends, revoking the lease releases what was acquired."""
    with (
        handling_signals((signal.SIGTERM, signal.SIGHUP), _exit_on_signal),
        target.open_database(create=True) as db,
        db.lease(ttl) as lease,
    ):
        try:
            yield db, lease
        except (TimeoutError, LeaseExpired) as error:
            raise NotAcquired(str(error)) from error


def _exit_on_signal(signum: int, _frame: FrameType | None) -> NoReturn:
    sys.exit(SIGNAL_EXIT_BASE + signum)


def _run_while_held(child: SupervisedCommand, holder: Lock | Term, lease: Lease, what: str) -> int:
    if not holder.held:  # The wait has ended just after an outage.
        lease.keep_alive()
    status = child.run({"ARGOSY_TOKEN": str(holder.token)}, holder.wait_lost)
    if status is None:
        raise Lost(f"{what} was lost, because its lease was revoked or not renewed in time; the command was stopped")
    return status
