"""Option types and decorators that several commands share."""

from collections.abc import Callable
from functools import wraps
from math import isnan
from typing import Any

import click

DEFAULT_ADDRESS = "127.0.0.1:4480"
COUNT_TYPE = click.IntRange(0, 1 << 50)
ID_TYPE = click.IntRange(1, 1 << 50)  # of a node or a range: no message holds much larger ones


class StrictFloatRange(click.FloatRange):
    """A number in a range; nan is none, though it lies in every range."""

    def convert(self, value: Any, parameter: click.Parameter | None, context: click.Context | None) -> Any:
        """Fails where it is none."""
        number = super().convert(value, parameter, context)
        return self.fail("nan is not a number", parameter, context) if isnan(number) else number


class OrderedOptionsCommand(click.Command):
    """A command that hears in which order its options were given, those of different names, too: as `order`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """As every command does, and the names of the options, each as often as it was given."""
        given = self.make_parser(ctx).parse_args(list(args))[2]
        rest = super().parse_args(ctx, args)
        ctx.params["order"] = [each.name for each in given]
        return rest


def cluster_options(command: Callable[..., None]) -> Callable[..., None]:
    """The options of every command that speaks to a running cluster; it gets them as a `Session`."""

    @wraps(command)
    def asked(address: str, tls_dir: str | None, as_json: bool, **given: Any) -> None:
        from argosy.cli.support.admin_client import AdminSession

        command(AdminSession(address, tls_dir, as_json), **given)

    for option in (
        click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table."),
        click.option("--tls-dir", type=click.Path(exists=True, file_okay=False), help="CA, certificate and key."),
        click.option(
            "--at", "address", default=DEFAULT_ADDRESS, show_default=True, envvar="ARGOSY_ADDRESS", show_envvar=True,
            help="Any nodes of the cluster: HOST:PORT, separated by commas.",
        ),
    ):  # fmt: skip
        asked = option(asked)
    return asked
