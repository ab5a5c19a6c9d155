"""The ranges that the clients of the sharded generator reach."""

import socket
from contextlib import closing
from random import Random

from argosy.bench.harness.wire import load_generator
from argosy.bench.harness.wire.sharded_generator import ShardedGenerator
from argosy.bench.harness.wire.wire_client import LoadRoute
from argosy.node.base.codec import decode, encode
from argosy.txn.protocol.replies import Committed

ROUTES = [LoadRoute(f"node{group % 3}", group, 1, first=100 * group, last=100 * group + 100) for group in range(7)]


class Connection:
    """A connection that commits every put at once."""

    unsent = b""

    def __init__(self, route):
        self.route = route
        self.socket = socket.socket()
        self.pending = []
        self.groups = set()

    def send(self, rows):
        for request_id, group, _, body in rows:
            assert ROUTES[group].address == self.route.address
            assert int(decode(body).key[1:]) // 100 == group
            self.groups.add(group)
            self.pending.append((request_id, encode(Committed(1))))

    def read_replies(self):
        replies, self.pending = self.pending, []
        return replies


class Generator(ShardedGenerator):
    def _readable(self, timeout):
        assert [sum(len(each.pending) for each in client.values()) for client in self._clients] == [2] * 4
        self.stopped = len(self.latencies) >= 400
        return self._connections.values()


def test_every_client_reaches_every_range_with_its_part_in_flight(monkeypatch):
    monkeypatch.setattr(load_generator, "WireConnection", Connection)
    with closing(Generator(ROUTES, 10, "put", created_ts=1, clients=4, inflight=8, rng=Random(1))) as generator:
        generator.run()
    for client in generator._clients:
        assert {group for each in client.values() for group in each.groups} == set(range(7))
