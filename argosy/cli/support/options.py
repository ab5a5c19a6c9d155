"""Option types and decorators that several commands share."""

from collections.abc import Callable
from functools import wraps
from math import isnan
from typing import Any

import click

DEFAULT_ADDRESS = "127.0.0.1:4480"
COUNT_TYPE = click.IntRange(0, 1 << 50)
ID_TYPE = click.IntRange(1, 1 << 50)  # Node and range ids. Messages cannot encode much larger integers.


class StrictFloatRange(click.FloatRange):
    """A float range that rejects NaN, which passes the bounds checks of `click.FloatRange`."""

    def convert(self, value: Any, parameter: click.Parameter | None, context: click.Context | None) -> Any:
        """Convert the value, and fail if it is NaN or out of range."""
        number = super().convert(value, parameter, context)
        return self.fail("nan is not a number", parameter, context) if isnan(number) else number


class OrderedOptionsCommand(click.Command):
    """A command that also receives the order of its options on the command line, as the parameter `order`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and set `order` to the option names, with one element per occurrence."""
        occurrences = self.make_parser(ctx).parse_args(list(args))[2]
        rest = super().parse_args(ctx, args)
        ctx.params["order"] = [each.name for each in occurrences]
        return rest


def cluster_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --at, --tls-dir and --json to a command, and pass them to it as an `AdminSession`."""

    @wraps(command)
    def with_session(address: str, tls_dir: str | None, as_json: bool, **options: Any) -> None:
        # The import is late so that commands without these options do not load the client.
        from argosy.cli.support.admin_client import AdminSession

        command(AdminSession(address, tls_dir, as_json), **options)

    for option in (
        click.option("--json", "as_json", is_flag=True, help="Print JSON instead of text."),
        click.option(
            "--tls-dir",
            type=click.Path(exists=True, file_okay=False),
            help="Use the client certificate in this directory.",
        ),
        click.option(
            "--at",
            "address",
            default=DEFAULT_ADDRESS,
            show_default=True,
            envvar="ARGOSY_ADDRESS",
            show_envvar=True,
            help="Connect to any of these nodes: HOST:PORT, separated by commas.",
        ),
    ):
        with_session = option(with_session)
    return with_session
