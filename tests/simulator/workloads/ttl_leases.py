"""The `ttl` workload: clients take leases, attach and detach keys, renew late, revoke, and abandon their leases.

All keys are in the coordination key space, so that ranges also split and merge among the records and attachment rows.
A key's value says how it was written: with the lease of that id, with a TTL, or plainly.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import attach, commit_expiring, put_expiring
from argosy.txn.leases.cleanup import prune
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import RECORDS_START, attachment_span, is_live, record_id, record_key
from argosy.txn.leases.renewal import KvLease
from argosy.txn.protocol.errors import LeaseExpired
from tests.simulator.checkers.ttl_leases import CheckedLease, ExpectedKey, LeaseChecker

SLOTS = 4  # Lease ids and keys are spread over this many slots, between which ranges may split.
SLOT_BITS = 48  # Ids that the cluster chooses fall into slot 0.
TTL_SECONDS = (1.0, 1.0, 1.5, 3.0)
OBSERVERS = 2  # clients that only take snapshots
CLOCK_ERROR_MARGIN = 0.07  # more than any two simulated clock rates differ
# A late keep-alive aims at the moment when the leader proposes the expiry, which follows the deadline within this time.
LATE_SECONDS = 0.06
EXPIRY_SECONDS_MAX = 60.0  # from the end of the faults until every lease must be gone
POLL_SECONDS = 0.5
KEY_PREFIX = b"ttl/"
PLAIN, WITH_TTL = b"plain", b"ttl"


class TtlLeaseWorkload(Workload):
    """Short lives of many leases, which observers check against snapshots of the whole key space."""

    name = "ttl"
    concurrency = 2
    keyspace = COORDINATION_SPACE

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        first_ids = [slot << SLOT_BITS for slot in range(1, SLOTS)]
        self.keys = [
            *[attachment_span(lease_id)[0] for lease_id in first_ids],
            RECORDS_START,
            *[record_key(lease_id) for lease_id in first_ids],
            *[KEY_PREFIX + b"%d" % slot for slot in range(SLOTS)],
        ]
        self._checker = LeaseChecker()

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Take a snapshot, write a key with a TTL, or live through one lease."""
        database = database.with_keyspace(COORDINATION_SPACE)
        if client < OBSERVERS:
            yield from self.run_operation(client, self._observe(database))
        elif self.rng.random() < 0.15:
            yield from self._put_with_ttl(client, database)
        else:
            yield from self._hold_lease(client, database)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Wait until every lease has expired and nothing but plain keys remains."""
        database, deadline = database.with_keyspace(COORDINATION_SPACE), self.clock() + EXPIRY_SECONDS_MAX
        while True:
            _, rows = yield from self.retry_until_ok(partial(self._observe, database))
            leftovers = [key for key, value in rows.items() if value != PLAIN]
            if not leftovers:
                return
            if self.clock() > deadline:
                raise Violation(f"no lease has been renewed for {EXPIRY_SECONDS_MAX} s, but {leftovers[0]!r} remains")
            yield Sleep(POLL_SECONDS)

    def check(self) -> None:
        """Check that the run has tested something. Each snapshot was checked when it was taken."""
        if not self._checker.snapshots:
            raise Violation("no snapshot of the leases succeeded")

    def _observe(self, database: KvDatabase) -> Coro[dict[bytes, bytes]]:
        begin = self.clock()
        rows = dict((yield from database.scan()))
        records = {record_id(key): is_live(value) for key, value in rows.items() if key.startswith(RECORDS_START)}
        lease_by_key = {
            key: int(value) for key, value in rows.items() if key.startswith(KEY_PREFIX) and value.isdigit()
        }
        self._checker.check_snapshot(begin, self.clock(), records, rows, lease_by_key)
        return rows

    def _new_key(self) -> bytes:
        return KEY_PREFIX + b"%d/%d" % (self.rng.randrange(SLOTS), self.next_unique_id())

    def _attempt(self, client: int, operation: Coro[Any], lease: KvLease | None = None) -> Coro[bool]:
        """Run an operation, and return whether it succeeded."""
        try:
            (_, _, outcome, _), _ = yield from self.run_operation(client, operation)
        except LeaseExpired:
            assert lease is not None, "only an operation with a lease may raise LeaseExpired"
            self.count("expired")
            self._checker.record_dead(lease.id)
            return False
        return outcome is Outcome.OK

    def _put_with_ttl(self, client: int, database: KvDatabase) -> Coro[None]:
        key, ttl = self._new_key(), self.rng.choice(TTL_SECONDS)
        until = self.clock() + ttl * (1 - CLOCK_ERROR_MARGIN)
        is_written = yield from self._attempt(client, commit_expiring(database, key, WITH_TTL, ttl=ttl))
        if is_written and self.clocks_are_bounded:
            self._checker.expected[key] = ExpectedKey(WITH_TTL, self.clock(), until=until)

    def _hold_lease(self, client: int, database: KvDatabase) -> Coro[None]:
        """Grant a lease, use it, and then revoke or abandon it."""
        rng, older = self.rng, database.begin()  # a transaction whose snapshot may not have the record
        if rng.random() < 0.3:
            yield from self._attempt(client, older.ensure_start_ts())
        in_background, slot = rng.random() < 0.4, rng.randrange(SLOTS)
        lease_id = slot and (slot << SLOT_BITS) + self.next_unique_id()
        grant = lease_client(database).grant(rng.choice(TTL_SECONDS), in_background, lease_id)
        _, lease = yield from self.run_operation(client, grant)
        if lease is None:
            return
        is_promised = partial(_is_promised, lease, database.context.clock)
        checked = CheckedLease(self.clock(), lambda: self.clocks_are_bounded and is_promised())
        self._checker.leases[lease.id] = checked
        yield from self._write_keys(client, database, database.begin(), lease)
        if in_background:
            yield Sleep(rng.uniform(0.0, 2 * lease.ttl))
        else:
            yield from self._renew_late(client, database, lease)
        self._checker.check_promise(lease.id)
        if rng.random() < 0.3:
            checked.revoked = True
            if (yield from self._attempt(client, lease.revoke())):
                self._checker.record_dead(lease.id)
        lease.abandon()
        if rng.random() < 0.5:  # This commit races with the expiry and the cleanup.
            yield from self._write_keys(client, database, older, lease, rng.uniform(0.0, 1.3 * lease.ttl))

    def _renew_late(self, client: int, database: KvDatabase, lease: KvLease) -> Coro[None]:
        for _ in range(self.rng.randint(0, 2)):
            deadline = lease.confirmed_at + lease.ttl + self.rng.uniform(0.0, LATE_SECONDS)
            yield Sleep(max(0.0, deadline - database.context.clock()))
            yield from self._attempt(client, lease.keep_alive(), lease)

    def _write_keys(
        self, client: int, database: KvDatabase, transaction: KvTransaction, lease: KvLease, pause: float = 0.0
    ) -> Coro[None]:
        """Attach a few keys in one transaction, and sometimes detach one of them in it or after it."""
        rng, expected, value = self.rng, self._checker.expected, b"%d" % lease.id
        values = {self._new_key(): value for _ in range(rng.randint(1, 3))}
        first, last = next(iter(values)), next(reversed(values))
        if rng.random() < 0.1:
            values[last] = PLAIN
        if not (yield from self._attempt(client, _attach_all(transaction, values, lease.id, pause), lease)):
            return
        for key, each in values.items():
            expected[key] = ExpectedKey(each, self.clock(), 0 if each == PLAIN else lease.id)
        if rng.random() < 0.2:
            del expected[first]
            if (yield from self._attempt(client, database.put(first, PLAIN))):
                expected[first] = ExpectedKey(PLAIN, self.clock())
            if rng.random() < 0.3:
                yield from self._attempt(client, prune(database, lease.id))


def _is_promised(lease: KvLease, clock: Callable[[], float]) -> bool:
    return lease.valid_until > clock()


def _attach_all(transaction: KvTransaction, values: dict[bytes, bytes], lease_id: int, pause: float) -> Coro[None]:
    """Attach the keys, write again those that are to be plain, and commit after a pause."""
    first, *others = values
    yield from attach(transaction, first, b"%d" % lease_id, lease_id)
    for key in others:
        put_expiring(transaction, key, b"%d" % lease_id, lease_id)
    for key, value in values.items():
        if value == PLAIN:
            transaction.put(key, value)
    if pause:
        yield Sleep(pause)
    yield from transaction.commit()
