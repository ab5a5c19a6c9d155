"""The request by which a new node joins a cluster, repeated until the cluster answers.

The request carries a durable token, so the cluster assigns the same node id however often it arrives.
"""

import logging
from collections.abc import Callable, Sequence
from typing import Any

from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import AddressError
from argosy.node.base.terminal import escape_control_chars
from argosy.node.protocol.events import Connected, Disconnected, Hello, PeerRole
from argosy.node.transport.handshake import NOT_A_NODE_MESSAGE, STARTING_MESSAGE
from argosy.node.transport.resolver import DnsResolver
from argosy.node.transport.tls import ProbeTlsContexts
from argosy.node.transport.transport import Transport
from argosy.ranges.placement.protocol.messages import JoinCluster
from argosy.runtime import remote
from argosy.txn.protocol.errors import Unavailable

ATTEMPT_SECONDS = (1.0, 10.0)  # Bounds on the timeout of one attempt, which otherwise lasts until the deadline.
PAUSE_SECONDS = (0.1, 1.0)  # The pause between attempts doubles from the first value to the second.
REMINDER_SECONDS = 60.0  # A reason for waiting is logged again after this time.
POLL_SECONDS = 0.05
DIAGNOSIS_SECONDS = 1.0
# A connection that failed with one of these phrases will fail again until a person changes something. A connection
# that was merely closed is retried, because a proxy closes connections while its node is not running, unless a
# second connection shows that only one of the two sides uses TLS.
PERMANENT_FAILURES = ("TLS: ", "another version of Argosy", "are not a frame", NOT_A_NODE_MESSAGE)
INIT_ADVICE = ". If all nodes are new and have --join, run `argosy init` on one of them"

_log = logging.getLogger("argosy")


class JoinPending(AddressError):
    """The cluster has not answered, but may answer a later attempt."""


class JoinRetries:
    """The deadline and backoff of one node's attempts to join. It also logs why the node is waiting."""

    def __init__(self, seconds: float) -> None:
        self._clock = Clock()
        self._seconds = seconds
        self._deadline = self._clock.now() + seconds
        self._pause = PAUSE_SECONDS[0]
        self._logged_at: dict[str, float] = {}

    def attempt_seconds(self) -> float:
        """Return the timeout of the next attempt."""
        return min(max(self._deadline - self._clock.now(), ATTEMPT_SECONDS[0]), ATTEMPT_SECONDS[1])

    def pause_after(self, failure: JoinPending) -> float:
        """Return the seconds to wait before the next attempt. Raises `JoinPending` after the deadline."""
        now, reason = self._clock.now(), escape_control_chars(str(failure))
        if not self._seconds:
            raise failure
        if now >= self._deadline:
            raise JoinPending(f"could not join within {self._seconds:g} s (join_seconds): {reason}") from failure
        self._logged_at = {text: at for text, at in self._logged_at.items() if now < at + REMINDER_SECONDS}
        if reason not in self._logged_at:
            self._logged_at[reason] = now
            advice = INIT_ADVICE if STARTING_MESSAGE in reason else ""
            _log.warning("waiting to join the cluster: %s%s", reason, advice)
        pause, self._pause = self._pause, min(2 * self._pause, PAUSE_SECONDS[1])
        return min(pause, self._deadline - now)


def request_join(
    message: JoinCluster,
    seeds: Sequence[str],
    tls_dir: remote.StrPath | None,
    transport: Transport,
    timeout: float,
    should_stop: Callable[[], bool],
) -> Any:
    """Send the join request and return the cluster's reply. The joining node already listens on `transport`.

    Returns None if `should_stop` returns True after a failed attempt. Raises `JoinPending` if there is no reply within
    `timeout` seconds (0 for one attempt). Raises `AddressError` at once for a failure that waiting cannot fix.
    """
    retries, pause = JoinRetries(timeout), 0.0
    while True:
        with remote.open_connection(",".join(seeds), tls_dir, "node") as (connection, driver):
            connection.client.start_task(_reject_incoming(transport, connection.clock))
            try:
                driver.run(_sleep(pause))  # Within `argosy.open`, only a coroutine can be interrupted by a signal.
                return driver.run(connection.admin_request(message, retries.attempt_seconds()))
            except (AddressError, Unavailable) as error:
                if _is_permanent(connection, set(seeds)):
                    raise
                failure = JoinPending(_failure_reason(connection, error))
        if should_stop():
            return None
        pause = retries.pause_after(failure)


def _is_permanent(connection: remote.ClusterConnection, seeds: set[str]) -> bool:
    if connection.conflict is not None:
        return True
    reasons = list(connection.dial_failures.values())
    if not connection.connect_failed or len(reasons) < len(seeds):
        return False
    if set(reasons) == {remote.CLOSED_BY_PEER}:
        return all(_accepts_handshake(seed, with_tls=connection.transport.tls is None) for seed in seeds)
    return all(any(phrase in reason for phrase in PERMANENT_FAILURES) for reason in reasons)


def _accepts_handshake(address: str, with_tls: bool) -> bool:
    """Return whether the peer at `address` takes part in a handshake with TLS, or in one without it."""
    clock, resolver = Clock(), DnsResolver()
    transport = Transport(
        lambda: Hello(PeerRole.CLIENT, b"", 0, 0, "", ()), ProbeTlsContexts() if with_tls else None, resolver
    )
    deadline = clock.now() + DIAGNOSIS_SECONDS
    try:
        transport.dial(0, address, clock.now())
        while (remaining := deadline - clock.now()) > 0:
            for event in transport.poll(clock.now(), remaining):
                if type(event) in (Connected, Disconnected):
                    prefix = "TLS: " if with_tls else "refused"
                    return type(event) is Connected or transport.last_error.startswith(prefix)
            transport.flush(clock.now())
        return False
    finally:
        transport.close()
        resolver.close()


def _failure_reason(connection: remote.ClusterConnection, error: Exception) -> str:
    reasons = sorted(set(connection.dial_failures.values()))
    if isinstance(error, Unavailable) or len(reasons) < 2:
        return str(error)
    return f"no node answers at {connection.addresses}: {'; '.join(reasons)}"


def _sleep(seconds: float) -> Coro[None]:
    yield Sleep(seconds)


def _reject_incoming(transport: Transport, clock: Clock) -> Coro[None]:
    """Answer handshakes, so that a node that joins through this one learns at once why it has to wait."""
    while True:
        transport.poll(clock.now())
        transport.foreign_hello = None  # The caller may be a member of the cluster that this node is about to join.
        yield Sleep(POLL_SECONDS)
