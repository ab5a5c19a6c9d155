"""Long keys below cluster version 6, at nodes of this release and of earlier ones."""

import pytest

import argosy
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.versions import VersionRange
from argosy.ranges.base.keys import ETCD_SPACE, USER_SPACE, count_fitting, encode_key, key_weight
from argosy.ranges.base.sizes import check_refusal
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.runtime import wiring
from argosy.testing.runner import simulation
from argosy.txn.requests.etcd import EtcdWrite
from argosy.txn.requests.put import Put
from argosy.txn.watch.client import KvWatch

LONG = bytes(200) + b"z"


def test_nodes_refuse_to_store_long_keys_and_large_values_below_version_6(monkeypatch):
    earlier = VersionRange(1, 5)
    monkeypatch.setattr(simulation, "CLUSTER_VERSIONS", earlier)
    monkeypatch.setattr(wiring, "CLUSTER_VERSIONS", earlier)
    run = simulation.Simulation(1, nodes=1, faults=())
    run.cluster.nodes[0].supported_versions = earlier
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


def test_the_refusal_of_an_earlier_release_names_the_upgrade():
    invalid, put = Refused("invalid Put message"), Put(bytes(16), 1, USER_SPACE + LONG, b"")
    check_refusal(invalid, put.replace(key=USER_SPACE + LONG[:-1]).key_access())
    check_refusal(Refused("too many locks"), put.key_access())
    with pytest.raises(argosy.ClusterTooOld, match="argosy upgrade finalize"):
        check_refusal(invalid, put.key_access())


def test_only_keys_beyond_the_earlier_limit_weigh_more():
    assert key_weight(encode_key(USER_SPACE + bytes(200))) == 1
    assert [count_fitting([bytes(4096)] * 3, weight) for weight in (1, 65, 66, 1000)] == [1, 1, 2, 3]
