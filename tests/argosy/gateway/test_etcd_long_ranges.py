"""The response to a long Range when its pages do not fit in the gateway's memory."""

from types import SimpleNamespace

import pytest
import trio

from argosy.gateway.etcd import convert, long_ranges
from argosy.gateway.etcd.context import Services
from argosy.gateway.etcd.schema import pb
from argosy.gateway.rpc import grpc
from argosy.gateway.rpc.calls import BufferBudget
from argosy.gateway.rpc.status import RpcError
from argosy.txn.etcd import model as m
from argosy.txn.evaluation import read as read_evaluation
from tests.txn.etcd.conftest import cluster, run, split_keys, store  # noqa: F401 (fixtures)

# The lengths of a value and of its KeyValue pass the limits of varints with one and two bytes.
SIZES = [0, 1, *range(105, 130), *range(16_360, 16_386)]


class Client:
    """The context of one call, whose client takes each part at once. `held` is the most that the gateway held."""

    def __init__(self, run, store):  # noqa: F811
        self.services, self.body, self.held = Services(None, None, None, convert.Responses(1, 1)), b"", 0
        exchange = SimpleNamespace(respond=lambda *_: None, write=self._write, unsent=b"")
        self.call, self._run, self._store = grpc.GrpcCall(exchange, None, BufferBudget()), run, store

    def _write(self, data):
        self.body, self.held = self.body + data, max(self.held, self.services.held_bytes)

    async def log_in(self):
        return SimpleNamespace(store=self._store)

    async def run(self, coroutine):
        return self._run(coroutine)

    async def drained(self):
        pass


@pytest.fixture
def client(run, store, monkeypatch):  # noqa: F811
    monkeypatch.setattr(read_evaluation, "SCAN_ROWS_MAX", 2)
    monkeypatch.setattr(long_ranges, "HELD_BYTES_MAX", 1)
    lease = run(store.leases.grant(600, -5)).id
    puts = [m.PutRequest(b"k%05d" % size, bytes(size), lease * (size % 2)) for size in SIZES]
    run(store.txn(m.TxnRequest([], [m.PutRequest(b"a"), *puts], [])))
    return Client(run, store)


@pytest.mark.parametrize("options", [{}, {"limit": 40}, {"keys_only": True}])
def test_announced_size_is_exact(run, store, client, options):  # noqa: F811
    request = pb.RangeRequest(key=b"a", range_end=b"z", **options)
    trio.run(long_ranges.serve_long_range, client, request)
    assert int.from_bytes(client.body[1:5]) == len(client.body) - 5
    response = pb.RangeResponse.FromString(client.body[5:])
    response.ClearField("header")
    assert response == convert.fill_range(pb.RangeResponse(), run(store.range(convert.range_request(request))))
    assert 0 < client.held < 100 and client.services.held_bytes == 0


def test_response_beyond_the_limit_of_grpc_is_refused_before_it_begins(client, monkeypatch):
    for module in (grpc, long_ranges):
        monkeypatch.setattr(module, "RESPONSE_BYTES_MAX", 50_000)
    with pytest.raises(RpcError, match="larger than max"):
        trio.run(long_ranges.serve_long_range, client, pb.RangeRequest(key=b"a", range_end=b"z"))
    assert (client.body, client.services.held_bytes) == (b"", 0)
