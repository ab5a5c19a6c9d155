"""Option types and decorators that several commands share."""

import re
from collections.abc import Callable
from fractions import Fraction
from functools import wraps
from math import isnan
from typing import Any, NamedTuple

import click
from click.core import ParameterSource

lazy from argosy.cli.support.admin_client import AdminSession
lazy from argosy.cli.support.target import Target
lazy from argosy.node.base.terminal import format_size

POSTGRES_DEFAULTS_HELP = (
    "Give the cluster's new PostgreSQL connections PostgreSQL's defaults: READ COMMITTED, writers that wait, and "
    "sequences in call order."
)
ALLOW_USER_HELP = (
    "Let this account of the machine connect over loopback without a password or a certificate, as the node's own "
    "account and root can. Give a name, a user id, or '*' for all; can be repeated."
)
DEFAULT_ADDRESS = "127.0.0.1:4480"
SIZE_MAX = 1 << 50  # bytes
COUNT_TYPE = click.IntRange(0, 1 << 50)
ID_TYPE = click.IntRange(1, 1 << 50)  # Node and range ids. Messages cannot encode much larger integers.
OPEN_DATA_HELP = "Use this data directory: attach to the node that is running on it, or else open it."
CREATE_DATA_HELP = f"{OPEN_DATA_HELP} It is created if it is missing."
DATA_OPTIONS = {
    "table": ("NAME", "Select this SQL table."),
    "index": ("NAME", "Select this SQL index."),
    "database": ("NAME", "Select this SQL database, or look for the table or index in it."),
    "mapping": ("NAME", "Select this mapping of the Python API."),
    "prefix": ("KEY", "Select the keys with this prefix: text, or with --hex bytes after 0x."),
    "etcd_prefix": ("KEY", "Select the keys of etcd clients that have this prefix."),
}


class _Unit(NamedTuple):
    name: str
    milliseconds: int


_UNITS = {
    "ms": _Unit("milliseconds", 1),
    "s": _Unit("seconds", 1_000),
    "m": _Unit("minutes", 60_000),
    "h": _Unit("hours", 3_600_000),
    "d": _Unit("days", 86_400_000),
}
_TIME_SPAN = re.compile(rf"([0-9]{{1,15}}(?:\.[0-9]+)?)({'|'.join(_UNITS)})")
_SIZE = re.compile(r"(\d{1,18}(?:\.\d{1,9})?) ?(?:([KMGT])(?:I?B|I)?|B)", re.IGNORECASE | re.ASCII)


class StrictFloatRange(click.FloatRange):
    """A float range that rejects NaN, which passes the bounds checks of `click.FloatRange`."""

    def convert(self, value: Any, parameter: click.Parameter | None, context: click.Context | None) -> Any:
        """Convert the value, and fail if it is NaN or out of range."""
        number = super().convert(value, parameter, context)
        return self.fail("nan is not a number", parameter, context) if isnan(number) else number


class TimeSpan(StrictFloatRange):
    """A length of time such as 90s, 15m, 6h or 7d. A bare number, the bounds and the result count in `unit`."""

    name = "duration"

    def __init__(self, min: float = 0, max: float | None = None, unit: str = "s") -> None:
        super().__init__(min, max)
        self._unit = unit

    def convert(self, value: object, parameter: click.Parameter | None, context: click.Context | None) -> float:
        """Convert the value, and fail if it is malformed or out of range."""
        try:
            if match := _TIME_SPAN.fullmatch(str(value)):
                number = float(Fraction(match[1]) * _UNITS[match[2]].milliseconds / _UNITS[self._unit].milliseconds)
            else:
                number = float(str(value))
        except ValueError:
            self.fail(f"{value!r} is not a duration such as 90s, 15m, 6h or 7d", parameter, context)
        return float(super().convert(number, parameter, context))

    def _describe_range(self) -> str:
        """Add the unit to the bounds in the help and in errors."""
        return f"{super()._describe_range()} {_UNITS[self._unit].name}"


class TimeSpanWithUnit(TimeSpan):
    """A `TimeSpan` for an option that deletes data, where a bare number could mean days, a count or "forever"."""

    def convert(self, value: object, parameter: click.Parameter | None, context: click.Context | None) -> float:
        """Convert the value, and fail if it lacks a unit."""
        seconds = super().convert(value, parameter, context)
        if isinstance(value, str) and not _TIME_SPAN.fullmatch(value):
            self.fail(f"{value} needs a unit, as in 30d for days or 12h for hours", parameter, context)
        return seconds


class WholeTimeSpan(TimeSpan):
    """A `TimeSpan` that must be a whole number of its unit."""

    def convert(self, value: object, parameter: click.Parameter | None, context: click.Context | None) -> int:
        """Convert the value, and fail if it has a fraction."""
        number = super().convert(value, parameter, context)
        if not number.is_integer():
            self.fail(f"{value} is not a whole number of {_UNITS[self._unit].name}", parameter, context)
        return int(number)


