"""Password logins. Neither the result nor the duration of a failed one shows whether its user exists."""

import hmac
import os
from collections.abc import Hashable
from math import inf

import trio

from argosy.gateway.base.containment import RETRY_SECONDS
from argosy.gateway.base.context import Gateway
from argosy.node.base.coroutine import Coro, Sleep, report_error
from argosy.node.base.permissions import NAMELESS, is_user_name
from argosy.node.raftstore.audit import LOGIN, AuditLog
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.txn.access.follower import RulesFollower
from argosy.txn.access.passwords import ITERATIONS, PASSWORD_BYTES_MAX, SALT_BYTES, Verifier, parse_verifier
from argosy.txn.protocol.errors import QUORUM_HINT, PermissionDenied, Unavailable

RULES_TIMEOUT_SECONDS = 3.0
# The failures of one name from one host that cost nothing, and the different names that may fail from one host.
# An application that keeps retrying an old password thus delays no other user of its host.
FREE_FAILURES_PER_NAME = 5
FREE_NAMES_PER_HOST = 50
DELAY_SECONDS_MAX = 60.0
FORGET_SECONDS = 600.0  # Failures are forgotten this long after the last one.
TRACKED_MAX = 10_000
STRETCHING_THREADS = 2
LOCK_COUNT = 64


class LoginThrottled(PermissionDenied):
    """Too many logins have failed. The password was not checked, and may be tried again after `seconds`."""

    def __init__(self, seconds: float) -> None:
        super().__init__(f"too many failed logins; try again in {seconds + 0.5:.0f} s")
        self.seconds = seconds


class Throttle:
    """The recent failures by key. After `free` of them, each one blocks its key for twice as long as the last."""

    def __init__(self, free: int) -> None:
        self._free = free
        self._failures: dict[Hashable, tuple[int, float]] = {}  # the count and the last time, oldest first

    def blocked_seconds(self, key: Hashable, now: float) -> float:
        """Return how long the key must wait for its next attempt."""
        count, last = self._failures.get(key, (0, now))
        if count < self._free:
            return 0.0
        return max(0.0, last + min(2.0 ** min(count - self._free, 16), DELAY_SECONDS_MAX) - now)

    def record_failure(self, key: Hashable, now: float) -> int:
        """Count a failure, and return the number of the key's recent ones."""
        count, last = self._failures.pop(key, (0, now))
        count = 1 + (count if now - last < FORGET_SECONDS else 0)
        self._failures[key] = count, now
        if len(self._failures) > TRACKED_MAX:
            del self._failures[next(iter(self._failures))]
        return count


def _follow(follower: RulesFollower) -> Coro[None]:
    """Follow the rules despite errors. The gateway would otherwise keep the old rules indefinitely."""
    while True:
        try:
            yield from follower.run()
        except Exception as error:
            yield report_error(error)
        yield Sleep(RETRY_SECONDS)


