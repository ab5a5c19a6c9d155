"""Tests of the benchmark that compares asyncio with trio."""

import json
import subprocess
import sys


def test_ratios_cover_gets_and_puts_embedded_and_remote():
    command = [sys.executable, "-m", "argosy.bench", "async", "--seconds", "0.01", "--runs", "1", "--json"]
    rows = map(json.loads, subprocess.run(command, capture_output=True, check=True).stdout.splitlines())
    ratios = [row for row in rows if row.get("ratio") == "asyncio/trio"]
    assert [(row["shape"], row["operation"]) for row in ratios] == [
        ({"mode": mode, "tasks": 64}, operation)
        for mode in ("embedded", "remote")
        for operation in ("async-get", "async-put")
    ]
    assert all(row["per_second"] > 0 and row["cpu_us_per_request_all"] > 0 for row in ratios)
