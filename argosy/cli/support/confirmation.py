"""The options and the question of the commands that print a plan before they change the cluster."""

import sys
from collections.abc import Callable

import click

EXIT_NOT_CONFIRMED = 3  # The exit status if a feasible plan was shown but not confirmed.
NOT_CONFIRMED = "not confirmed, so nothing was changed; pass --yes to skip the confirmation"
no_wait_option = click.option("--no-wait", is_flag=True, help="Start the operation and return without waiting for it.")


def plan_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --plan and --yes to a command."""
    for option in (
        click.option("--yes", is_flag=True, help="Skip the confirmation. Required when there is no terminal."),
        click.option("--plan", is_flag=True, help="Only print the plan. The exit status is 1 if it is impossible."),
    ):
        command = option(command)
    return command


def confirm() -> bool:
    """Ask whether to go on. Returns False without a terminal."""
    return sys.stdin.isatty() and sys.stdout.isatty() and click.confirm("Continue?")