class Logins:
    """The logins of one gateway. `host` is always the address of the peer that logs in."""

    def __init__(self, gateway: Gateway) -> None:
        self.audit = AuditLog(gateway.spawn)
        self.audit.write = gateway.log.info
        self._gateway = gateway
        self._follower: RulesFollower | None = None
        self._by_name, self._by_host = Throttle(FREE_FAILURES_PER_NAME), Throttle(FREE_NAMES_PER_HOST)
        self._known: dict[tuple[str, str], float] = {}  # the last recorded login of each name and host, oldest first
        # The attempts of one host take turns, so that parallel guesses cannot outrun the throttle.
        self._locks = [trio.Lock() for _ in range(LOCK_COUNT)]
        self._threads = trio.CapacityLimiter(STRETCHING_THREADS)
        # HTTP repeats the password in each request. A keyed hash of each user's accepted one saves the stretching.
        self._secret = os.urandom(32)
        self._accepted: dict[str, bytes] = {}

    async def rules(self) -> AccessRules:
        """Return the current rules. Raises Unavailable."""
        if self._follower is None:
            self._follower = RulesFollower(self._gateway.database.router)
            self._gateway.spawn(_follow(self._follower))
        if not await self._gateway.run(self._follower.wait_until_current(RULES_TIMEOUT_SECONDS)):
            raise Unavailable(f"cannot check a login, because the placement driver does not respond; {QUORUM_HINT}")
        return self._follower.rules

    async def newest_rules(self) -> AccessRules:
        """Like `rules`, but with every earlier change, unless the placement driver is down."""
        await self.rules()
        await self._gateway.run(self.follower.catch_up(RULES_TIMEOUT_SECONDS))
        return await self.rules()

    @property
    def follower(self) -> RulesFollower:
        """The holder of the newest rules that have arrived, however old they are. `rules` must have been called."""
        assert self._follower is not None, "the access rules have not been requested yet"
        return self._follower

    def current_rules(self) -> AccessRules | None:
        """Return the result of `rules` if that needs no waiting, and otherwise None."""
        return self._follower.rules if self._follower is not None and self._follower.is_current() else None

    def verifier(self, rules: AccessRules, name: str) -> Verifier:
        """Return a user's verifier. Without one, return a stand-in that is the same each time and accepts nothing."""
        user = rules.find(name)
        if user is not None and user.verifier:
            return parse_verifier(user.verifier)
        salt = hmac.digest(self._gateway.database.router.cluster, name.encode(errors="replace"), "sha256")[:SALT_BYTES]
        return Verifier(ITERATIONS, salt, os.urandom(32), os.urandom(32))

    async def log_in(self, name: str, password: bytes, host: str) -> User:
        """Return the user with this password. Raises PermissionDenied, LoginThrottled or Unavailable."""
        name = name if is_user_name(name) else NAMELESS
        rules = await self.rules()
        async with self._locks[hash(host) % LOCK_COUNT]:
            self.require_unthrottled(name, host)
            user = rules.find(name)
            if (
                not await self._accepts(name, self.verifier(rules, name), password)
                or user is None
                or not user.can_login
            ):
                raise self.record_failure(name, host)
        # HTTP logs in with each request, which would fill the log.
        if trio.current_time() >= self._known.get((name, host), -inf) + FORGET_SECONDS:
            self.record_success(name, host)
        return user

    def record_success(self, name: str, host: str, **facts: str) -> None:
        """Log a login. From now on, the failures of other names on that host do not delay the user."""
        self._known.pop((name, host), None)
        self._known[name, host] = trio.current_time()
        if len(self._known) > TRACKED_MAX:
            del self._known[next(iter(self._known))]
        self.audit.record(LOGIN, name, host=host, **facts)

    def require_unthrottled(self, name: str, host: str) -> None:
        """Raise LoginThrottled if a password may not be checked now."""
        now = trio.current_time()
        seconds = self._by_name.blocked_seconds((name, host), now)
        if (name, host) not in self._known:
            seconds = max(seconds, self._by_host.blocked_seconds(host, now))
        if seconds:
            self.audit.refused(name, f"a login from {host} follows too many failed ones")
            raise LoginThrottled(seconds)

    def record_failure(self, name: str, host: str) -> PermissionDenied:
        """Count and log a wrong password, and return the error for it."""
        if self._by_name.record_failure((name, host), trio.current_time()) == 1:
            self._by_host.record_failure(host, trio.current_time())
        self.audit.refused(name, f"a login from {host} has a wrong user name or password")
        return PermissionDenied("wrong user name or password", name)

    async def _accepts(self, name: str, verifier: Verifier, password: bytes) -> bool:
        if len(password) > PASSWORD_BYTES_MAX:
            return False
        proof = hmac.digest(self._secret, verifier.stored_key + password, "sha256")
        if hmac.compare_digest(self._accepted.get(name, b""), proof):
            return True
        if not await trio.to_thread.run_sync(verifier.accepts, password, limiter=self._threads):
            return False
        self._accepted[name] = proof
        return True
