"""The point reads that outgrow a transaction's memory (rule B8).

Spans in their place would also cover the keys between them. Two loaders with interleaved keys would then conflict.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import IO, NamedTuple

from argosy.node.base.coroutine import Coro, Sleep
from argosy.txn.client.spill.runs import END, Changes, Run, RunFile, read_page
from argosy.txn.client.spill.spans import Span, coalesce_spans, condense_keys
from argosy.txn.protocol.config import LARGE_TRANSACTION_KEYS_MAX
from argosy.txn.protocol.errors import Unavailable


class KeySpans(NamedTuple):
    """Spans that cover some keys. `run` lists those keys, unless the temporary file could not take them."""

    spans: Sequence[Span]
    run: Run | None


def spill_reads(
    reads: dict[bytes, None], kept_max: int, earlier: tuple[KeySpans, ...], open_file: Callable[[], IO[bytes]]
) -> tuple[KeySpans, ...]:
    """Move all but at most `kept_max` keys out of `reads`, and return them together with the `earlier` ones."""
    keys = list(reads)
    spans = condense_keys(reads, kept_max)
    runs = runs_of(earlier)
    if earlier and earlier[-1].run is None:  # The file has refused keys before.
        return (*earlier[:-1], KeySpans(coalesce_spans([*earlier[-1].spans, *spans]), None))
    run = None
    if sum([each.count for each in runs]) < LARGE_TRANSACTION_KEYS_MAX:
        with suppress(Unavailable):
            run = Run(runs[0].file if runs else RunFile(open_file), {key: None for key in keys if key not in reads})
    return (*earlier, KeySpans(spans, run))


def runs_of(parts: Sequence[KeySpans]) -> list[Run]:
    """Return the runs of those parts that have one."""
    return [each.run for each in parts if each.run is not None]


def unlisted_spans(parts: Sequence[KeySpans]) -> list[Span]:
    """Return the spans of the parts without a run."""
    return [span for each in parts if each.run is None for span in each.spans]


def listed_keys(parts: Sequence[KeySpans]) -> Iterator[list[bytes]]:
    """Yield the keys of all runs once, in ascending pages. Raises Unavailable."""
    runs = runs_of(parts)
    position = b""
    while runs and position < END:
        page = read_page(runs, position, END)
        position = page.last
        yield sorted(page.changes)


def find_listed(parts: Sequence[KeySpans], keys: Sequence[bytes]) -> Changes:
    """Return those of the sorted `keys` that a run lists. Raises Unavailable."""
    found: Changes = {}
    for run in runs_of(parts):
        run.find(keys, found)
    return found


def cover_unwritten(
    parts: Sequence[KeySpans], find_writes: Callable[[list[bytes]], Mapping[bytes, object]], keys_max: int
) -> Coro[tuple[dict[bytes, None], list[Span]]]:
    """Return at most `keys_max` keys, and spans, that cover those listed keys that the transaction does not write."""
    keys: dict[bytes, None] = {}
    spans: list[Span] = []
    for page in listed_keys(parts):
        written = find_writes(page)
        keys.update({key: None for key in page if key not in written})
        if len(keys) > keys_max:
            spans = list(coalesce_spans(spans + condense_keys(keys, keys_max // 2)))
        yield Sleep(0.0)
    return keys, spans
