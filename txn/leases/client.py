"""The operations of one connection on TTL leases: granting, sharing, renewing, inspecting and revoking."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from math import ceil, floor, log2
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Spawn, Wait
from argosy.node.protocol.denials import LeaseIdDenied
from argosy.node.protocol.disk_messages import DiskFull
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.routing.router import SendResult
from argosy.txn.client.commit.committer import TxnIdGenerator
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.leases.cleanup import attached_keys, clean_up, prune
from argosy.txn.leases.records import (
    RECORDS_END,
    RECORDS_START,
    check_lease_id,
    check_ttl,
    is_live,
    record_id,
    record_key,
    record_range_key,
)
from argosy.txn.leases.renewal import KvLease, Renewer, query_leases, renewal_period
from argosy.txn.leases.requests import (
    ExpireLeases,
    GrantLease,
    InspectWindows,
    LeaseExists,
    LeaseGranted,
    LeaseIdInUse,
    LeaseStatus,
)
from argosy.txn.leases.window_ids import DATED_IDS, DISTANT_SECONDS, SERIALS, SHARDS, dated_id, has_date, sharded_id
from argosy.txn.protocol.config import TTL_SECONDS_MAX
from argosy.txn.protocol.errors import (
    OPERATION_ERRORS,
    QUORUM_HINT,
    Aborted,
    OutcomeUnknown,
    PermissionDenied,
    RequestRejected,
    Unavailable,
)
from argosy.txn.protocol.lease_names import is_window
from argosy.txn.protocol.replies import StartTsTooOld, TxnAborted

SHARED_TTL_SECONDS: Final = 10.0
CLOSE_SECONDS_MAX: Final = 2.0  # how long closing a database waits for the revocation of the shared lease
PRUNE_AFTER_ATTACHMENTS: Final = 1_000
COUNTED_LEASES_MAX: Final = 10_000  # leases whose attachments are counted; beyond it, the oldest is forgotten

# Keys with a TTL share a lease if their deadlines fall into the same window. It is about this fraction of the TTL.
WINDOW_FRACTION: Final = 1 / 20
WINDOW_SECONDS_MIN: Final = 0.25
WINDOW_SECONDS_MAX: Final = 64.0
WINDOWS_MAX: Final = 4_096  # windows whose lease is remembered
# The keys after which a window gets a further lease. An open ends each lease, and a cleanup scans all rows of one.
WINDOW_KEYS_MAX: Final = 50_000


@dataclass(frozen=True, slots=True)
class LeaseInfo:
    """A live lease. `remaining` is the number of seconds that its leader reported until the deadline."""

    id: int
    ttl: float
    remaining: float


def lease_client(database: KvDatabase) -> "LeaseClient":
    """Return the lease client of a connection, creating it on first use. All of its key spaces share one."""
    client = database.context.leases
    if not isinstance(client, LeaseClient):
        client = database.context.leases = LeaseClient(database)
    return client


class LeaseClient:
    """The TTL leases of one connection. Unless noted, a method raises Unavailable if the cluster does not respond."""

    def __init__(self, database: KvDatabase) -> None:
        self._database = database.with_keyspace(COORDINATION_SPACE)
        self._router = database.router
        self._txn_ids = TxnIdGenerator(database.router.rng)
        self._renewer = Renewer(database)
        self._shared: KvLease | None = None
        self._shared_granted: Signal | None = None  # It exists while the shared lease is being granted.
        self._shared_failure: Exception = Unavailable("the shared lease was not granted")
        self.first_id = 0  # Access control gives a user with limited roles its own range of ids.
        self._attachments_until_prune: dict[int, int] = {}
        self.is_converted = False  # Every attached key is known to name its lease (rule E13).
        self.conversion_polls = 0  # how often adds have waited for that
        self._windows: dict[tuple[float, float], tuple[int, int]] = {}  # (end, rounded TTL) -> (lease id, key count)
        self._dated_count = 0
        self._wall_offset = 0.0  # from the router's clock to the dates
        self._are_dates_ordered: bool | None = None

    @cached_property
    def _salt(self) -> int:
        """The random number that gives the connection's window leases their shard and their first serial."""
        return int(self._router.rng() * SERIALS)

    # -- Granting ----------------------------------------------------------------------------------------------------

    def grant(
        self, ttl: object, keep_alive: object = True, lease_id: int = 0, for_window: bool = False
    ) -> Coro[KvLease]:
        """Grant a lease, and with `keep_alive` renew it in the background until it ends or the connection closes.

        A caller that chooses `lease_id` may get LeaseIdInUse. After any failure the lease may exist all the same, but
        nothing renews it, so it expires.
        """
        seconds, router = check_ttl(ttl), self._router
        chosen_id = check_lease_id(lease_id) if lease_id else 0
        deadline, attempts = router.now() + self._database.timeout, SendResult()
        while True:
            created_ts = yield from fresh_timestamp(router, deadline - router.now())
            lease_id, sent_at = chosen_id or self.first_id + (created_ts >> LOGICAL_BITS), router.now()
            lease_id = sharded_id(lease_id, self._salt % SHARDS) if for_window else lease_id
            message = GrantLease(self._txn_ids.next(), created_ts, lease_id, ceil(seconds * 1000))
            try:
                reply = yield from self._send_grant(message, deadline, attempts)
            except LeaseIdDenied as denial:
                if chosen_id or router.now() >= deadline:
                    raise PermissionDenied(str(denial), denial.user) from None
                self.first_id = denial.first_lease_id
                continue
            if isinstance(reply, LeaseGranted):
                break
            if chosen_id and isinstance(reply, LeaseExists):
                if attempts.ambiguous:  # The record may be that of an attempt whose id has since become too old.
                    raise Unavailable(
                        f"cannot grant lease {chosen_id}: it exists, but an unanswered attempt of this grant may have "
                        "created it; choose another id, or wait for it to expire"
                    )
                raise LeaseIdInUse(f"lease {chosen_id} already exists; choose another id")
        lease = KvLease(lease_id, seconds, self._renewer, self.revoke)
        lease.confirm(sent_at, message.ttl_ms, reply.rate_error)
        if keep_alive:
            yield from self._renewer.add(lease)
            if router.now() - sent_at > renewal_period(seconds):  # After a slow grant, the next round may be too late.
                yield Spawn(_ignore_failure(lease.keep_alive()))
        return lease

    def _send_grant(self, message: GrantLease, deadline: float, result: SendResult) -> Coro[object]:
        """Return LeaseGranted, or a reply after which only a new message can succeed."""
        router, key = self._router, record_range_key(message.lease_id)
        while True:
            result = yield from router.call(key, message, deadline - router.now(), result=result)
            reply: object = result.reply
            if isinstance(reply, (LeaseGranted, LeaseExists, StartTsTooOld, TxnAborted)):
                return reply
            if reply is None or isinstance(reply, (DiskFull, Refused)):
                raise Unavailable(f"cannot grant a lease: {_failure_reason(result)}")

    def shared(self) -> Coro[KvLease]:
        """Return the connection's shared lease, which is granted on first use and replaced after it has expired."""
        lease = self._shared
        if lease is not None and not lease.expired and not lease.remaining():
            yield from self._renewer.renew([lease], self._database.timeout)
        if lease is not None and not lease.expired:
            return lease
        if self._shared is lease:
            granted = self._shared_granted
            if granted is None:
                # The grant runs apart from this caller, whose cancellation must not affect the others.
                granted = self._shared_granted = Signal()
                yield Spawn(self._grant_shared(granted), is_awaited=True)
            yield from Wait(granted)
        if self._shared is None or self._shared is lease:
            raise self._shared_failure
        return self._shared

    def _grant_shared(self, granted: Signal) -> Coro[None]:
        try:
            self._shared = yield from self.grant(SHARED_TTL_SECONDS)
            if self.close not in self._database.context.on_close:
                self._database.context.on_close.append(self.close)
        except Exception as error:  # The callers that wait for the lease raise it.
            self._shared_failure = error
        self._shared_granted = None
        granted.set()

    def close(self) -> Coro[None]:
        """Revoke the shared lease. If that takes too long, the lease is left to expire."""
        if self._shared is not None and not self._shared.expired:
            finished = Signal()
            yield Spawn(_ignore_failure(self._shared.revoke(), finished))
            yield from Wait(finished, CLOSE_SECONDS_MAX)

    def lease_for_ttl(self, ttl: float, key_count: int) -> Coro[int]:
        """Return the id of a lease for `key_count` more keys, which expires shortly after `ttl` seconds from now.

        Nothing renews that lease. Keys with about the same deadline share it, which saves a grant and a cleanup each.
        They must also have about the same TTL, because a restore or a new leader starts that of the lease again.
        """
        now = self._router.now()
        ttl_step = 2.0 ** floor(log2(max(ttl * WINDOW_FRACTION, WINDOW_SECONDS_MIN)))
        width = min(ttl_step, WINDOW_SECONDS_MAX)
        end = ceil((now + ttl) / width) * width
        window = end, ttl - ttl % ttl_step
        lease_id, used = self._windows.get(window, (0, 0))
        if not lease_id or used + key_count > WINDOW_KEYS_MAX:
            seconds = min(max(end - now, ttl), float(TTL_SECONDS_MAX))
            lease = yield from self._grant_window(seconds)
            lease_id, used = lease.id, 0
        self._windows[window] = lease_id, used + key_count
        if len(self._windows) > WINDOWS_MAX:
            del self._windows[next(iter(self._windows))]
        return lease_id

    def _grant_window(self, seconds: float) -> Coro[KvLease]:
        """Grant a window lease, with a dated id if that saves the opens of an embedded node work (rule E18)."""
        router, lease_id = self._router, 0
        is_alone = router.local_node and len(router.range_cache.nodes()) <= 1
        if is_alone and seconds > DISTANT_SECONDS and (yield from self._may_date()):
            self._dated_count += 1
            lease_id = dated_id(router.now() + self._wall_offset + seconds, self._salt + self._dated_count)
        if lease_id:
            with suppress(LeaseIdInUse):
                return (yield from self.grant(seconds, keep_alive=False, lease_id=lease_id))
        return (yield from self.grant(seconds, keep_alive=False, for_window=True))

    def _may_date(self) -> Coro[bool]:
        """Read the wall clock once, and return whether it agrees with the stored dates, whose order must hold."""
        if self._are_dates_ordered is None:
            self._wall_offset = self._database.context.wall_clock() - self._router.now()
            last = yield from self._database.scan(record_key(DATED_IDS.start), record_key(DATED_IDS.stop), 1, True)
            agrees = True
            if last and (lease_id := record_id(last[0][0])):
                remaining = yield from self.remaining(lease_id)
                agrees = has_date(lease_id, self._router.now() + self._wall_offset + remaining)
            self._are_dates_ordered = agrees
        return self._are_dates_ordered

    def forget(self, lease_id: int) -> None:
        """Stop using a lease that has ended or is about to."""
        lease = self._renewer.find(lease_id)
        if lease is not None:
            lease.abandon()
        self._attachments_until_prune.pop(lease_id, None)
        if self._windows:
            self._windows = {name: window for name, window in self._windows.items() if window[0] != lease_id}

    # -- Any lease, by id --------------------------------------------------------------------------------------------

    def renew(self, lease_ids: Sequence[int]) -> Coro[dict[int, LeaseInfo]]:
        """Renew leases once, and return those that are live."""
        return self._query(lease_ids, True)

    def inspect(self, lease_ids: Sequence[int]) -> Coro[dict[int, LeaseInfo]]:
        """Return those of the leases that are live, without renewing them."""
        return self._query(lease_ids, False)

    def remaining(self, lease_id: int) -> Coro[float]:
        """Return the seconds until the deadline of a key's lease, or 0 if it has ended."""
        if is_window(lease_id):
            query = InspectWindows((lease_id,), False)
            result = yield from self._router.call(record_range_key(lease_id), query, self._database.timeout)
            if type(result.reply) is not LeaseStatus:
                raise read_error(result)
            return result.reply.remaining_ms[0] / 1000
        live = yield from self.inspect([lease_id])
        return live[lease_id].remaining if live else 0.0

    def _query(self, lease_ids: Sequence[int], renew: bool) -> Coro[dict[int, LeaseInfo]]:
        live: dict[int, LeaseInfo] = {}
        ascending = sorted({check_lease_id(each) for each in lease_ids})
        yield from query_leases(self._router, ascending, renew, self._database.timeout, partial(_collect_live, live))
        return live

    def live_leases(self) -> Coro[list[LeaseInfo]]:
        """Return all live leases of the cluster, in the order of their ids."""
        rows = yield from self._database.scan(RECORDS_START, RECORDS_END)
        live = yield from self.inspect([record_id(key) for key, value in rows if record_id(key) and is_live(value)])
        return [live[lease_id] for lease_id in sorted(live)]

    def keys(self, lease_id: int) -> Coro[list[bytes]]:
        """Return the range keys that are attached to a lease, in key order."""
        return attached_keys(self._database.begin(), check_lease_id(lease_id))

    def revoke(self, lease_id: int) -> Coro[bool]:
        """End a lease, and return once its keys are deleted. Returns whether it was live. Repeating this is safe."""
        key, router = record_key(check_lease_id(lease_id)), self._router
        self.forget(lease_id)
        deadline = router.now() + self._database.timeout
        value, version = yield from self._database.get_versioned(key)
        was_live, message = is_live(value), ExpireLeases((lease_id,), (version,), True)
        while is_live(value) and version == message.versions[0]:
            result = yield from router.call(record_range_key(lease_id), message, deadline - router.now())
            if type(result.reply) is not Done:
                raise Unavailable(f"lease {lease_id} may not have been revoked: {_failure_reason(result)}")
            value, version = yield from self._database.get_versioned(key)
        if value is not None:
            try:
                yield from clean_up(self._database, lease_id)
            except (Aborted, OutcomeUnknown, Unavailable, RequestRejected) as error:
                raise Unavailable(f"lease {lease_id} has ended, but the cluster has yet to delete its keys") from error
        return was_live

    # -- Pruning -----------------------------------------------------------------------------------------------------

    def count_attachments(self, lease_id: int, count: int) -> Coro[None]:
        """Note new attachments, and prune the lease's stale rows in the background after enough of them (rule E5)."""
        counts = self._attachments_until_prune
        until_prune = counts.pop(lease_id, PRUNE_AFTER_ATTACHMENTS) - count
        counts[lease_id] = until_prune if until_prune > 0 else PRUNE_AFTER_ATTACHMENTS
        if len(counts) > COUNTED_LEASES_MAX:
            del counts[next(iter(counts))]
        if until_prune <= 0:
            yield Spawn(_ignore_failure(self._prune(lease_id)))

    def _prune(self, lease_id: int) -> Coro[None]:
        remaining = yield from prune(self._database, lease_id)
        if lease_id in self._attachments_until_prune:
            # A pass reads every row, so a lease with many keys is pruned less often. Otherwise the cost is quadratic.
            self._attachments_until_prune[lease_id] += remaining


def _collect_live(live: dict[int, LeaseInfo], lease_ids: Sequence[int], status: LeaseStatus) -> None:
    for lease_id, ttl_ms, remaining_ms in zip(
        lease_ids, status.ttl_ms, status.remaining_ms or status.ttl_ms, strict=True
    ):
        if ttl_ms:
            live[lease_id] = LeaseInfo(lease_id, ttl_ms / 1000, remaining_ms / 1000)


def _failure_reason(result: SendResult) -> str:
    if type(result.reply) is DiskFull:
        return result.reply.reason
    if result.reply is None and not result.reason:
        return f"the leader did not respond in time; {QUORUM_HINT}"
    return str(read_error(result))


def _ignore_failure(work: Coro[None], finished: Signal | None = None) -> Coro[None]:
    """Run background work that is safe to leave undone."""
    try:
        yield from work
    except OPERATION_ERRORS:
        pass
    if finished is not None:
        finished.set()
