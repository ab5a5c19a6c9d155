"""The startup benchmark, against this same release."""

import subprocess
import sys

from argosy.bench.scenarios.local import startup


def test_both_programs_are_compared_with_the_baseline(monkeypatch):
    run = subprocess.run

    def run_with_usual_bytecode(command, env, **options):
        """Spare the programs an empty cache, for which they would compile the standard library too."""
        return run(command, env={name: text for name, text in env.items() if name != "PYTHONPYCACHEPREFIX"}, **options)

    monkeypatch.setattr(subprocess, "run", run_with_usual_bytecode)
    rows = list(startup.run(1, sys.executable, lambda text: None))
    assert [(row["operation"], row.get("peer") or row["ratio"]) for row in rows] == [
        (operation, name) for operation in startup.PROGRAMS for name in ("argosy", "baseline", "argosy/baseline")
    ]
    assert all(row["seconds"] > 0 and row["cpu_seconds"] > 0 for row in rows)
