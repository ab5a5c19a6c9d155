"""An installed release of Argosy."""

import sys
from dataclasses import dataclass

from argosy.node.base.child_process import child_environment


@dataclass(frozen=True, slots=True)
class Release:
    """An installation of Argosy: its name, its interpreter, and the environment that finds it."""

    name: str
    python: str
    environment: dict[str, str]

    def command(self, *arguments: str) -> list[str]:
        """Return the interpreter's command line. `-P` keeps a clone in the working directory from being imported."""
        return [self.python, "-P", *arguments]


def this_release() -> Release:
    return Release("argosy", sys.executable, child_environment())
