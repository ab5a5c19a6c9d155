"""The `argosy bench` commands, with one module per family.

`FAMILIES` lists the modules in the order of `--help`. Every click command that such a module defines is registered.
A command imports its scenario when it runs, which keeps `--help` fast. `options` and `output` hold what they share.
"""

from collections.abc import Iterator
from importlib import import_module

import click

FAMILIES = (
    "suite",
    "key_value",
    "scaling",
    "balance",
    "resilience",
    "contention",
    "bulk",
    "backup",
    "metrics",
    "embedded",
    "sql",
    "models",
    "compare",
)


def all_commands() -> Iterator[click.Command]:
    """Yield the commands of every family, in definition order."""
    for family in FAMILIES:
        members = vars(import_module(f"{__name__}.{family}")).values()
        yield from (each for each in members if isinstance(each, click.Command))
