"""The command that measures shortcuts: `python -m tests.shortcuts`."""

from itertools import groupby

import click

from tests.shortcuts.entries import SHORTCUTS
from tests.shortcuts.measuring import measure
from tests.shortcuts.workloads.lab import open_lab
from tests.work import lines_of

SAVING_MIN = 0.03


def _data_of(name: str) -> str:
    """Return the key of the shortcuts that share a lab. The rows of one workload must not slow another down."""
    workload = SHORTCUTS[name].workload
    return "tpch" if " " in workload else workload


@click.command(context_settings={"show_default": True})
@click.argument("names", nargs=-1, type=click.Choice(list(SHORTCUTS)), metavar="[NAMES]...")
@click.option("--seconds", default=1.5, type=click.FloatRange(0), help="Measure each shortcut for about this long.")
@click.option("--lines", is_flag=True, help="Count executed lines instead, which other programs cannot disturb.")
def main(names, seconds, lines):
    """Print the share of its workload's CPU time that each shortcut saves, by default for all of them."""
    for _, group in groupby(sorted(names or SHORTCUTS, key=_data_of), _data_of):
        with open_lab() as lab:
            for name in group:
                shortcut = SHORTCUTS[name]
                saving = measure(lab, shortcut, 0, lines_of) if lines else measure(lab, shortcut, seconds)
                spread = f"quartiles {saving.low:.1%} and {saving.high:.1%} of {saving.pairs} pairs"
                verdict = f"  BELOW {SAVING_MIN:.0%}" if saving.median < SAVING_MIN else ""
                click.echo(f"{name:28} {_data_of(name):18} {saving.median:6.1%}  ({spread}){verdict}")


if __name__ == "__main__":
    main(prog_name="python -m tests.shortcuts")
