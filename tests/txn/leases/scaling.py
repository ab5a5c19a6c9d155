"""Measure how puts with a TTL grow from 3 to 9 simulated nodes: `python -m tests.txn.leases.scaling`.

The ranges are placed beforehand, because balancing by load takes too long to simulate.
"""

from argosy.bench.scenarios.simulated.cluster import CostModel, MeteredCluster
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.txn.leases.attachments import commit_expiring
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import attachment_span, record_key
from argosy.txn.leases.window_ids import SHARDS, sharded_id

COSTS = CostModel(frame_us=28.8, byte_us=0.22)  # from the calibration of `argosy bench simulated-scale`
INFLIGHT = 64


class TtlCluster(MeteredCluster):
    """A cluster whose lease rows lie in one range, or in two for each node's client."""

    def __init__(self, size, is_spread):
        super().__init__(size, 1, lambda _: None)
        self._shards = [SHARDS * number // size for number in range(size)]
        self._is_spread = is_spread
        self._clients = []

    def _split_keys(self):
        # The first range stays empty, so that the keys and the lease rows of a client have different leaders.
        ids = [sharded_id(0, shard) for shard in self._shards] if self._is_spread else []
        keys = [b"", *[attachment_span(each)[0] for each in ids], *map(record_key, ids)]
        return [*super()._split_keys(), *[COORDINATION_SPACE + key for key in keys]]

    def _put_forever(self, database, keys):
        client = lease_client(database)
        if client not in self._clients:
            client._salt = self._shards[len(self._clients)]
            self._clients.append(client)
        while True:
            key = self._world.rng.choice(keys) + self._world.rng.randbytes(4)
            yield from commit_expiring(database, key, bytes(100), ttl=3_600)
            self._puts += 1


def puts_per_second(size, is_spread):
    cluster = TtlCluster(size, is_spread)
    cluster.start(INFLIGHT)
    cluster.measure(COSTS, 3 * size * INFLIGHT)
    window = cluster.measure(COSTS, 6 * size * INFLIGHT)
    return window.puts / window.seconds


if __name__ == "__main__":
    for name, is_spread in ("one range", False), ("spread", True):
        small, large = [puts_per_second(size, is_spread) for size in (3, 9)]
        print(f"{name}: {small:.0f} puts/s on 3 nodes, {large:.0f} on 9, a factor of {large / small:.2f}", flush=True)
