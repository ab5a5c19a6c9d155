"""The open loop of the client library's load, in virtual time."""

from types import SimpleNamespace

import pytest

from argosy.bench.harness import closed_loop
from argosy.bench.harness.steady import sources
from argosy.node.base.coroutine import Sleep


def latencies_in_ten_seconds(monkeypatch, put_seconds):
    def put(key, value):
        yield Sleep(put_seconds)

    now = 0.0
    for module in (sources, closed_loop):
        monkeypatch.setattr(module, "time", SimpleNamespace(perf_counter=lambda: now))
    source = sources.LibrarySource(sources.LoadSpec("library", "put", "", inflight=1, ranges=2, rate=100.0))
    for sleep in source._loop(SimpleNamespace(put=put), source._arrivals()):
        now += sleep.seconds
        source.stopped = now >= 10
    return source.take()


def test_fast_server_gets_only_the_offered_rate(monkeypatch):
    assert len(latencies_in_ten_seconds(monkeypatch, 0.001)) == pytest.approx(1_000, rel=0.1)


def test_latency_includes_the_backlog_of_a_slow_server(monkeypatch):
    assert latencies_in_ten_seconds(monkeypatch, 0.02)[-1] == pytest.approx(5e6, rel=0.1)
