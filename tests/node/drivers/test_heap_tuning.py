"""The calls into malloc around each large transfer, and the collections that growing memory starts."""

import gc
import mmap
import sys
from types import SimpleNamespace

import pytest

from argosy.node.drivers.gc_tuning import BULK_SECONDS, GrowthCollector, MallocTuner, anonymous_bytes


def test_transfers_leave_no_reference_cycles():
    """A node collects so rarely that they would add up for an hour."""
    tuner = MallocTuner()
    gc.disable()
    try:
        gc.collect(0)
        for _ in range(100):
            tuner.adapt(0.0)
            tuner.adapt(BULK_SECONDS)
        assert gc.collect(0) < 100  # Other threads may leave a few.
    finally:
        gc.enable()


@pytest.mark.parametrize(
    ("mib_by_second", "expected"),
    [
        ([110] * 30, []),
        ([200] * 5 + [100] * 30, ["young"]),
        ([200] * 30, ["young", "full"]),
        ([50] + [100] * 30, ["young", "full"]),
    ],
)
def test_only_lasting_growth_starts_a_full_collection(monkeypatch, mib_by_second, expected):
    collections = []
    monkeypatch.setattr(gc, "collect", lambda generation=2: collections.append("full" if generation else "young"))
    process = SimpleNamespace(seconds=0, mib=100)
    collector = GrowthCollector(SimpleNamespace(now=lambda: process.seconds), lambda: process.mib << 20)
    for mib in mib_by_second:
        process.seconds += 1
        process.mib = mib
        collector.poll()
    assert collections == expected


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
def test_written_pages_count_as_anonymous_memory():
    with mmap.mmap(-1, 32 << 20, mmap.MAP_PRIVATE) as pages:
        before = anonymous_bytes()
        pages[::4096] = bytes(len(pages) // 4096)
        assert anonymous_bytes() > before + len(pages) // 2
