"""A bound on the lateness of each key and lease whose own ranges are available, beside others that are stuck."""

from dataclasses import dataclass
from math import inf
from random import Random
from unittest.mock import patch

import argosy.testing
from argosy.node.base.coroutine import Gather
from argosy.ranges.base.keys import COORDINATION_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.admin import ListRanges, MoveReplica
from argosy.ranges.placement.protocol.messages import SetPdVoters
from argosy.testing.checkers.history import Violation
from argosy.testing.sim import builder
from argosy.testing.sim.network import LAN
from argosy.txn.leases.records import RECORDS_END, RECORDS_START, record_key
from tests.txn.leases.support import internal_rows

PREFIXES = [b"a", b"b", b"c", b"d", b"e", b"f"]  # one for each range
TTL = 30  # This keeps its deadline through a failover.
MARGIN_SECONDS = 1.0
CLOCK_ERROR_SECONDS = 1.0
LATE_SECONDS_MAX = 2.0
RECOVERY_SECONDS_MAX = 10.0  # for elections and the next attempt, once a key is unlocked and available


@dataclass
class Expected:
    """The times between which a key or a record must go, unless one of the keys in `needs` is stuck."""

    earliest: float
    latest: float
    needs: list[bytes]


class Scenario:
    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.db = cluster.database
        self.rng = Random(seed)
        self.expected = {}

    def ask(self, message):
        return self.db.runner.run(self.db.router.call_pd(message, 5.0))

    def holders(self):
        ranges = [each.descriptor for each in self.ask(ListRanges(b"", 100)).ranges]
        return {
            each.start.removeprefix(USER_SPACE): (each.group_id, {r.node for r in each.replicas}) for each in ranges
        }

    def choose_victims(self):
        """Return two nodes without which the first range stops, but not the last one, which has the leases."""
        while True:
            holders = self.holders()
            (group_id, own), (_, others) = holders[PREFIXES[0]], holders[PREFIXES[-1]]
            if len(own) == len(others) == 3 and own != others:
                return set(sorted(own, key=lambda node: node in others)[:2])
            self.ask(MoveReplica(group_id, min(own), min(set(self.cluster.nodes) - own)))
            self.cluster.run_for(1)

    def expect(self, name, began, seconds, needs):
        latest = self.cluster.now + seconds + MARGIN_SECONDS + LATE_SECONDS_MAX
        self.expected[name] = Expected(began + seconds - CLOCK_ERROR_SECONDS, latest, needs)

    def new_keys(self, count, prefixes=PREFIXES):
        return [self.rng.choice(prefixes) + b"%08x" % self.rng.getrandbits(32) for _ in range(count)]

    def write(self, keys, seconds, is_leased=False):
        began = self.cluster.now
        options = {"lease": self.db.lease(seconds, keep_alive=False)} if is_leased else {"ttl": seconds}
        self.db.run(lambda tx: [tx.put(key, "", **options) for key in keys])
        for key in keys:
            self.expect(key, began, seconds, keys if is_leased else [key])
        if is_leased:
            self.expect(record_key(options["lease"].id), began, seconds, keys)

    def fill(self):
        """Write the keys, and return some to lock. The leases that will be stuck end first."""
        locked = self.new_keys(20, PREFIXES[-1:])
        others = self.new_keys(self.rng.choice([80, 600]))
        self.write(locked + others, TTL)
        self.write(others[:10], TTL + 5)
        for key in others[10:20]:
            self.db.persist(key)
            self.expect(key, inf, inf, [key])
        for key in self.new_keys(20, PREFIXES[:1]):
            self.write([key], TTL, is_leased=True)
        for seconds in range(TTL + 1, TTL + 5):
            self.write(self.new_keys(10), seconds)
            self.write(self.new_keys(2), seconds, is_leased=True)
            self.write(self.new_keys(1, PREFIXES[-1:]), seconds, is_leased=True)
        return locked

    def check(self, unavailable=(), locked=()):
        core, began = self.db._core, self.cluster.now
        scans = [core.scan(prefix, prefix + b"~") for prefix in PREFIXES if prefix not in unavailable]
        scans.append(core.with_keyspace(COORDINATION_SPACE).scan(RECORDS_START, RECORDS_END))
        present = {key for rows in self.db.runner.run(iter(Gather(tuple(scans)))) for key, _ in rows}
        for name, expected in self.expected.items():
            is_stuck = any(key in locked or key[:1] in unavailable for key in expected.needs)
            if name in present and not is_stuck and began > expected.latest:
                raise Violation(f"{name!r} is late: it exists {began - expected.latest:.1f} s after its bound")
            is_protected = name in locked or self.cluster.now < expected.earliest
            if name not in present and name[:1] not in unavailable and is_protected:
                raise Violation(f"{name!r} was deleted early")

    def run(self):
        cluster = self.cluster
        self.ask(SetPdVoters(5))
        for prefix in PREFIXES:
            cluster.split(prefix)
        cluster.run_for(10)
        self.choose_victims()
        end = cluster.now + TTL + 10
        locked = self.fill()
        cluster.run_for(3)  # An unresolved intent would make its key depend on the range of its primary.
        victims = self.choose_victims()
        unavailable = [prefix for prefix, (_, nodes) in self.holders().items() if victims <= nodes]
        for node in sorted(victims):
            cluster.crash(node)
        cluster.run_for(TTL - 8)
        with self.db.transaction() as tx:
            for key in locked:
                tx.get(key, for_update=True)
            while cluster.now < end:
                self.check(unavailable, locked)
                cluster.run_for(0.5)
        for node in sorted(victims):
            cluster.restart(node)
        cluster.run_for(RECOVERY_SECONDS_MAX)
        self.check()
        if rows := internal_rows(self.db):
            raise Violation(f"{rows[0]!r} is late: it remains after the recovery")


def bound_lateness(seed):
    with (
        patch.multiple(builder, random_link_model=lambda _: LAN, SLOWNESS=(1.0,)),
        argosy.testing.cluster(nodes=5, seed=seed, network="random") as cluster,
    ):
        Scenario(cluster, seed).run()
