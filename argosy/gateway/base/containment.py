"""The handling of unexpected errors, which must end only the request, connection or task in which they occur."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Final

import trio

from argosy.gateway.base.log import Log, first_error
from argosy.node.base.containment import count_error, origin_of

RETRY_SECONDS: Final = 1.0


def log_internal_error(log: Log, place: str, error: BaseException) -> None:
    """Count an error, and log where it was raised. Its message may quote a statement or a value, and is left out."""
    error = first_error(error)
    count_error(origin_of(error))
    log.error(f"internal error in {place}", why=type(error).__name__, where=origin_of(error))


@contextmanager
def contained(log: Log, place: str) -> Iterator[None]:
    """Log an error of the block instead of raising it."""
    try:
        yield
    except* Exception as errors:
        log_internal_error(log, place, errors)


async def restarting(log: Log, task: Callable[[], Awaitable[None]]) -> None:
    """Run a background task, and start it again after each error."""
    while True:
        with contained(log, "a background task"):
            await task()
            return
        await trio.sleep(RETRY_SECONDS)
