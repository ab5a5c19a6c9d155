"""The client through which commands send admin requests to the placement driver."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any

import click

from argosy.cli.support import output
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import MIN_KEY
from argosy.ranges.placement.protocol.admin import (
    ListRanges,
    RangeStatus,
)
from argosy.runtime import remote

RANGES_PER_PAGE = 256
RETRY_TIMEOUT_SECONDS = 60.0  # for an order to come after another change of the same range
RETRY_INTERVAL_SECONDS = 0.5

RequestFn = Callable[[Any], Any]  # a message -> group 0's answer


@dataclass(frozen=True, slots=True)
class AdminSession:
    """Where to ask, and how to answer."""

    address: str
    tls_dir: str | None
    as_json: bool

    def request(self, message: Any) -> Any:
        """Group 0's answer; what is refused only for the moment is asked for again, for up to PATIENCE_SECONDS.

        Raises `Unavailable` if there is none, ClickException if it refuses.
        """
        with remote.open_connection(self.address, self.tls_dir) as (connection, driver):
            reply = driver.run(self._request_with_retries(connection, message))
        if isinstance(reply, Refused):
            raise click.ClickException(reply.reason)
        return reply

    def _request_with_retries(self, connection: remote.ClusterConnection, message: Any) -> Coro[Any]:
        reply = yield from connection.admin_request(message, remote.ADMIN_TIMEOUT_SECONDS)
        if _is_retryable(reply):
            deadline = connection.clock.now() + RETRY_TIMEOUT_SECONDS
            with self._spinner():
                while _is_retryable(reply) and connection.clock.now() < deadline:
                    yield Sleep(RETRY_INTERVAL_SECONDS)
                    reply = yield from connection.admin_request(message, remote.ADMIN_TIMEOUT_SECONDS)
        return reply

    def _spinner(self) -> AbstractContextManager[object]:
        """What moves on a terminal meanwhile."""
        console = output.console()
        quiet = self.as_json or not console.is_terminal
        return nullcontext() if quiet else console.status("waiting until another change is over")

    def print_done(self, text: str) -> None:
        """Say what has been done."""
        if self.as_json:
            output.print_json({"done": text})
        else:
            click.echo(text)


def _is_retryable(reply: Any) -> bool:
    return isinstance(reply, Refused) and reply.retryable


def list_ranges(request: RequestFn) -> list[RangeStatus]:
    """Every range in key order."""
    statuses: list[RangeStatus] = []
    key: bytes | None = MIN_KEY
    while key is not None:
        page = request(ListRanges(key, RANGES_PER_PAGE))
        statuses += page.ranges
        key = page.resume_key
    return statuses
