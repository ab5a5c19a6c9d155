"""Attempts to take free locks with one command, while other clients revoke the leases (rule G10).

Run it with `large=False`, because the etcd key space has no large transactions.
"""

from argosy.ranges.base.keys import ETCD_SPACE
from argosy.testing.checkers.history import Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.etcd.model import PutRequest, RangeRequest
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.leases.client import lease_client


class FreeLockWorkload(Workload):
    name = "free-locks"
    concurrency = 2
    keyspace = ETCD_SPACE

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [b"b/5", b"c", b"c/5", b"d"]
        self.leases, self.revoked, self.errors = [], set(), []

    def step(self, client, database):
        actions = (self.grant, self.revoke, self.lock, self.lock, self.inspect) if self.leases else (self.grant,)
        yield from self.run_operation(client, self.rng.choice(actions)(EtcdStore(database)))

    def grant(self, store):
        lease = yield from store.leases.grant(2)
        self.leases = [*self.leases[-2:], lease.id]

    def revoke(self, store):
        lease = self.rng.choice(self.leases)
        if (yield from lease_client(store.database).revoke(lease)):
            self.revoked.add(lease)

    def lock(self, store):
        name = self.rng.choice((b"a", b"b", b"c"))
        put = PutRequest(b"%s/%d" % (name, self.rng.randrange(10)), b"", self.rng.choice(self.leases))
        revision = yield from store.put_first(put, RangeRequest(name + b"/", name + b"0"))
        self.count("taken" if revision else "refused")

    def inspect(self, store):
        revoked = set(self.revoked)
        kvs = (yield from store.range(RangeRequest(b"a", b"d"))).kvs
        if len({kv.key[:1] for kv in kvs}) < len(kvs) or any(kv.lease in revoked or kv.version > 1 for kv in kvs):
            self.errors.append(f"a lock was taken twice, or has outlived its lease: {kvs}")

    def finish(self, database):
        yield from self.retry_until_ok(lambda: self.inspect(EtcdStore(database)))

    def check(self):
        if self.errors:
            raise Violation(self.errors[0])
