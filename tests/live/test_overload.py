"""Overload on a real node: a burst of large reads."""

import re
from pathlib import Path

import pytest
import trio

import argosy
from argosy.bench.harness.cluster import ProcessCluster

GETS = 300
VALUE = bytes(1 << 20)


@pytest.mark.linux
def test_burst_of_large_reads_uses_bounded_memory(tmp_path):
    async def burst(address: str) -> list[int]:
        sizes = []

        async def get() -> None:
            sizes.append(len(await db.get("large")))

        async with argosy.connect(address, timeout=600) as db:  # The last get waits for all others.
            await db.put("large", VALUE)
            async with trio.open_nursery() as nursery:
                for _ in range(GETS):
                    nursery.start_soon(get)
        return sizes

    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(1)
        assert trio.run(burst, cluster.address()) == [len(VALUE)] * GETS
        peak = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{cluster.processes[0].pid}/status").read_text())
    assert int(peak[1]) << 10 < GETS * len(VALUE) * 2 // 3
