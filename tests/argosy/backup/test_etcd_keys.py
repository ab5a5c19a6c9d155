"""The etcd keys after a restore."""

import pytest

import argosy
from argosy.txn.etcd.errors import Compacted
from argosy.txn.etcd.model import PutRequest, RangeRequest, WatchCreateRequest
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.watch import EtcdWatch

EVERYTHING = RangeRequest(b"\0", b"\0")


def test_keys_keep_their_age_and_clients_must_list_again(tmp_path):
    with argosy.open(":memory:") as db:
        store, run = EtcdStore(db._core), db.runner.run
        for key in (b"b", b"a", b"a"):
            run(store.compact(run(store.put(PutRequest(key, key))).revision))
        run(store.put(PutRequest(b"leased", lease=run(store.leases.grant(600, 7)).id)))
        before = run(store.range(EVERYTHING))
        info = db.backup(tmp_path / "backups")
    with argosy.open(":memory:") as db:
        assert db.restore(tmp_path / "backups", restart_ttls=True).rows == info.rows
        store, run = EtcdStore(db._core), db.runner.run
        after, (lease,) = run(store.range(EVERYTHING)), run(store.leases.list_all()).leases
        for old, new in zip(before.kvs, after.kvs, strict=True):
            assert before.revision < new.mod_revision < after.revision
            assert new.lease == (lease if old.lease else 0)
            new.mod_revision, new.lease = old.mod_revision, old.lease
            assert new == old
        state = run(store.leases.time_to_live(lease, keys=True))
        assert (state.granted_ttl, state.keys) == (600, [b"leased"])
        with pytest.raises(Compacted):
            run(store.range(RangeRequest(b"a", revision=before.revision)))
        watch = EtcdWatch(store, WatchCreateRequest(b"a", start_revision=before.revision + 1))
        run(watch.open())
        assert run(watch.next_response()).compact_revision > before.revision
