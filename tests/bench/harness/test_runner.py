"""The time limit for loading and verifying a workload's data."""

from contextlib import nullcontext

import pytest
import trio

from argosy.bench.harness import runner
from argosy.bench.results.errors import BenchFailed


async def never_finish(operation):
    await trio.sleep_forever()


def test_a_load_that_takes_too_long_fails_with_advice(monkeypatch):
    monkeypatch.setattr(runner, "FINISH_SECONDS_MAX", 0.0)
    monkeypatch.setattr(runner, "_connect_client", lambda address: nullcontext(never_finish))
    with pytest.raises(BenchFailed, match="use less data"):
        trio.run(runner._run_once, "", None)
