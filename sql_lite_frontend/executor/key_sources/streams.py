"""Ordered streams of row keys, with their unions and intersections. A stream holds about one page for each input.

The keys of a stream lack the prefix and the bucket, and always ascend. A reverse scan inverts their bits. That
reverses their order, because no row key is a prefix of another.

A stream leaves a key out only if an input has read the place of its entry. The transaction's read set therefore
covers every row that could appear in the result.
"""

from abc import ABC, abstractmethod
from bisect import bisect_right
from collections.abc import Sequence
from typing import NamedTuple, Protocol

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS, LOOKUP_SPANS
from argosy.sql.base.rows import Rows
from argosy.sql.base.types import Type
from argosy.sql.executor.index_pages import in_full_key_order
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.query.interleaving import interleave
from argosy.sql.executor.query.sort import RowOrder, SortOperator
from argosy.sql.expression.nodes import Field
from argosy.sql.planner.plan import SortKey
from argosy.sql.storage.key_encoding import MAX_BYTE, prefix_end
from argosy.sql.storage.long_keys import widen_to_groups
from argosy.sql.storage.row_decoder import KeyValues

START = b""
END = MAX_BYTE  # No encoded value starts with 0x00 or 0xFF, so this follows all keys in both directions.
UNION_PAGES = 8  # The inputs of a union share this many pages.
UNION_KEYS_MIN = 16  # for each input
FIRST_INTERSECTION_KEYS = 64
PREFIX_PAGES = 8  # A prefix is read page by page for so many calls, and then all at once.
KEY_ORDER = RowOrder([SortKey(Field("key", Type.BLOB, False), descending=False, nulls_first=True)], [0])
_INVERTED_BYTES = bytes(reversed(range(256)))


def oriented(keys: list[bytes], reverse: bool) -> list[bytes]:
    """Convert row keys to the keys of a stream, or back."""
    return [each.translate(_INVERTED_BYTES) for each in keys] if reverse else keys


class KeyPage(NamedTuple):
    """All further keys of a stream up to and including `last`, which is END at the end. It need not advance."""

    keys: list[bytes]
    last: bytes


class KeyStream(Protocol):
    """An ascending sequence of distinct keys."""

    def read(self, after: bytes, count: int) -> Coro[KeyPage]:
        """Return about `count` keys that follow `after`, which must not decrease from call to call."""
        ...


class _BufferedStream(ABC):
    """A stream that keeps the keys which it has fetched until its reader has passed them."""

    def __init__(self) -> None:
        self._keys: list[bytes] = []
        self._is_complete = False

    def read(self, after: bytes, count: int) -> Coro[KeyPage]:
        """Return the buffer. It is refilled when it is half empty, so that several inputs share a round trip."""
        keys = self._keys[bisect_right(self._keys, after) :]
        while 2 * len(keys) < count and not self._is_complete:
            position = keys[-1] if keys else after
            fetched = yield from self._fetch(position, count)
            keys += fetched[bisect_right(fetched, position) :]
        self._keys = keys
        return KeyPage(keys, END if self._is_complete else keys[-1])

    @abstractmethod
    def _fetch(self, after: bytes, count: int) -> Coro[list[bytes]]:
        """Return the next keys, and set `_is_complete` at the end. The keys up to `after` may be skipped."""


class OperatorStream(_BufferedStream):
    """The stream of an operator whose rows each consist of one key, in ascending order."""

    def __init__(self, source: Operator) -> None:
        super().__init__()
        self._source = source

    def _fetch(self, after: bytes, count: int) -> Coro[list[bytes]]:
        rows = yield from self._source.next()
        self._is_complete = rows is None or self._source.exhausted
        return list(dict.fromkeys(key for (key,) in rows or ()))


class TermStream(_BufferedStream):
    """The stream of the rows that have one term. `prefix` starts the keys of the term's entries."""

    def __init__(self, execution: ExecutionContext, prefix: bytes, reverse: bool) -> None:
        super().__init__()
        self._execution = execution
        self._prefix = prefix
        self._reverse = reverse
        self._span = (prefix, prefix_end(prefix))

    def _fetch(self, after: bytes, count: int) -> Coro[list[bytes]]:
        if after != START:
            (row_key,) = oriented([after], self._reverse)
            entry = self._prefix + row_key
            following, preceding = widen_to_groups(prefix_end(entry), entry)
            self._skip_to(preceding if self._reverse else following)
        buckets = None  # A GIN index is never hash-sharded.
        page = yield from self._execution.scan_page(self._span, buckets, count, self._reverse)
        page = yield from in_full_key_order(self._execution, buckets, page, self._span, self._reverse, _row_keys)
        if page.resume_key is None:
            self._is_complete = True
        else:
            self._skip_to(page.resume_key)
        return oriented(_row_keys(page.rows), self._reverse)

    def _skip_to(self, bound: bytes) -> None:
        start, end = self._span
        self._span = (start, min(end, bound)) if self._reverse else (max(start, bound), end)


