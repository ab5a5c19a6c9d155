"""The client through which commands send admin requests to the placement driver."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any

import click

from argosy.cli.support import output
from argosy.cli.support.target import Target
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.drivers.blocking import BlockingDriver
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.ranges.placement.protocol.admin import ListNodes, ListRanges, RangeStatus
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation
from argosy.ranges.placement.protocol.messages import SetLeaderPreferences, SetPdVoters, SetSettings
from argosy.ranges.placement.protocol.upgrade import FinalizeUpgrade, HoldUpgrade
from argosy.runtime import remote
from argosy.txn.protocol.errors import OutcomeUnknown

RANGES_PER_PAGE = 256
RETRY_TIMEOUT_SECONDS = 60.0  # The longest wait for another change to the same range to finish.
RETRY_INTERVAL_SECONDS = 0.5
UNCONFIRMED_MESSAGE = "the cluster did not reply, but may have made the change; check that before you repeat it"

# These overwrite a stored choice. Repeating one after a lost reply could undo the change that has followed it.
_Overwrite = SetSettings | SetLeaderPreferences | SetPdVoters | AdminNodeOperation | HoldUpgrade | FinalizeUpgrade
RequestFn = Callable[[Any], Any]  # Sends a request to the placement driver and returns the response.


@dataclass(frozen=True, slots=True)
class AdminSession:
    """The cluster and the output format of one command. `data` replaces `address`, as in `Target`."""

    address: str
    tls_dir: str | None
    as_json: bool
    data: str | None = None
    timeout: float | None = None  # replaces the default limit of each request

    def connect(self) -> AbstractContextManager[tuple[remote.ClusterConnection, BlockingDriver]]:
        """Return a context manager that yields a connection to the cluster and its driver."""
        return Target(self.address, self.tls_dir, self.data).open_connection()

    def request(self, message: Any) -> Any:
        """Send a request to the placement driver and return its response.

        A temporary refusal is retried for up to `RETRY_TIMEOUT_SECONDS`. Raises `Unavailable` if there is no response,
        `OutcomeUnknown` if a change may have been made, and `ClickException` if the request is refused.
        """
        return self.request_all([message])

    def request_all(self, messages: Iterable[object]) -> object:
        """Send each request like `request`, all on one connection, and return the last response."""
        reply = None
        with self.connect() as (connection, driver):
            for message in messages:
                reply = driver.run(self._request_with_retries(connection, message))
                if isinstance(reply, Refused):
                    raise click.ClickException(reply.reason)
        return reply

    def _request_with_retries(self, connection: remote.ClusterConnection, message: Any) -> Coro[Any]:
        timeout = self.timeout or remote.ADMIN_TIMEOUT_SECONDS
        reply = yield from _send(connection, message, timeout)
        if _is_retryable(reply):
            deadline = connection.clock.now() + RETRY_TIMEOUT_SECONDS
            with self._spinner():
                while _is_retryable(reply) and connection.clock.now() < deadline:
                    yield Sleep(RETRY_INTERVAL_SECONDS)
                    reply = yield from _send(connection, message, timeout)
        return reply

    def _spinner(self) -> AbstractContextManager[object]:
        """Return a context manager that shows a spinner, unless the output is JSON or not a terminal."""
        console = output.console()
        quiet = self.as_json or not console.is_terminal
        return nullcontext() if quiet else console.status("waiting for another change to finish")

    def print_done(self, text: str) -> None:
        """Print a success message, as text or JSON."""
        if self.as_json:
            output.print_json({"done": text})
        else:
            click.echo(text)


def _send(connection: remote.ClusterConnection, message: object, timeout: float) -> Coro[object]:
    if not isinstance(message, _Overwrite):
        return (yield from connection.admin_request(message, timeout))
    yield from connection.admin_request(ListNodes(), timeout)  # This finds a leader that answers.
    reply = yield from connection.core.router.call_pd_once(message, timeout)
    if reply is None:
        raise OutcomeUnknown(UNCONFIRMED_MESSAGE)
    return reply


def _is_retryable(reply: Any) -> bool:
    return isinstance(reply, Refused) and reply.retryable


def list_ranges(request: RequestFn, start: bytes = MIN_KEY, end: bytes = MAX_KEY) -> list[RangeStatus]:
    """Fetch the ranges of a span in key order, page by page."""
    statuses: list[RangeStatus] = []
    key: bytes | None = start
    while key is not None and key < end:
        page = request(ListRanges(key, RANGES_PER_PAGE))
        statuses += [each for each in page.ranges if each.descriptor.start < end]
        key = page.resume_key
    return statuses
