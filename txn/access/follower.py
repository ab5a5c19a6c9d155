"""A copy of the access rules that follows the placement driver, for a node or a gateway."""

from math import inf
from typing import Final

from argosy.node.base.coroutine import Coro, Signal, Sleep, Wait
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.protocol.access import AccessRules, GetAccessRules
from argosy.ranges.routing.router import Router

VALID_SECONDS: Final = 10.0  # longer than an election in the placement driver, which must not interrupt clients
POLL_TIMEOUT_SECONDS: Final = 3.0
RETRY_SECONDS: Final = 0.1


class RulesFollower:
    """The newest rules that `run` has received.

    Rules are valid for VALID_SECONDS from the time at which a request was sent whose reply confirmed them. Rules that
    have never had a user stay valid, so a cluster that does not use access control never depends on this.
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
                yield Sleep(RETRY_SECONDS)
                continue
            self._valid_until = sent_at + VALID_SECONDS if self._version else inf
            confirmed, self._confirmed = self._confirmed, Signal()
            confirmed.set()
