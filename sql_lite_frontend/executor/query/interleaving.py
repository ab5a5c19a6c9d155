"""Runs that share their requests: those of a correlated subquery, and the inputs of a union or intersection of keys.

Each run proceeds until it has to read. Then the reads of all runs are sent together, and those of the same kind are
merged into one. The runs stay inside the coroutine of their statement, which can thus be paused or cancelled at any
time, and they alternate only at reads.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from itertools import islice
from typing import NamedTuple, cast

from argosy.node.base.coroutine import Coro, Gather
lazy from argosy.txn.client.reads.metering import ReadMeter


class ReadKind(NamedTuple):
    """A way to read. `function` takes a list of items and then `options`, and returns a result for each item."""

    function: Callable[..., Coro[Sequence[object]]]
    options: tuple[Hashable, ...]
    meter: "ReadMeter | None"

    def read(self, items: Sequence[object]) -> Coro[Sequence[object]]:
        """Return the results for some items."""
        call = self.function(items, *self.options)
        return call if self.meter is None else self.meter.measure(call)


class Read(NamedTuple):
    """Some items to read, such as keys or spans."""

    kind: ReadKind
    items: Sequence[object]


Results = list[list[object]]  # for each read, and each of its items


class _SharedReads(tuple[Coro[Results]]):
    """The parts of a Gather that may wait for the reads of other runs. Outside `interleave`, it is a plain Gather."""

    reads: list[Read]


def all_of[T](reads: Iterable[Coro[T]]) -> Coro[tuple[T, ...]]:
    """Return the results of concurrent reads."""
    return (yield from Gather(tuple(reads)))


def perform(reads: list[Read], is_shared: bool) -> Coro[Results]:
    """Return the results of reads. With `is_shared`, the caller is a run, and waits for the reads of the others."""
    if is_shared:
        parts = _SharedReads((perform(reads, is_shared=False),))
        parts.reads = reads
        return cast(Results, (yield from Gather(parts))[0])
    merged: dict[ReadKind, list[object]] = {}
    for kind, items in reads:
        merged.setdefault(kind, []).extend(items)
    replies = yield from all_of(kind.read(items) for kind, items in merged.items())
    results = {kind: iter(reply) for kind, reply in zip(merged, replies, strict=True)}
    return [list(islice(results[kind], len(items))) for kind, items in reads]


def interleave[T](runs: Sequence[Coro[T]], is_shared: bool) -> Coro[list[T]]:
    """Return the results of all runs, or close them when one fails. `is_shared` is as in `perform`."""
    replies: dict[Coro[T], object] = dict.fromkeys(runs)
    finished: dict[Coro[T], T] = {}
    try:
        while True:
            waiting = {}
            for run, reply in replies.items():
                if (wanted := (yield from _until_read(run, reply, finished))) is not None:
                    waiting[run] = wanted
            if not waiting:
                return [finished[each] for each in runs]
            results = iter((yield from perform([read for each in waiting.values() for read in each], is_shared)))
            replies = {run: (list(islice(results, len(reads))),) for run, reads in waiting.items()}
    finally:
        for run in runs:
            run.close()


def _until_read[T](run: Coro[T], reply: object, finished: dict[Coro[T], T]) -> Coro[list[Read] | None]:
    """Resume a run, and return its next shared reads, or None at its end. Other instructions are passed on."""
    error: Exception | None = None
    while True:
        try:
            instruction = run.send(reply) if error is None else run.throw(error)
        except StopIteration as end:
            finished[run] = end.value
            return None
        finally:
            error = None  # The error's traceback refers to this frame.
        if isinstance(instruction, Gather) and isinstance(instruction.parts, _SharedReads):
            return instruction.parts.reads
        try:
            reply = yield instruction
        except Exception as raised:  # A part of a Gather has failed.
            error = raised
