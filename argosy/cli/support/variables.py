"""Options that can also come from environment variables."""

import os
from collections.abc import Sequence
from typing import Any

import click


class VariableOption(click.Option):
    """An option `--some-name` that takes its value from ARGOSY_SOME_NAME if it is not on the command line.

    The values of a repeatable option are separated by commas. An empty variable counts as unset, unless the option has
    `refuses_empty`.
    """

    def __init__(self, declarations: Sequence[str], refuses_empty: bool = False, **named: Any) -> None:
        self._variable = "ARGOSY_" + declarations[0].removeprefix("--").replace("-", "_").upper()
        self._refuses_empty = refuses_empty
        super().__init__(declarations, envvar=self._variable, show_envvar=True, **named)

    def value_from_envvar(self, ctx: click.Context) -> Any:
        """Return the value of the variable, or None."""
        text = os.environ.get(self._variable)
        if text == "" and self._refuses_empty:
            raise click.UsageError(f"{self._variable} is empty; give it a value, or unset it")
        if not (text and self.multiple):
            return super().value_from_envvar(ctx)
        # A template leaves `zone=` for a machine that has no zone.
        return [each for each in map(str.strip, text.split(",")) if each and each.partition("=")[1:] != ("=", "")]
