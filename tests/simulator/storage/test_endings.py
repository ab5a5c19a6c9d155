"""Rule E14 under the simulator: a node without peers is killed, and opens after the TTLs of many keys have ended.

Large transactions leave committed intents below the endings. Reads, snapshots, backups, watches and garbage collection
must all agree with a model of the keys.
"""

from io import BytesIO
from random import Random

import pytest

import argosy
import argosy.testing
from argosy.backup.repository import Repository
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE, VERSION_KIND, decode_key
from argosy.txn.client.context import MemoryLimits
from argosy.txn.coordinator import large_resolver
from argosy.txn.evaluation import export
from argosy.txn.leases.checkpoints import WALL_SECONDS_MIN
from argosy.txn.leases.naming import ending
from tests.simulator.invariants.convergence import run_full_gc
from tests.txn.leases.support import range_replicas

KEYS = [b"key %02d" % number for number in range(24)]
TTL_SECONDS = 100
RUNS = 3


class ShortRuns:
    """A simulated node that starts like an embedded one. `states` has the expected keys at some timestamps."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.db = cluster.database
        (self.node,) = cluster._ready_cluster.cluster.nodes
        self.rng = Random(seed)
        self.node.wall_offset = WALL_SECONDS_MIN
        self._start(down_seconds=1)
        self.values = {}
        self.expiring = set()
        self.states = {}

    def _start(self, down_seconds):
        self.cluster.crash(1)
        self.cluster.run_for(down_seconds)
        self.cluster.restart(1)
        self.node.store.hooks.housekeeping.leases._clocks.is_alone = lambda: True

    def write(self, is_large):
        """Commit values with and without a TTL, and deletions."""
        self.db._core.limits = MemoryLimits(keys=2, open_file=BytesIO) if is_large else MemoryLimits()
        with self.db.transaction() as tx:
            for key in self.rng.sample(KEYS, 14):
                kind = self.rng.choice(["expiring", "expiring", "permanent", "deleted"])
                self.expiring.discard(key)
                if kind == "deleted":
                    tx.delete(key)
                    self.values.pop(key, None)
                    continue
                self.values[key] = self.rng.randbytes(self.rng.choice([8, 6000]))
                tx.put(key, self.values[key], ttl=TTL_SECONDS if kind == "expiring" else None)
                if kind == "expiring":
                    self.expiring.add(key)
        self.states[tx.timestamp] = dict(self.values)

    def reopen_after_expiry(self):
        """Kill the node, and open it after all TTLs. Some opens are killed too."""
        for seconds in *[self.rng.uniform(0, 0.05) for _ in range(self.rng.randrange(3))], 60.0:
            self._start(down_seconds=2 * TTL_SECONDS)
            finished = []
            self.node.store.start_task(self._catch_up(finished))
            self.cluster._ready_cluster.advance(seconds, finished.__len__)
        assert finished
        self.values = {key: value for key, value in self.values.items() if key not in self.expiring}
        self.expiring.clear()

    def _catch_up(self, finished) -> Coro[None]:
        yield from self.node.store.hooks.housekeeping.catch_up(read_only=False, may_postpone=False)
        finished.append(True)

    def machines(self):
        return [each.machine for each in range_replicas(self.cluster)]

    def check_reads(self):
        with self.db.snapshot() as now:
            assert dict(now.scan()) == self.values
            self.states[now.timestamp] = dict(self.values)
        for timestamp, expected in self.states.items():
            with self.db.snapshot(at=timestamp) as past:
                assert dict(past.scan()) == dict(past.scan(reverse=True)) == expected
                assert past.get_many(KEYS) == list(map(expected.get, KEYS))
                assert past.count() == len(expected)

    def check_changes(self, changes):
        """Check that a series of (timestamp, key, value) leads to each of the states."""
        for timestamp, expected in self.states.items():
            newest = {key: value for commit_ts, key, value in changes if commit_ts <= timestamp}
            assert {key: value for key, value in newest.items() if value is not None} == expected


def backed_up_changes(path):
    repository = Repository(path)
    blocks = [block for each in repository.numbers() for block, _ in repository.blocks(repository.manifest(each))]
    return sorted((ts, key[1:], value) for block in blocks for key, ts, value in block if key.startswith(USER_SPACE))


def watched_changes(db, after):
    last = db.put("last", "")
    changes = []
    with db.watch(prefix="", after=after) as watch:
        while (batch := next(watch)).timestamp < last:
            changes += [(batch.timestamp, each.key, each.value) for each in batch.changes]
    db.delete("last")
    return changes


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("seed", [0, 1, 2, *(pytest.param(each, marks=pytest.mark.long) for each in range(3, 40))])
def test_all_readers_see_the_same_history(seed, monkeypatch, tmp_path):
    monkeypatch.setattr(ending, "DELETED_AT_OPEN_MAX", 0)
    monkeypatch.setattr(export, "SCAN_ROWS_MAX", 1 + seed % 5)
    with argosy.testing.cluster(nodes=1, seed=seed, network="random") as cluster:
        runs = ShortRuns(cluster, seed)
        db = runs.db
        cluster.split(KEYS[12])
        start_ts = db.backup(tmp_path).timestamp
        with monkeypatch.context() as leaving_intents:
            leaving_intents.setattr(large_resolver, "FINISHING_TXNS_MAX", 0)
            for _ in range(RUNS):
                runs.write(is_large=False)
                runs.write(is_large=True)
                if runs.rng.random() < 0.5:
                    db.backup(tmp_path)
                runs.reopen_after_expiry()
                runs.check_reads()
                db.backup(tmp_path)
        assert all(each.mvcc.endings for each in runs.machines())
        argosy.verify_backup(tmp_path)
        runs.check_changes(backed_up_changes(tmp_path))
        assert watched_changes(db, start_ts) == backed_up_changes(tmp_path)

        db.runner.run(run_full_gc(db.router))
        assert cluster._ready_cluster.advance(60, lambda: not any(each.mvcc.endings for each in runs.machines()))
        rows = runs.node.state_store.scan(USER_SPACE, SQL_SPACE)
        assert [decode_key(prefix)[1:] for prefix, suffix, _ in rows if suffix[0] == VERSION_KIND] == sorted(
            runs.values
        )
        assert dict(db.scan()) == runs.values
