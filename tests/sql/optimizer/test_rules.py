"""Golden scripts of the optimizer's rules, on the tables of conftest.py.

Every query must return the same rows with and without the optimizer.
"""

import re
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from unittest.mock import Mock

import pytest

from argosy.sql.executor import builder, scan
from argosy.sql.optimizer import optimizer
from argosy.sql.planner.plan import PreparedPlan
from argosy.sql.statements.explain.text import format_plan
from tests.golden import Command, run_script, scripts
from tests.sql.support.sync_session import SyncSession

pytestmark = pytest.mark.quick


class OptimizerHarness:
    """The verbs of the scripts. Each takes one statement in double quotes."""

    def __init__(self, run: SyncSession) -> None:
        self._run = run
        self._numbers = count()  # A numbered comment keeps a query from finding a cached plan.
        self.verbs = {"execute": self.execute, "rules": self.rules, "access": self.access}

    def execute(self, command: Command) -> list[str]:
        """Run a statement, and print its rows or its row count."""
        return [str(self._run(command.words[0]))]

    def rules(self, command: Command) -> Iterator[str]:
        """Print the planner's plan, and the plan after each rule that changes it."""
        calls = []

        def record(root, init_plans, search):
            calls.append((root, search))
            return optimizer.optimize(root, init_plans, search)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(builder, "optimize", record)
            explained = self._run.plan(command.words[0])
        root, search = calls[-1]  # A statement is planned again once the statistics of its tables are known.
        shown = []
        for rule in (None, *optimizer.rules(search)):
            root = optimizer.apply_rule(root, rule) if rule else root
            if (lines := format_plan(PreparedPlan(root, (), (), 0), lambda node: "")) != shown:
                yield f"{getattr(rule, 'func', rule).__name__ if rule else 'planner'}:"
                yield from (f"  {line}" for line in lines)
                shown = lines
        assert shown == explained[: len(shown)]
        yield self._verify(command.words[0])

    def access(self, command: Command) -> list[str]:
        """Print the scans, joins and sorts of the final plan on one line."""
        lines = [line.strip().split(" columns ")[0] for line in self._run.plan(command.words[0])]
        nodes = [line for line in lines if re.match(r"get |scan |sort |\w+ (\w+ )?join", line)]
        return [f"{' | '.join(nodes)} -> {self._verify(command.words[0])}"]

    def _verify(self, query: str) -> str:
        """Compare a query's rows with those of its unoptimized plan, and return their count as text."""
        arrange = list if "ORDER BY" in query else lambda rows: sorted(rows, key=repr)
        rows = arrange(self._run(query))
        with pytest.MonkeyPatch.context() as patch:
            # With more lookup keys than these limits, a table is scanned from the first key to the last.
            patch.setattr(scan, "KEYS_MAX", 1)
            patch.setattr(scan, "SPANS_MAX", 1)
            assert arrange(self._run(query)) == rows, query
        with pytest.MonkeyPatch.context() as patch:
            no_rules = Mock(side_effect=lambda root, init_plans, search: (root, tuple(init_plans)))
            patch.setattr(builder, "optimize", no_rules)
            assert arrange(self._run(f"{query} -- {next(self._numbers)}")) == rows, query
            assert no_rules.called, "a cached plan was used"
        return f"rows: {len(rows)}"


@pytest.mark.sampled(every=10)
@pytest.mark.extended
@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "scripts"), ids=lambda path: path.stem)
def test_rules_rewrite_plans_and_keep_their_rows(table, path, rewrite):
    run_script(path, OptimizerHarness(table).verbs, rewrite)
