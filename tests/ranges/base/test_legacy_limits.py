"""Long keys below cluster version 6, at nodes of this release and of earlier ones."""

import pytest

import argosy
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Send
from argosy.node.protocol.events import Connected, Hello, PeerRole
from argosy.node.protocol.versions import VersionRange
from argosy.node.raftstore import send_gate
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.base.keys import ETCD_SPACE, USER_SPACE, count_fitting, encode_key, key_weight
from argosy.ranges.base.legacy_limits import LONG_KEY, too_old
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.runtime import wiring
from argosy.testing.runner import simulation
from argosy.txn.requests.etcd import EtcdWrite
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest
from argosy.txn.watch.client import KvWatch
from tests.txn.client.connection.client_support import ClientHarness

LONG = bytes(200) + b"z"
EARLIER = VersionRange(1, 5)


def test_nodes_refuse_to_store_long_keys_and_large_values_below_version_6(monkeypatch):
    monkeypatch.setattr(simulation, "CLUSTER_VERSIONS", EARLIER)
    monkeypatch.setattr(wiring, "CLUSTER_VERSIONS", EARLIER)
    monkeypatch.setattr(send_gate, "CLUSTER_VERSIONS", EARLIER)  # The client has the node's release.
    run = simulation.Simulation(1, nodes=1, faults=())
    run.cluster.nodes[0].supported_versions = EARLIER
    run.bootstrap()
    db = run.admin_client.database

    def write(keys, transaction, value=b"value"):
        transaction.write_many(dict.fromkeys(keys, value))
        yield from ()

    def attempts():
        yield from db.router.call_pd(AdminSplit(USER_SPACE + b"m"), 10.0)
        for refused in (
            db.put(LONG, b"value"),
            db.add(LONG),
            db.run(lambda transaction: write([LONG], transaction)),
            db.run(lambda transaction: write([LONG, b"z"], transaction)),
            db.router.call_pd(AdminSplit(USER_SPACE + LONG), 10.0),
            KvWatch(db, LONG, None, None).open(),
        ):
            with pytest.raises(argosy.ClusterTooOld, match=r"more than 400 bytes.*argosy upgrade finalize"):
                yield from refused
        large = bytes((1 << 20) + 1)
        for refused in (
            db.put(b"a", large),
            db.run(lambda transaction: write([b"a"], transaction, large)),
            db.run(lambda transaction: write([b"a", b"z"], transaction, large)),
            db.router.call(ETCD_SPACE, EtcdWrite(bytes(16), 1, ETCD_SPACE + b"k", large[32:], ()), 10.0),
        ):
            with pytest.raises(argosy.ClusterTooOld, match="needs cluster version 6"):
                yield from refused
        yield from db.put(b"k" * 400, b"value")
        return (yield from db.get(LONG)), (yield from db.scan())

    assert run._run_until_done("the attempts", 30.0, attempts()) == (None, [(b"k" * 400, b"value")])


def test_a_client_sends_no_oversized_request_to_a_node_of_an_earlier_release():
    harness = ClientHarness()
    harness.step(Connected(11, Hello(PeerRole.NODE, b"", 1, 1, "one", ()), wire_version=1))
    harness.connect(2, 12)
    long, fitting = (Put(bytes(16), 1, USER_SPACE + key, b"") for key in (LONG, LONG[:-1]))
    for node, message in ((1, long), (1, fitting), (2, long)):
        harness.send(node, message=message)
    sent = [(conn_id, decode(row[3])) for conn_id, _, rows in harness.step().sends for row in rows]
    assert sorted(sent, key=lambda each: each[0]) == [(11, fitting), (12, long)]
    assert harness.outcomes == [(too_old(LONG_KEY),)]


def test_a_node_sends_no_oversized_request_while_a_peer_may_run_an_earlier_release(monkeypatch):
    monkeypatch.setattr(simulation, "CLUSTER_VERSIONS", EARLIER)
    monkeypatch.setattr(wiring, "CLUSTER_VERSIONS", EARLIER)
    run = simulation.Simulation(1, nodes=3, faults=())
    for node in run.cluster.nodes:
        node.supported_versions = EARLIER
    run.bootstrap()
    run.world.run(3.0)

    def proxied_read():
        run.admin_client.client._gate.older.clear()
        return (yield Send(1, 0, 0, ProxyRequest(2, 1, 1, encode(ReadRequest((USER_SPACE + LONG,), 0))), 5.0))

    assert run._run_until_done("the read", 30.0, proxied_read()) == too_old(LONG_KEY)


def test_only_keys_beyond_the_earlier_limit_weigh_more():
    assert key_weight(encode_key(USER_SPACE + bytes(200))) == 1
    assert [count_fitting([bytes(4096)] * 3, weight) for weight in (1, 65, 66, 1000)] == [1, 1, 2, 3]