class ByteSize(click.IntRange):
    """A size such as 512K, 64M or 1.5GiB. A bare number, the bounds and the result count in `unit`."""

    name = "size"

    def __init__(self, min: int = 0, max: int | None = None, unit: str = "B") -> None:
        super().__init__(min, max or SIZE_MAX // _unit_bytes(unit))
        self._unit = unit

    def convert(self, value: object, parameter: click.Parameter | None, context: click.Context | None) -> int:
        """Convert the value and round it down. Fail if it is malformed or out of range."""
        text = str(value).strip()
        try:
            if match := _SIZE.fullmatch(text):
                number = Fraction(match[1]) * _unit_bytes(match[2] or "B") / _unit_bytes(self._unit)
            else:
                number = Fraction(text if _SIZE.fullmatch(f"{text}B") else int(text))
        except ValueError:
            self.fail(f"{text[:40]!r} is not a size; use for example 256K, 512M or 4G", parameter, context)
        if 0 < number < 1:  # Zero turns many settings off.
            self.fail(f"{text!r} is less than 1 {self._unit}; use for example 256K, 512M or 4G", parameter, context)
        return int(super().convert(int(number), parameter, context))

    def _describe_range(self) -> str:
        """Add the unit to the bounds in the help and in errors."""
        low, high = (format_size(int(each or 0) * _unit_bytes(self._unit)) for each in (self.min, self.max))
        return f"{low} to {high}"


def _unit_bytes(unit: str) -> int:
    return 1 << 10 * "BKMGT".index(unit[0].upper())


class OrderedOptionsCommand(click.Command):
    """A command that also receives the order of its options on the command line, as the parameter `order`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and set `order` to the option names, with one element per occurrence."""
        occurrences = self.make_parser(ctx).parse_args(list(args))[2]
        rest = super().parse_args(ctx, args)
        ctx.params["order"] = [each.name for each in occurrences]
        return rest


def data_option[Command: Callable[..., object]](name: str, hidden: bool = False) -> Callable[[Command], Command]:
    """Return the option that selects one kind of data. `selection_options` adds all of them."""
    metavar, text = DATA_OPTIONS[name]
    return click.option(f"--{name.replace('_', '-')}", metavar=metavar, help=text, hidden=hidden)


def address_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add --connect and --tls-dir to a command, as the parameters `address` and `tls_dir`."""
    for option in (
        click.option(
            "--tls-dir",
            type=click.Path(exists=True, file_okay=False),
            help="Use the client certificate in this directory.",
        ),
        click.option(
            "--connect",
            "address",
            default=DEFAULT_ADDRESS,
            envvar="ARGOSY_ADDRESS",
            metavar="ADDRESSES",
            show_default=True,
            show_envvar=True,
            help="Connect to any of these nodes: HOST:PORT, separated by commas.",
        ),
    ):
        command = option(command)
    return command


def target_options(data_help: str) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """Return a decorator that adds --connect, --tls-dir and --data, and passes them as the parameter `target`."""

    def decorate(command: Callable[..., None]) -> Callable[..., None]:
        @address_options
        @click.option("--data", type=click.Path(file_okay=False), help=data_help)
        @wraps(command)
        def with_target(address: str, tls_dir: str | None, data: str | None, **options: Any) -> None:
            # --data overrides $ARGOSY_ADDRESS, which is often set for a whole session.
            explicit = click.get_current_context().get_parameter_source("address") is ParameterSource.COMMANDLINE
            if data is not None and (explicit or tls_dir is not None):
                raise click.UsageError(
                    "--data cannot be combined with --connect or --tls-dir; use either a data directory or a cluster"
                )
            read_only = options.pop("read_only", False)
            command(target=Target(address, tls_dir, data, read_only), **options)

        return with_target

    return decorate


def read_only_option[Command: Callable[..., object]](command: Command) -> Command:
    """Add --read-only to a command with `target_options`, which takes its value."""
    text = "Change nothing in the data directory, which may be on a read-only mount. No node may be running on it."
    return click.option("--read-only", is_flag=True, help=text)(command)


def json_option[Command: Callable[..., object]](command: Command) -> Command:
    """Add --json to a command, as the parameter `as_json`."""
    return click.option("--json", "as_json", is_flag=True, help="Print JSON instead of text.")(command)


def cluster_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add --connect, --tls-dir, --data and --json to a command, and pass them to it as an `AdminSession`."""

    @target_options("Attach to the node that is running on this data directory.")
    @json_option
    @wraps(command)
    def with_session(target: "Target", as_json: bool, **options: Any) -> None:
        command(AdminSession(target.address, target.tls_dir, as_json, target.data), **options)

    return with_session
