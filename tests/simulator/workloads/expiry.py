"""The `expiry` workload: every kind of write races with the expiry and the revocation of leases, on a few keys.

All values are counters. A put writes a new multiple of PUT_STEP, and each kind of add has its own amount. Any other
write leaves a note in its transaction. The checker can thus tell which operation wrote a version.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro, Gather, Sleep
from argosy.ranges.base.keys import COORDINATION_SPACE, USER_SPACE
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.mvcc_model import MvccModel
from argosy.testing.workloads.base import Workload
from argosy.txn.client.context import DEFAULT_LIMITS
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.leases.attachments import Lifetime, buffer_add, commit_expiring
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.keeping import add_keeping, buffer_keeping, put_keeping, set_lifetime_last
from argosy.txn.protocol.config import HEAD_BYTES_MAX
from argosy.txn.protocol.errors import LeaseExpired, VersionMismatch
from tests.simulator.checkers.expiry import Effect, ExpiryReplay
from tests.simulator.workloads.ttl_leases import EXPIRY_SECONDS_MAX, POLL_SECONDS

KEY_COUNT = 8
PUT_STEP = 1_000_000
KEEPING_AMOUNT = 1
PLAIN_AMOUNT = 2
TRANSACTION_AMOUNT = 3
SHORT_TTL = Lifetime(ttl=1.0)
NOTE_SUFFIX = b"/note"


class ExpiryWorkload(Workload):
    """Writes that set, keep and remove the leases of shared keys."""

    name = "expiry"
    concurrency = 2
    _model: MvccModel

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [b"expiry/%d" % number for number in range(KEY_COUNT)]
        self._last_step_ts = 0  # After the last step has begun, the runner rewrites the first key of each range.
        self._effect_by_value: dict[bytes, Effect] = {}

    def attach_model(self, model: MvccModel) -> None:
        """Take the record of all versions."""
        self._model = model

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Run one operation on a random key."""
        self._last_step_ts = max(self._last_step_ts, database.router.latest_ts)
        operation = self.rng.choice((self._set, self._set, self._keep, self._keep, self._remove, self._revoke))
        try:
            yield from self.run_operation(client, operation(database, self.rng.choice(self.keys)))
        except VersionMismatch, LeaseExpired:
            self.count("refused")

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Wait until no record, attachment row or intent is left."""
        rows = database.with_keyspace(COORDINATION_SPACE)
        deadline = self.clock() + EXPIRY_SECONDS_MAX
        while leftovers := (yield from self.retry_until_ok(rows.scan))[1]:
            if self.clock() > deadline:
                raise Violation(f"no lease has been granted for {EXPIRY_SECONDS_MAX} s, but {leftovers[0]!r} remains")
            yield Sleep(POLL_SECONDS)
        yield from self.retry_until_ok(database.scan)  # This decides the last intents.
        # A scan reads through a committed intent, but the model gets its version only from the resolution.
        deadline = self.clock() + EXPIRY_SECONDS_MAX
        while self.clock() < deadline and self._model.has_intent(USER_SPACE, USER_SPACE + b"\xff"):
            yield Sleep(POLL_SECONDS)

    def check(self) -> None:
        """Replay each key."""
        replay = ExpiryReplay(self._model.versions())
        for key in self.keys:
            notes = dict(replay.history(USER_SPACE + key + NOTE_SUFFIX))
            replay.check_key(USER_SPACE + key, partial(self._effect_of, notes))

    def _effect_of(
        self, notes: dict[int, bytes | None], ts: int, before: bytes | None, after: bytes | None
    ) -> Effect | None:
        if note := notes.get(ts):
            if after not in (None, before):
                raise Violation(f"a change of a TTL at {ts} replaced the value {before!r} with {after!r}")
            return Effect(note.decode())
        if after == before and ts > self._last_step_ts:
            return Effect.REMOVE
        if after is None:
            return None
        if after in self._effect_by_value:
            return self._effect_by_value[after]
        effects = {PLAIN_AMOUNT: Effect.REMOVE, TRANSACTION_AMOUNT: Effect.ADD}
        return effects.get(int(after) - int(before or 0), Effect.KEEP)

    def _new_value(self, effect: Effect) -> bytes:
        value = b"%d" % (self.next_unique_id() * PUT_STEP)
        self._effect_by_value[value] = effect
        return value

    def _set(self, database: KvDatabase, key: bytes) -> Coro[None]:
        value = self._new_value(Effect.SET)
        match self.rng.choice(("ttl", "ttl", "if new", "lease", "expire")):
            case "ttl":
                yield from commit_expiring(database, key, value, *SHORT_TTL)
            case "if new":
                yield from commit_expiring(database, key, value, *SHORT_TTL, if_version=0)
            case "lease":
                lease = yield from lease_client(database).grant(SHORT_TTL.ttl, keep_alive=False)
                yield from commit_expiring(database, key, value, lease.id)
            case "expire":
                yield from database.run(partial(_change_lifetime, key, SHORT_TTL, Effect.SET))

    def _keep(self, database: KvDatabase, key: bytes) -> Coro[None]:
        value = self._new_value(Effect.KEEP)
        match self.rng.choice(("add", "put", "compare", "transaction", "add in transaction")):
            case "add":
                yield from add_keeping(database, key, KEEPING_AMOUNT, SHORT_TTL)
            case "put":
                yield from put_keeping(database, key, value, SHORT_TTL, None)
            case "compare":
                _, version = yield from database.begin().get_versioned(key)
                yield from put_keeping(database, key, value, SHORT_TTL, version)
            case "transaction":
                yield from self.run_txn_once(database, partial(buffer_keeping, key=key, value=value, if_new=SHORT_TTL))
            case "add in transaction":
                yield from self.run_txn_once(database, partial(_add_to_all, {key, self.rng.choice(self.keys)}))

    def _remove(self, database: KvDatabase, key: bytes) -> Coro[None]:
        value = self._new_value(Effect.REMOVE)
        match self.rng.choice(("add", "put", "compare", "persist", "delete")):
            case "add":
                yield from database.add(key, PLAIN_AMOUNT)
            case "put":
                yield from database.put(key, value)
            case "compare":
                _, version = yield from database.get_versioned(key)
                yield from database.put_if(key, value, version)
            case "persist":
                yield from database.run(partial(_change_lifetime, key, Lifetime(), Effect.REMOVE))
            case "delete":
                transaction = database.begin()
                transaction.write_many({key: None, key + NOTE_SUFFIX: Effect.REMOVE.value.encode()})
                yield from transaction.commit()

    def _revoke(self, database: KvDatabase, key: bytes) -> Coro[None]:
        """Revoke the key's lease, and write the key a few times meanwhile."""
        ((_, lease_id),) = yield from read_leases(database.begin(), [USER_SPACE + key])
        if lease_id:
            yield from Gather((lease_client(database).revoke(lease_id), self._write_several(database, key)))

    def _write_several(self, database: KvDatabase, key: bytes) -> Coro[None]:
        for _ in range(self.rng.randrange(6)):
            yield from add_keeping(database, key, KEEPING_AMOUNT, SHORT_TTL)
        yield from self.rng.choice((self._set, self._keep, self._remove))(database, key)


def _add_to_all(keys: set[bytes], transaction: KvTransaction) -> Coro[None]:
    yield from ()
    for key in sorted(keys):
        buffer_add(transaction, key, TRANSACTION_AMOUNT, None, None)


def _change_lifetime(key: bytes, lifetime: Lifetime, effect: Effect, transaction: KvTransaction) -> Coro[None]:
    # The coordinator copies the values of half of the keys, unless this client takes three writes for a large commit.
    is_copied = key[-1] % 2 and transaction.database.limits == DEFAULT_LIMITS
    carried_bytes_max = 0 if is_copied else HEAD_BYTES_MAX
    if (yield from set_lifetime_last(transaction, key, lifetime, carried_bytes_max)):
        transaction.put(key + NOTE_SUFFIX, effect.value.encode())
