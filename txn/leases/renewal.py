"""A client's handle of a TTL lease, and the keep-alives that renew many leases with few messages (rule E3)."""

from collections.abc import Callable, Sequence
from functools import partial
from math import floor, inf, log2
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Sleep, Spawn, report_error
from argosy.ranges.routing.router import MOVED, Router, SendResult, unit_size
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.leases.records import LEASES_PER_MESSAGE_MAX, record_range_key
from argosy.txn.leases.requests import KeepLeasesAlive, LeaseStatus
from argosy.txn.protocol.errors import LeaseExpired, PermissionDenied, Unavailable

RENEWALS_PER_TTL: Final = 3
PERIODS_PER_DOUBLING: Final = 4  # Renewal periods are rounded down to these steps, so that similar TTLs share one.
ROUND_SECONDS_MAX: Final = 2.0  # A round that takes longer starts again, because `remaining` counts from its start.
RETRY_SECONDS: Final = 0.05

OnStatus = Callable[[Sequence[int], LeaseStatus], None]


def expired_error(lease_id: int) -> LeaseExpired:
    """Return the error for a lease that is not live."""
    return LeaseExpired(f"lease {lease_id} has expired or was revoked; take a new lease and write its keys again")


def query_leases(
    router: Router, lease_ids: Sequence[int], renew: bool, timeout: float, on_status: OnStatus
) -> Coro[None]:
    """Renew or inspect leases, given in ascending order, and pass each reply to `on_status` as it arrives.

    Raises Unavailable at the end if some range has not answered.
    """
    deadline = router.now() + timeout
    batches = yield from router.batch_by_range(lease_ids, record_range_key, unit_size, LEASES_PER_MESSAGE_MAX)
    yield from Gather(tuple([_query_batch(router, batch, renew, deadline, on_status) for batch in batches]))


def _query_batch(
    router: Router, lease_ids: tuple[int, ...], renew: bool, deadline: float, on_status: OnStatus
) -> Coro[None]:
    key, message = record_range_key(lease_ids[0]), KeepLeasesAlive(lease_ids, renew)
    result: SendResult = yield from router.call(
        key, message, deadline - router.now(), follow_range_change=len(lease_ids) == 1
    )
    if type(result.reply) is LeaseStatus:
        on_status(lease_ids, result.reply)
    elif result.reply is MOVED:
        yield Sleep(RETRY_SECONDS)
        yield from query_leases(router, lease_ids, renew, deadline - router.now(), on_status)
    else:
        raise read_error(result)


class KvLease:
    """A lease that this client has granted.

    `expired` becomes true when the leader says that the lease is not live, or when this client begins to revoke it. A
    mere timeout never sets it, because the lease may have survived.
    """

    def __init__(self, lease_id: int, ttl: float, renewer: "Renewer", revoke: Callable[[int], Coro[bool]]) -> None:
        self.id = lease_id
        self.ttl = ttl
        self.expired = False
        self.confirmed_at = -inf  # when the last acknowledged request was sent
        self.valid_until = -inf  # the lease cannot expire before this time
        self._renewer = renewer
        self._revoke = revoke

    def remaining(self) -> float:
        """Return the seconds for which the lease is certain not to expire, unless it is revoked."""
        return 0.0 if self.expired else max(0.0, self.valid_until - self._renewer.clock())

    def keep_alive(self) -> Coro[None]:
        """Renew the lease now. Raises LeaseExpired or Unavailable."""
        if not self.expired:
            yield from self._renewer.renew([self], self._renewer.timeout)
        if self.expired:
            raise expired_error(self.id)

    def revoke(self) -> Coro[None]:
        """End the lease, and return once its keys are deleted. If this fails, the lease still ends with its TTL."""
        self.abandon()
        yield from self._revoke(self.id)

    def abandon(self) -> None:
        """Stop renewing the lease, and regard it as expired."""
        self.expired = True
        self._renewer.discard(self)

    def confirm(self, sent_at: float, ttl_ms: int, rate_error: float) -> None:
        """Record that the leader started a TTL for a request that was sent no earlier than `sent_at` (rule E3)."""
        self.confirmed_at = max(self.confirmed_at, sent_at)
        self.valid_until = max(self.valid_until, sent_at + ttl_ms / 1000 * (1 - rate_error) / (1 + rate_error))


