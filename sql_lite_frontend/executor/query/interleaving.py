"""Runs of a correlated subquery that share their round trips.

Each run proceeds until it has to read, and then the reads of all runs are sent together. The runs stay inside the
coroutine of their statement, which can thus be paused or cancelled at any time, and they alternate only at reads.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from argosy.node.base.coroutine import Coro, Gather

T = TypeVar("T")
Reader = Callable[[Coro[tuple[object, ...]]], Coro[tuple[object, ...]]]


class _SharedRead(tuple[Coro[object]]):
    """The parts of a Gather that may wait for the reads of other runs. Outside `interleave`, it is a plain Gather."""

    __slots__ = ()


def shared(read: Coro[T]) -> Coro[T]:
    """Return the result of a read, which is sent along with those of the other runs."""
    result: T = (yield from Gather(_SharedRead((read,))))[0]
    return result


def all_of(reads: Iterable[Coro[T]]) -> Coro[tuple[T, ...]]:
    """Return the results of concurrent reads."""
    return (yield from Gather(tuple(reads)))


def interleave(runs: Sequence[Coro[None]], read: Reader) -> Coro[None]:
    """Finish all runs, or close them when one fails. Each batch of their reads passes through `read`."""
    replies: dict[Coro[None], object] = dict.fromkeys(runs)
    try:
        while True:
            waiting = {}
            for run, reply in replies.items():
                if (wanted := (yield from _until_read(run, reply))) is not None:
                    waiting[run] = wanted
            if not waiting:
                return
            results = yield from read(all_of(waiting.values()))
            replies = {run: (result,) for run, result in zip(waiting, results, strict=True)}
    finally:
        for run in runs:
            run.close()


def _until_read(run: Coro[None], reply: object) -> Coro[Coro[object] | None]:
    """Resume a run, and return its next shared read, or None at its end. Other instructions are passed on."""
    error: Exception | None = None
    while True:
        try:
            instruction = run.send(reply) if error is None else run.throw(error)
        except StopIteration:
            return None
        if isinstance(instruction, Gather) and isinstance(instruction.parts, _SharedRead):
            return instruction.parts[0]
        error = None
        try:
            reply = yield instruction
        except Exception as raised:  # A part of a Gather has failed.
            error = raised
