"""The `argosy bench` commands, with one module per family.

`FAMILIES` maps each module to its heading in `--help`. Every click command that such a module defines is registered.
A command imports its scenario when it runs, which keeps `--help` fast. `options` and `output` hold what they share.
"""

from importlib import import_module

import click

MAIN_COMMANDS = ("suite", "scaling", "planes", "kv", "failover", "sql")  # `--help` lists these first.
FAMILIES = {
    "suite": "Results and comparisons",
    "key_value": "Key-value requests",
    "scaling": "Cluster size and balancing",
    "resilience": "Faults and overload",
    "bulk": "Bulk data",
    "embedded": "Embedded databases",
    "sql": "SQL",
    "models": "Simulator and scheduler",
}


def commands_of(family: str) -> list[click.Command]:
    """Return the commands of a family, in definition order."""
    return [each for each in vars(import_module(f"{__name__}.{family}")).values() if isinstance(each, click.Command)]
