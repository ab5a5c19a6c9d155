"""Golden scripts of the commit protocol: one per isolation anomaly, and one or more per rule."""

from pathlib import Path

import pytest

from tests.golden import run_script, scripts
from tests.txn.support.script_harness import ScriptHarness

HERE = Path(__file__).parent


@pytest.mark.parametrize("path", [*scripts(HERE / "anomalies"), *scripts(HERE / "rules")], ids=lambda path: path.stem)
def test_commits_follow_the_rules_and_prevent_anomalies(path: Path, rewrite: bool) -> None:
    run_script(path, ScriptHarness().verbs, rewrite)