class Renewer:
    """The keep-alives of one connection.

    Leases are grouped by their renewal period, and each group has one coroutine, which ends when the group is empty. A
    new lease joins its group's next round, so that all leases of a group share their messages.
    """

    def __init__(self, database: KvDatabase) -> None:
        self.timeout = database.timeout
        self._router = database.router
        self._context = database.context
        self._groups: dict[float, dict[int, KvLease]] = {}

    def clock(self) -> float:
        """Return the present time, also between two steps of the event loop."""
        return self._context.clock()

    def add(self, lease: KvLease) -> Coro[None]:
        """Keep a lease alive in the background."""
        period = renewal_period(lease.ttl)
        group = self._groups.get(period)
        if group is not None:
            group[lease.id] = lease
            return
        self._groups[period] = {lease.id: lease}
        self._context.keep_running()
        yield Spawn(self._run(period))

    def discard(self, lease: KvLease) -> None:
        """Stop keeping a lease alive."""
        group = self._groups.get(renewal_period(lease.ttl), {})
        if group.get(lease.id) is lease:
            del group[lease.id]

    def find(self, lease_id: int) -> KvLease | None:
        """Return the lease with this id, if it is kept alive."""
        for group in self._groups.values():
            if lease_id in group:
                return group[lease_id]
        return None

    def renew(self, leases: Sequence[KvLease], timeout: float) -> Coro[None]:
        """Renew leases once. Raises Unavailable if some of them got no answer."""
        by_id = {lease.id: lease for lease in leases}
        on_status = partial(_record_status, by_id, self._router.now())
        yield from query_leases(self._router, sorted(by_id), True, timeout, on_status)

    def _run(self, period: float) -> Coro[None]:
        group, now = self._groups[period], self._router.now
        started_at = now()
        while group:
            yield Sleep(max(0.0, started_at + period - now()))
            started_at = now()
            try:
                yield from self._run_round(group, started_at, started_at + period)
            except Exception as error:  # One failed round must not end the renewals of all leases.
                yield report_error(error)
        del self._groups[period]

    def _run_round(self, group: dict[int, KvLease], started_at: float, end: float) -> Coro[None]:
        """Renew each lease of a group, and retry those without an answer until the next round is due."""
        now = self._router.now
        while now() < end:
            leases = [lease for lease in group.values() if lease.confirmed_at < started_at]
            try:
                yield from self.renew(leases, min(end - now(), ROUND_SECONDS_MAX))
            except Unavailable:
                yield Sleep(RETRY_SECONDS)
            except PermissionDenied:
                yield from Gather(tuple([self._abandon_if_denied(lease) for lease in leases]))
                return
            else:
                return

    def _abandon_if_denied(self, lease: KvLease) -> Coro[None]:
        """Renew a lease by itself, so that one that the user may no longer renew does not end the others."""
        try:
            yield from self.renew([lease], ROUND_SECONDS_MAX)
        except PermissionDenied:
            lease.abandon()
        except Unavailable:
            pass


def renewal_period(ttl: float) -> float:
    """Return the seconds between the keep-alives of a lease, which is at most a third of its TTL."""
    return float(2.0 ** (floor(log2(ttl / RENEWALS_PER_TTL) * PERIODS_PER_DOUBLING) / PERIODS_PER_DOUBLING))


def _record_status(leases: dict[int, KvLease], sent_at: float, lease_ids: Sequence[int], status: LeaseStatus) -> None:
    for lease_id, ttl_ms in zip(lease_ids, status.ttl_ms, strict=True):
        if ttl_ms:
            leases[lease_id].confirm(sent_at, ttl_ms, status.rate_error)
        else:
            leases[lease_id].abandon()
