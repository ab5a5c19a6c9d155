"""Workloads of keys and values."""

from itertools import cycle
from random import Random

from argosy.node.base.coroutine import Gather
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.txn.etcd.counts import RemainingCounts
from tests.perf.cost.load import LoadMeter
from tests.perf.cost.meter import CostMeter
from tests.shortcuts.workloads.lab import run_in_client

VALUE = bytes(100)


def gets(lab):
    keys = Random(1).sample(lab.stored, 500)
    return lambda: list(map(lab.db.get, keys))


def long_gets(lab):
    """Read values that are too long for the cache of rows."""
    keys = lab.store(b"wide/", 300, value_bytes=600)
    return lambda: list(map(lab.db.get, keys))


def transaction_reads(lab):
    keys = lab.stored[:300]
    return lambda: lab.db.run(lambda transaction: list(map(transaction.get, keys)))


def long_scans(lab):
    return lambda: len(list(lab.db.scan(lab.stored[0], lab.stored[8_000])))


def long_keys(lab):
    keys = lab.store(b"long/" * 200, 400)
    return lambda: list(map(lab.db.get, keys))


def large_neighbours(lab):
    keys = lab.store(b"large/", 10, value_bytes=200_000)
    return lambda: [lab.db.get(b"%s/%d" % (key, next(lab.numbers))) for key in keys]


def hot_keys(lab):
    """Read and sometimes write keys that a memtable has."""
    keys = lab.store(b"hot/", 400)
    for key in keys:
        lab.db.put(key, VALUE)

    def step():
        for key in keys[::10]:
            lab.db.put(key, VALUE)
        return list(map(lab.db.get, keys))

    return step


def batches(lab):
    """Overwrite 500 neighbouring keys on the disk in one transaction."""
    keys = lab.store(b"batched/", 20_000)
    parts = cycle(keys[start : start + 500] for start in range(0, len(keys), 500))

    def step():
        part = next(parts)
        # A real load does not come back to its keys, so it finds them neither in the memtable nor in a cache.
        if part[0] == keys[0]:
            lab.flush()
        lab.in_node(lab.state._head_cache.clear)
        return lab.db.batch((key, VALUE) for key in part)

    return step


def queue_heads(lab):
    keys = lab.store(b"queue/", 1_000)
    lab.db.delete_range(keys[0], keys[-1])
    return lambda: [list(lab.db.scan(prefix=b"queue/", limit=1)) for _ in range(5)]


def _refreshes(lab, length, disturb):
    """Return a step that scans, and commits a write after `disturb` has pushed it."""

    def write(transaction):
        rows = list(transaction.scan(lab.stored[0], lab.stored[length]))
        disturb(b"total")
        transaction.put(b"total", VALUE)
        return len(rows)

    return lambda: lab.db.run(write)


def busy_refreshes(lab):
    return _refreshes(lab, 2_000, lambda key: lab.db.put(key, VALUE))


def idle_refreshes(lab):
    return _refreshes(lab, 500, lab.db.get)


def etcd_listing(lab):
    """Read pages of 500 keys, each with the number of the remaining ones."""
    starts = lab.stored[:5_000:500]

    def read():
        remaining = RemainingCounts()
        transaction = lab.db._core.begin()
        found = []
        for start in starts:
            yield from transaction.scan(start, starts[-1], 500)
            found.append((yield from remaining.count(transaction, start, starts[-1])))
        return found

    return lambda: lab.db.runner.run(read())


def _concurrently(lab, operation):
    def run():
        yield from Gather(tuple(operation(b"key/%d" % each) for each in range(64)))

    return lambda: lab.run_remotely(run())


def replicated_commits(lab):
    """Commit 16 transactions at once on three nodes, each in two of eight ranges."""
    meter = LoadMeter(ranges=8)
    keys = meter._layout.keys()
    spread = keys[:: len(keys) // 32]

    def commit(number):
        transaction = meter._database.begin()
        transaction.write_many({spread[number]: VALUE, spread[number + 16]: VALUE})
        return transaction.commit()

    def run():
        yield from Gather(tuple(map(commit, range(16))))

    return lambda: meter._run(run())


def concurrent_puts(lab):
    return _concurrently(lab, lambda key: lab.meter.database.put(key, VALUE))


def remote_gets(lab):
    return _concurrently(lab, lab.meter.database.get)


def timestamps(lab):
    return _concurrently(lab, lambda key: lab.meter.database.router.get_timestamps())


def remote_scans(lab):
    """Scan many ranges. Only waits can be saved here, so the step has the simulated clock."""
    meter = CostMeter()
    database = meter.database
    keys = [b"spread/%03d" % each for each in range(240)]
    meter.run(database.bulk_load([(key, VALUE) for key in keys]))
    for key in keys[::10]:
        meter.run(database.router.call_pd(AdminSplit(USER_SPACE + key), 10.0))

    def step():
        return len(run_in_client(meter, database.begin().scan(keys[0], keys[-1])))

    step.clock = lambda: meter._world.now
    return step


def loads(lab):
    """Write 500 new neighbouring keys in one transaction."""
    return lambda: lab.db.batch((b"loaded/%09d" % next(lab.numbers), VALUE) for _ in range(500))
