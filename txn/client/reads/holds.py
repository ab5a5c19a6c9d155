"""The client's side of the holds that keep the snapshots of active work readable (rule F7).

Only reads and writes cause a renewal, so idle work needs no timer to lose its hold. The requests run in the background
and never delay or fail the work. Work without a hold is merely aborted once it is too old.
"""

import os
import sys
from contextlib import suppress
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import Done
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.errors import RequestRejected
from argosy.txn.protocol.holds import HOLDER_BYTES_MAX, GetHoldTerms, HoldTerms, ReleaseHold, RenewHold

TERMS_SECONDS: Final = 60.0  # how long a connection trusts the terms, which a restart or an upgrade can change
REQUEST_SECONDS: Final = 60.0
RETRY_FRACTION: Final = 0.1  # the pause after a failed renewal, as a part of the time between renewals
NO_HOLDS: Final = HoldTerms(renew_seconds=inf, max_seconds=0.0)


class HoldClient:
    """The state that the holds of one connection share. A gateway sets `name` and `user` for the session's user."""

    def __init__(self, router: Router) -> None:
        self.router = router
        self.background = router.background
        self.name = ""
        self.user = 0
        self.terms = NO_HOLDS
        self.terms_expire_at = -inf

    def fetch_terms(self, now: float) -> Coro[None]:
        """Update `terms`. A cluster of an earlier version grants no holds."""
        try:
            reply = yield from self.router.call_pd(GetHoldTerms(), REQUEST_SECONDS)
        except RequestRejected:
            reply = NO_HOLDS
        if isinstance(reply, HoldTerms):
            self.terms = reply
            self.terms_expire_at = now + TERMS_SECONDS

    def send(self, message: RenewHold | ReleaseHold) -> Coro[bool]:
        """Send a request, and return whether it was executed."""
        with suppress(RequestRejected):
            return type((yield from self.router.call_pd(message, REQUEST_SECONDS))) is Done
        return False

    def holder(self, process_id: int) -> str:
        """Return the name that `argosy status` shows. `process_id` is that of a PostgreSQL session, or 0."""
        name = self.name or _program_name()
        if process_id:
            name += f" (pid {process_id})"
        return name.encode(errors="replace")[:HOLDER_BYTES_MAX].decode(errors="ignore")


def _program_name() -> str:
    program = os.path.basename(sys.argv[0]) if sys.argv else ""
    return f"process {os.getpid()} on {os.uname().nodename} ({program or 'python'})"


class WorkHold:
    """The hold of one transaction or snapshot, which has read at `timestamp` since `began_at`.

    1. At most one task runs at a time, so a release follows the last renewal.
    2. `_request` is the last renewal. Once there is one, the cluster may have the hold.
    3. A timestamp that `is_historical` may be about to expire, so its first renewal is due at once.
    """

    def __init__(self, client: HoldClient, timestamp: int, began_at: float, is_historical: bool) -> None:
        background = client.background
        assert background is not None, "only a router with background tasks has holds"
        self._background = background
        self._client = client
        self._timestamp = timestamp
        self._began_at = began_at
        self._renewed_at = -inf if is_historical else began_at
        self._retry_at = -inf
        self._request: RenewHold | None = None
        self._is_renewing = False
        self._has_ended = False

    def on_activity(self, now: float, process_id: int) -> None:
        """Start a renewal if one may be due."""
        if not self._is_renewing and (now >= self._client.terms_expire_at or self._is_due(now)):
            self._is_renewing = True
            self._background.start(self._renew(now, process_id))

    def end(self) -> None:
        """Release the hold. If that fails, it expires."""
        self._has_ended = True
        if not self._is_renewing and self._request is not None:
            self._background.start(self._release())

    def _is_due(self, now: float) -> bool:
        terms = self._client.terms
        if self._has_ended or now < self._retry_at or now - self._began_at >= terms.max_seconds:
            return False
        return now - self._renewed_at >= terms.renew_seconds

    def _renew(self, now: float, process_id: int) -> Coro[None]:
        client = self._client
        if now >= client.terms_expire_at:
            yield from client.fetch_terms(now)
        if self._is_due(now):
            request = self._request or self._first_request(process_id)
            self._request = request.replace(user=client.user or client.terms.user, age_seconds=now - self._began_at)
            if (yield from client.send(self._request)):
                self._renewed_at = now
            else:
                self._retry_at = now + RETRY_FRACTION * client.terms.renew_seconds
        self._is_renewing = False
        if self._has_ended:
            yield from self._release()

    def _first_request(self, process_id: int) -> RenewHold:
        hold_id = int(self._client.router.rng() * (1 << 53))
        holder = self._client.holder(process_id)
        return RenewHold(user=0, hold_id=hold_id, timestamp=self._timestamp, age_seconds=0.0, holder=holder)

    def _release(self) -> Coro[None]:
        if self._request is not None:
            yield from self._client.send(ReleaseHold(self._request.user, self._request.hold_id))
