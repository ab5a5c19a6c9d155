"""The shortcuts that a run turns off, and whether it audits the others, in this process or in child processes."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random

import click
import pytest

from tests.shortcuts.entries import SHORTCUTS
from tests.shortcuts.hooks import Findings, Hook
from tests.sql.support.children import patched_environment

# A seed turns off one of these shares of the shortcuts. With 0, it runs the product as it is released.
OFF_SHARES = (0, 0, 0.1, 0.1, 0.3, 0.6)
AUDITED_SHARE = 0.5  # An audit may send requests, which can hide a race.


class AuditFailed(AssertionError):
    """A cache has returned something other than a fresh computation."""


@dataclass(frozen=True)
class Selection:
    """The names of the shortcuts that are off, and whether the other caches are audited."""

    off: tuple[str, ...] = ()
    audit: bool = False

    @classmethod
    def of_seed(cls, seed: object, off: tuple[str, ...] | None = None, audit: bool | None = None) -> "Selection":
        """Derive from a seed whatever is None. A new shortcut does not change the choice for the others."""
        if off is None:
            share = Random(f"shortcuts of {seed}").choice(OFF_SHARES)
            off = tuple(name for name in SHORTCUTS if share and Random(f"{name} of {seed}").random() < share)
        return cls(off, Random(f"audit of {seed}").random() < AUDITED_SHARE if audit is None else audit)

    def options(self) -> str:
        """Return the options of `selection_options` that repeat this selection."""
        return f"--off {','.join(self.off) or 'none'} --{'audit' if self.audit else 'no-audit'}"

    def install(self, patch: pytest.MonkeyPatch, findings: Findings) -> None:
        """Patch this process. The caller must look at the failures in `findings`."""
        for name, shortcut in SHORTCUTS.items():
            if self.audit and shortcut.audit and name not in self.off:
                shortcut.audit(Hook(name, patch, findings))
        for name in self.off:
            SHORTCUTS[name].switch(Hook(name, patch, findings))

    @contextmanager
    def applied(self) -> Iterator[Findings]:
        """Patch this process during a block. Raises AuditFailed at its end, also in place of a resulting error."""
        findings = Findings()
        try:
            with pytest.MonkeyPatch.context() as patch:
                self.install(patch, findings)
                yield findings
        finally:
            if findings.failures:
                raise AuditFailed("\n".join(findings.failures))

    def environment(self, report: Path) -> dict[str, str]:
        """Return the environment variables that patch a process and its children. Audits write to `report`."""
        return patched_environment(SHORTCUTS=json.dumps([self.off, self.audit, str(report)]))


def install_in_child(patch: pytest.MonkeyPatch, variable: str) -> None:
    """Apply the selection that `Selection.environment` has encoded."""
    off, audit, report = json.loads(variable)
    Selection(tuple(off), audit).install(patch, Findings(Path(report)))


def take_failures(report: Path) -> str:
    """Return and remove the failures that the audits of child processes have reported."""
    if not report.exists():
        return ""
    return report.replace(report.with_suffix(".taken")).read_text(encoding="utf-8")


def parse_names(text: str) -> tuple[str, ...]:
    """Parse `none`, `all`, or names of shortcuts with commas between them."""
    names = {"none": (), "all": tuple(SHORTCUTS)}.get(text, tuple(text.split(",")))
    if unknown := [each for each in names if each not in SHORTCUTS]:
        raise ValueError(f"there is no shortcut {unknown[0]!r}; tests/shortcuts/entries/ lists the names")
    return names


def selection_options(command: Callable) -> Callable:
    """Give a command the arguments `off` and `audit` of `Selection.of_seed`."""
    off_help = "Turn off these shortcuts: a,b,c or none or all. By default, the seed chooses."
    audit_help = "Compute each hit of a cache again, and compare. By default, the seed chooses."
    command = click.option("--audit/--no-audit", default=None, help=audit_help)(command)
    return click.option("--off", type=parse_names, metavar="NAMES", help=off_help)(command)