class PrefixStream:
    """The stream of the rows that have any term with a prefix. `prefix` starts the keys of those terms' entries.

    The entries are ordered by term, so all must be read and sorted before the first key is known. The first calls each
    read one page, and report no progress unless it is the last. An intersection with a rare term ends in the meantime.
    """

    def __init__(self, execution: ExecutionContext, prefix: bytes, reverse: bool) -> None:
        self._execution = execution
        self._reverse = reverse
        self._span: tuple[bytes, bytes] | None = (prefix, prefix_end(prefix))
        self._pages: list[Rows] = []
        self._sorted: KeyStream | None = None
        self.exhausted = False

    def read(self, after: bytes, count: int) -> Coro[KeyPage]:
        """Return the next keys, or none while the entries are being read."""
        if self._sorted is None:
            self._pages.append((yield from self._read_page(max(count, FIRST_INTERSECTION_KEYS))))
            if self._span is not None and len(self._pages) < PREFIX_PAGES:
                return KeyPage([], after)
            self._sorted = OperatorStream(SortOperator(self._execution, self, KEY_ORDER, None))
        return (yield from self._sorted.read(after, count))

    def next(self) -> Coro[Rows | None]:
        """Return unsorted keys, as the operator that the sort reads."""
        if self.exhausted:
            return None
        rows = self._pages.pop() if self._pages else (yield from self._read_page(BATCH_ROWS))
        self.exhausted = self._span is None and not self._pages
        return rows

    def _read_page(self, count: int) -> Coro[Rows]:
        assert self._span is not None, "entries remain"
        page = yield from self._execution.scan_page(self._span, None, count, False)
        self._span = None if page.resume_key is None else (page.resume_key, self._span[1])
        return list(zip(oriented(_row_keys(page.rows), self._reverse)))


def _row_keys(entries: KeyValues) -> list[bytes]:
    return [value for _, value in entries]


def _read_all(reads: Sequence[Coro[KeyPage]]) -> Coro[list[KeyPage]]:
    pages: list[KeyPage] = []
    for start in range(0, len(reads), LOOKUP_SPANS):
        pages += yield from interleave(reads[start : start + LOOKUP_SPANS], is_shared=True)
    return pages


class UnionStream:
    """The stream of the keys that any of its inputs has.

    Many inputs share a budget of keys, by their parts of the previous page. With equal shares, one common term among
    many rare ones would advance by only a few keys in each round trip.
    """

    def __init__(self, inputs: Sequence[KeyStream]) -> None:
        self._weights = dict.fromkeys(inputs, 1)  # of the inputs that may have more keys

    def read(self, after: bytes, count: int) -> Coro[KeyPage]:
        """Merge the inputs as far as all of them have been read."""
        inputs = list(self._weights)
        if len(inputs) == 1:
            return (yield from inputs[0].read(after, count))
        count = max(count, len(inputs))
        total = max(1, sum(self._weights.values()))
        shares = {each: UNION_PAGES * count * weight // total for each, weight in self._weights.items()}
        pages = yield from _read_all([each.read(after, min(count, shares[each] + UNION_KEYS_MIN)) for each in inputs])
        last = min((each.last for each in pages), default=END)
        keys: list[bytes] = []
        self._weights = {}
        for stream, page in zip(inputs, pages, strict=True):
            taken = page.keys[: bisect_right(page.keys, last)]
            keys += taken
            if page.keys or page.last != END:
                self._weights[stream] = len(taken)
        return KeyPage(list(dict.fromkeys(sorted(keys))), last)


class IntersectionStream:
    """A stream of the keys that all of its inputs have, and of some more that its sparsest input has.

    Each round reads a page of every input, and advances as far as the page that reaches farthest. The other inputs skip
    ahead, so a common term costs about as many entries as the rarest one, and needs no round trip for each key.
    """

    def __init__(self, inputs: Sequence[KeyStream]) -> None:
        self._inputs = inputs
        self._count = FIRST_INTERSECTION_KEYS

    def read(self, after: bytes, count: int) -> Coro[KeyPage]:
        """Return the page that reaches farthest, without the keys that another page rules out."""
        count = min(count, self._count)
        self._count = 2 * count
        pages = yield from _read_all([each.read(after, count) for each in self._inputs])
        *others, farthest = sorted(pages, key=lambda page: page.last)
        keys = farthest.keys
        for page in others:
            present = set(page.keys)
            keys = [key for key in keys if key > page.last or key in present]
        return KeyPage(keys, farthest.last)
