"""A selection of shortcuts together with tiny limits, for runs within one process."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from random import Random
from typing import NamedTuple

import click

from tests.shortcuts.hooks import Findings
from tests.shortcuts.selection import Selection, selection_options
from tests.sql.support.shrinking import tiny_limits

# A seed has limits of one of these numbers of rows, or the real ones for 0. Larger limits mix small and large paths.
TINY_ROWS = (0, 0, 0, 0, 1, 2, 3, 8)


class Variation(NamedTuple):
    """A form of the product that must give the same results as the released one, which is the default."""

    selection: Selection = Selection()
    tiny: int = 0

    @classmethod
    def of_seed(
        cls, seed: object, off: tuple[str, ...] | None = None, audit: bool | None = None, tiny: int | None = None
    ) -> "Variation":
        """Derive from a seed whatever is None."""
        if tiny is None:
            tiny = Random(f"limits of {seed}").choice(TINY_ROWS)
        return cls(Selection.of_seed(seed, off, audit), tiny)

    def options(self) -> str:
        """Return the options of `variation_options` that repeat this variation."""
        return f"{self.selection.options()} --tiny {self.tiny}"

    @contextmanager
    def applied(self) -> Iterator[Findings]:
        """Patch this process during a block. Raises AuditFailed at its end."""
        with self.selection.applied() as findings, tiny_limits(self.tiny):
            yield findings


RELEASED = Variation()


def variation_options(command: Callable) -> Callable:
    """Give a command the arguments `off`, `audit` and `tiny` of `Variation.of_seed`."""
    text = "Shrink all limits to about this many rows; 0 keeps the real ones. By default, the seed chooses."
    return selection_options(click.option("--tiny", type=click.IntRange(0), metavar="ROWS", help=text)(command))


def parse_variation(seed: object, text: str) -> Variation:
    """Return the variation for the options in a text. The seed chooses those that it lacks."""
    command = click.command()(variation_options(lambda **chosen: Variation.of_seed(seed, **chosen)))
    return command.main(text.split(), standalone_mode=False)
