"""A copy of the access rules that follows the placement driver, for a node or a gateway."""

from functools import partial
from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Request
from argosy.ranges.placement.protocol.access import AccessRules, GetAccessRules
from argosy.ranges.placement.protocol.outage import GetKnownRules, KnownRules
from argosy.ranges.routing.router import Router

POLL_TIMEOUT_SECONDS: Final = 3.0
RETRY_SECONDS: Final = 0.1
CLOCK_RATE_MARGIN: Final = 0.01  # A copy from another node expires this much sooner, in case this clock is slower.


class RulesFollower:
    """The newest rules that `run` has received.

    Rules are valid for their `valid_seconds` from the time at which a request was sent whose reply confirmed them.
    Rules that have never been changed stay valid, so a cluster that does not use access control never depends on this.
    A copy from another node expires no later than it does there (rule PD3).
    """

    def __init__(self, router: Router) -> None:
        self.rules = AccessRules()
        self._router = router
        self._version = -1
        self._valid_until = -inf
        self._confirmed = Signal()

    def is_current(self) -> bool:
        """Return whether `rules` may be used."""
        return self._router.now() < self._valid_until

    def wait_until_current(self, timeout: float) -> Coro[bool]:
        """Wait until `rules` may be used. Returns False after `timeout`."""
        deadline = self._router.now() + timeout
        while not self.is_current() and (remaining := deadline - self._router.now()) > 0:
            yield from Wait(self._confirmed, remaining)
        return self.is_current()

    def catch_up(self, timeout: float) -> Coro[None]:
        """Wait for the changes that were made before this call, unless that takes longer than `timeout`."""
        deadline = self._router.now() + timeout
        newest = yield from self._router.call_pd(GetAccessRules(), timeout)
        version = newest.version if type(newest) is AccessRules else -1
        while self._version < version and (remaining := deadline - self._router.now()) > 0:
            yield from Wait(self._confirmed, remaining)

    def run(self) -> Coro[None]:
        """Poll forever. The placement driver holds each poll until the rules change, or for half a second."""
        router = self._router
        while True:
            sent_at = router.now()
            query = GetAccessRules(self._version if self.is_current() else -1)
            reply = yield from router.call_pd(query, POLL_TIMEOUT_SECONDS)
            if type(reply) is AccessRules:
                self.rules, self._version = reply, reply.version
            elif type(reply) is not Done:
                yield from self._ask_nodes()
                yield Sleep(RETRY_SECONDS)
                continue
            self._confirm(sent_at + self.rules.valid_seconds if self._version else inf)

    def serve(self, _: Request) -> Coro[KnownRules | Refused]:
        """Answer `GetKnownRules`."""
        yield from ()
        if not self.is_current():
            return Refused("this node has no current access rules")
        return KnownRules(self.rules, min(self._valid_until - self._router.now(), self.rules.valid_seconds))

    def _ask_nodes(self) -> Coro[None]:
        """Take the rules from another node if these are missing or about to expire."""
        now = self._router.now()
        if self._valid_until < now + 2 * POLL_TIMEOUT_SECONDS:
            yield from self._router.ask_nodes(GetKnownRules(), partial(self._adopt, now), POLL_TIMEOUT_SECONDS)

    def _adopt(self, sent_at: float, reply: object) -> bool:
        if not isinstance(reply, KnownRules):
            return False
        valid_until = sent_at + reply.remaining_seconds * (1 - CLOCK_RATE_MARGIN)
        if (reply.rules.version, valid_until) <= (self._version, self._valid_until):
            return False
        self.rules, self._version = reply.rules, reply.rules.version
        self._confirm(valid_until)
        return True

    def _confirm(self, valid_until: float) -> None:
        self._valid_until = valid_until
        confirmed, self._confirmed = self._confirmed, Signal()
        confirmed.set()
