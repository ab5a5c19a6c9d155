"""Jobs, which alternate between the cluster and files, and their drivers for the sync and the async API.

A job is a generator. It yields a coroutine to have it run on the database, or a function to have it called where it may
block. Either way it is resumed with the result or the exception. File I/O thus never runs on an event loop.
"""

from collections.abc import Awaitable, Callable, Generator
from typing import Any

from argosy.node.base.coroutine import Coro

type Job[T] = Generator[Coro[Any] | Callable[[], Any], Any, T]
# Called with the name of the stage, the bytes that it has processed, and its total bytes or 0 if they are unknown.
Progress = Callable[[str, int, int], None]


def ignore_progress(stage: str, done: int, total: int) -> None:
    """Do nothing."""


def run_job[T](job: Job[T], run: Callable[[Coro[Any]], Any]) -> T:
    """Run a job in the calling thread, and return its result."""
    value: Any = None
    error: BaseException | None = None
    try:
        while True:
            try:
                step = job.send(value) if error is None else job.throw(error)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                value, error = step() if callable(step) else run(step), None
            except BaseException as raised:
                error = raised
    finally:
        error = None  # The error's traceback refers to this frame.


async def run_job_async[T](
    job: Job[T], run: Callable[[Coro[Any]], Awaitable[Any]], in_thread: Callable[[Callable[[], Any]], Awaitable[Any]]
) -> T:
    """Run a job in the calling task and in worker threads, and return its result."""
    value: Any = None
    error: BaseException | None = None
    try:
        while True:
            try:
                step = job.send(value) if error is None else job.throw(error)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                value, error = await (in_thread(step) if callable(step) else run(step)), None
            except BaseException as raised:
                error = raised
    finally:
        error = None  # The error's traceback refers to this frame.
