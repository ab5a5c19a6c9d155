"""`argosy bench many-ranges`: three nodes with many ranges go through a load, a kill, a restart and a join."""

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from argosy.bench.harness.cluster import CLUSTER_SETTINGS, SETTLE_POLL_SECONDS, ProcessCluster, wait_for
from argosy.bench.results.console import ProgressFn
from argosy.bench.results.errors import BenchFailed
from argosy.bench.results.statistics import ResultRow
from argosy.bench.workloads.keys import numeric_key, split_keys
from argosy.node.base.coroutine import Coro, Gather
from argosy.runtime import remote
from argosy.txn.client.database import KvDatabase

NODES = 3
CLIENTS = 256
STEP_SECONDS_MAX = 3_600.0
OPERATION_SECONDS_MAX = 120.0
SHARE_FRACTION = 0.9  # The scheduler tolerates a small imbalance, so a node never gets its whole share.


class Sweeps:
    """Writes and verified reads of one key in every range."""

    def __init__(self, database: KvDatabase, keys: Sequence[bytes]) -> None:
        self._database = database
        self._keys = keys
        self.writes = 0

    def write(self, seconds: float = 0.0) -> Coro[None]:
        """Give every key a new value, and repeat that until `seconds` have passed."""
        deadline = time.monotonic() + seconds
        while True:
            self.writes += len(self._keys)
            yield from self._sweep(partial(self._database.put, value=b"%d" % self.writes))
            if time.monotonic() >= deadline:
                return

    def read(self) -> Coro[None]:
        """Read every key. Raises BenchFailed unless it has its last value."""
        return self._sweep(self._verify)

    def _verify(self, key: bytes) -> Coro[None]:
        value = yield from self._database.get(key)
        if value != b"%d" % self.writes:
            raise BenchFailed(f"key {key!r} has the value {value!r}, but its last write was {self.writes}")

    def _sweep(self, operation: Callable[[bytes], Coro[object]]) -> Coro[None]:
        remaining = iter(self._keys)

        def work() -> Coro[None]:
            for key in remaining:
                yield from operation(key)

        yield from Gather(tuple(work() for _ in range(CLIENTS)))


def run(ranges: int, seconds: float, progress: ProgressFn) -> Iterator[ResultRow]:
    """Yield a row with the duration of each step."""

    def timed(step: str, action: Callable[[], object]) -> ResultRow:
        progress(f"many-ranges: {step}")
        started = time.monotonic()
        action()
        elapsed = round(time.monotonic() - started, 3)
        return {"peer": "argosy", "operation": f"many-ranges-{step}", "shape": {"ranges": ranges}, "seconds": elapsed}

    def wait_for_share(slot: int, counted: str, share: float) -> None:
        def is_reached() -> bool:
            address = cluster.addresses[slot - 1]
            count: int = sum(getattr(each, counted) for each in cluster.nodes() if each.address == address)
            progress(f"many-ranges: node {slot} has {count:,} of {share:,.0f} {counted}")
            return count >= int(SHARE_FRACTION * share)

        wait_for(f"the {counted} of node {slot}", is_reached, STEP_SECONDS_MAX, SETTLE_POLL_SECONDS)

    keys = split_keys(ranges)
    with ProcessCluster() as cluster:
        cluster.start(NODES, CLUSTER_SETTINGS)
        split = partial(cluster.split_at, keys, STEP_SECONDS_MAX, lambda done: progress(f"{done:,} splits"))
        yield timed("split", split)
        for slot in range(1, NODES + 1):
            wait_for_share(slot, "leaders", ranges / NODES)
        with remote.open_connection(cluster.address(), None) as (connection, driver):
            connection.core.timeout = OPERATION_SECONDS_MAX
            sweeps = Sweeps(connection.core, [numeric_key(0), *keys])
            row = timed("load", lambda: driver.run(sweeps.write(seconds)))
            yield row | {"per_second": round(sweeps.writes / row["seconds"])}
            yield timed("read", lambda: driver.run(sweeps.read()))
            cluster.kill(NODES)
            yield timed("kill", lambda: driver.run(sweeps.read()))
            yield timed("write", lambda: driver.run(sweeps.write()))
            wait_for("the loss to be known", lambda: sum(bool(each.leaders) for each in cluster.nodes()) < NODES)
            cluster.restart(NODES)
            yield timed("restart", partial(wait_for_share, NODES, "leaders", ranges / NODES))
            slot = cluster.add_node()
            yield timed("join", partial(wait_for_share, slot, "replicas", ranges * NODES / (NODES + 1)))
            driver.run(sweeps.read())
