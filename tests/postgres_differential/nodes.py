"""The node on which a seed runs: its limits, its prices, and the shortcuts that are off or audited."""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.sharding.nodes import sharded_server
from tests.shortcuts.selection import Selection
from tests.sql.support.children import patched_environment
from tests.sql.support.distortion import PRICES, distorted_environment
from tests.sql.support.shrinking import shrunk_environment

BLOCK_SEEDS = 10  # The even seeds of such a block share one node, and the odd ones another.


class Setup(NamedTuple):
    """The ways in which a node differs from the released product."""

    is_shrunk: bool
    plans: str | None
    shortcuts: Selection

    @classmethod
    def of_seed(cls, seed: int, plans: str | None, off: tuple[str, ...] | None, audit: bool | None) -> "Setup":
        """Derive from a seed whatever is None."""
        group = f"block {seed // BLOCK_SEEDS}, node {seed % 2}"
        plans = plans or Random(f"plans of {group}").choice([*PRICES, *[None] * len(PRICES)])
        return cls(bool(seed % 2), plans, Selection.of_seed(group, off, audit))

    def options(self) -> str:
        """Return the options that repeat this setup."""
        return self.shortcuts.options() + (f" --plans '{self.plans}'" if self.plans else "")


class Node:
    """A running node with one connection. The failures of its audits are in `audit_report`."""

    def __init__(self, cleanup: ExitStack, setup: Setup) -> None:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="argosy-differential-")))
        self.audit_report = folder / "audits.txt"
        self._plans = cleanup.enter_context((folder / "plans.txt").open("w+", encoding="utf-8"))
        environment = patched_environment(PLAN_LOG=self._plans.name) | setup.shortcuts.environment(self.audit_report)
        if setup.is_shrunk:
            environment |= shrunk_environment(2)
        if setup.plans:
            environment |= distorted_environment(setup.plans)
        server = cleanup.enter_context(sharded_server(folder, environment=environment))
        self.connection = cleanup.enter_context(server.connect())

    def take_choices(self) -> list[str]:
        """Return the rules and alternatives of the last plan since the previous call. Earlier ones may not have run."""
        lines = self._plans.readlines()
        return lines[-1].split() if lines else []
