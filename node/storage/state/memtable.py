"""Applied rows in memory, above what the disk holds: `Overlay`, made of generations.

Owns rows that are applied and not yet durable, their order, and the rules by which upper rows shadow lower ones.
Does not own the disk, the writer, or when a generation becomes durable (node/storage/state/store.py).
A generation is what one commit of the writer makes durable; then it leaves the reading path as a whole, and its
memory is given back in slices. Read next: node/storage/state/store.py.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, Final

from mypy_extensions import mypyc_attr

UNSORTED_PREFIXES_MAX: Final = 1024  # heads not yet in order; sorting this many takes 0.3 ms
SCAN_WINDOW_INITIAL: Final = 32  # the first window of an ordered walk; it grows
SCAN_WINDOW_MAX: Final = 1024
ROW_MEMORY_BYTES: Final = 250  # what Python needs for a row besides its bytes, measured
SUFFIX_END: Final = b"\xff" * 256  # above every tail

NO_LOOKUP: Final = (b"", b"")
MemtableRow = tuple[bytes, bytes | None]  # tail, value; None: deleted


class Memtable:
    """The rows of one future commit.

    1. `rows` maps head + tail to the value, None for a deletion: it says what is so, whatever lies below.
    2. `tails` maps each head to its only tail, or to a list of its tails, descending: a newer version has a smaller
       tail, so that it is appended.
    3. Each head stands once in `fresh` (in order of arrival) or in one of `runs` (each sorted; their lengths at
       least halve from one to the next, so that there are few).
    4. `below` maps some heads to the first tail that lies under this generation (`TAIL_END`: none does). What lies
       there never changes while the generation is written to, so rows before that tail need no other look.
    """

    __slots__ = ("applied_indexes", "first_suffix_below", "rows", "runs", "suffixes", "unsorted")

    def __init__(self) -> None:
        self.rows: dict[bytes, bytes | None] = {}
        self.suffixes: dict[bytes, bytes | list[bytes]] = {}
        self.first_suffix_below: dict[bytes, bytes] = {}
        self.unsorted: list[bytes] = []
        self.runs: list[list[bytes]] = []
        self.applied_indexes: dict[int, int] = {}  # group -> applied index that this generation makes durable

    def sort_prefixes(self) -> None:
        """Bring fresh heads into order: sort them, then join runs of similar length."""
        run, self.unsorted = self.unsorted, []
        run.sort()
        runs = self.runs
        while runs and len(runs[-1]) < 2 * len(run):
            # Two sorted lists one after the other: the sort only joins them, 0.02 µs a head.
            run = runs.pop() + run
            run.sort()
        if run:
            runs.append(run)

    def prefix_rows(self, prefix: bytes, start: bytes) -> Iterator[MemtableRow]:
        """The rows of a head from tail `start` on, tails ascending, deletions included."""
        suffixes = self.suffixes.get(prefix)
        if suffixes is None:
            return
        if isinstance(suffixes, bytes):
            if suffixes >= start:
                yield suffixes, self.rows[prefix + suffixes]
            return
        selected: Iterator[bytes] = reversed(suffixes)
        if start:
            selected = map(suffixes.__getitem__, range(_bisect_descending(suffixes, start) - 1, -1, -1))
        for suffix in selected:
            yield suffix, self.rows[prefix + suffix]


def _bisect_descending(suffixes: Any, suffix: bytes) -> int:
    """Where the tails below `tail` begin in a descending list: near the end as a rule, so look there first."""
    high = len(suffixes)
    step = 4
    while high and suffixes[max(high - step, 0)] < suffix:
        high = max(high - step, 0)
        step *= 4
    low = max(high - step, 0)
    while low < high:
        middle = (low + high) // 2
        if suffixes[middle] < suffix:
            high = middle
        else:
            low = middle + 1
    return low


@mypyc_attr(allow_interpreted_subclasses=True, weakrefs=True)
class MemtableStack:
    """Rows above a disk, in generations, the newest last; only the newest is written to.

    `check` asserts the invariants of each generation under test.
    """

    def __init__(self) -> None:
        self._active = Memtable()
        self._memtables: tuple[Memtable, ...] = (self._active,)  # newest first
        # the last head that a walk found in no generation being written to, and its first tail
        self._last_lookup = NO_LOOKUP
        self._retired: deque[Any] = deque()  # containers of generations that are durable

    # -- writing ------------------------------------------------------------------------------------------------

    def write(self, prefix: bytes, suffix: bytes, value: bytes | None) -> bytes:
        """Set a row, or delete it with None. Returns head + tail, which the writer wants too."""
        active = self._active
        key = prefix + suffix
        if key in active.rows:
            active.rows[key] = value
            return key
        active.rows[key] = value
        suffixes = active.suffixes
        known = suffixes.get(prefix)
        if known is None:
            suffixes[prefix] = suffix
            if self._last_lookup[0] == prefix:
                active.first_suffix_below[prefix] = self._last_lookup[1]
            unsorted = active.unsorted
            unsorted.append(prefix)
            if len(unsorted) >= UNSORTED_PREFIXES_MAX:
                active.sort_prefixes()
        elif isinstance(known, bytes):
            suffixes[prefix] = [known, suffix] if suffix < known else [suffix, known]
        elif suffix < known[-1]:
            known.append(suffix)
        else:
            known.insert(_bisect_descending(known, suffix), suffix)
        return key

    def rotate(self) -> None:
        """Begin a new generation; nothing more is written to the old one."""
        self._active = Memtable()
        self._memtables = (self._active, *self._memtables)

    def retire_oldest(self) -> Memtable:
        """The oldest closed generation is durable: the disk answers in its place."""
        oldest = self._memtables[-1]
        assert oldest is not self._active, "only a closed generation can be durable"
        self._memtables = self._memtables[:-1]
        self._retired += (oldest.rows, oldest.suffixes, oldest.first_suffix_below, oldest.unsorted, *oldest.runs)
        return oldest

    def free_retired(self, rows_max: int) -> None:
        """Give back the memory of up to so many rows of retired generations: all at once would stop the loop."""
        retired = self._retired
        while retired and rows_max > 0:
            container = retired[0]
            count = min(len(container), rows_max)
            rows_max -= count + 1
            if type(container) is list:
                del container[len(container) - count :]
            else:
                for _ in range(count):
                    container.popitem()
            if not container:
                retired.popleft()

    # -- reading ------------------------------------------------------------------------------------------------

    def memtable_count(self) -> int:
        """How many generations a read looks at; one of them is still written to."""
        return len(self._memtables)

    def row_count(self) -> int:
        """Rows not yet durable."""
        return sum(len(memtable.rows) for memtable in self._memtables)

    def active_row_count(self) -> int:
        """Rows of the generation that is still written to."""
        return len(self._active.rows)

    def merge_rows(
        self, prefix: bytes, start: bytes, below: Iterator[tuple[bytes, bytes]]
    ) -> Iterator[tuple[bytes, bytes]]:
        """The rows of a head from `start` on: what the generations say, and else what `below` (tails ascending) has."""
        merged: Iterator[MemtableRow] = below
        for memtable in reversed(self._memtables):
            if prefix in memtable.suffixes:
                merged = _merge(memtable.prefix_rows(prefix, start), merged)
        for suffix, value in merged:
            if value is not None:
                yield suffix, value

    def prefixes(self, first: bytes, last: bytes) -> Iterator[bytes]:
        """Heads known to any generation in [first, last), ascending, each once."""
        size = SCAN_WINDOW_INITIAL
        while first < last:
            runs = self._sorted_runs()
            bound = last
            for run in runs:
                position = bisect_left(run, first) + size
                if position < len(run) and run[position] < bound:
                    bound = run[position]
            yield from _prefixes_between(runs, first, bound)
            first = bound
            size = min(size * 4, SCAN_WINDOW_MAX)

    def prefixes_descending(self, first: bytes, last: bytes) -> Iterator[bytes]:
        """The same, descending."""
        size = SCAN_WINDOW_INITIAL
        while first < last:
            runs = self._sorted_runs()
            bound = first
            for run in runs:
                position = bisect_left(run, last) - size
                if position > 0 and run[position] > bound:
                    bound = run[position]
            yield from reversed(_prefixes_between(runs, bound, last))
            last = bound
            size = min(size * 4, SCAN_WINDOW_MAX)

    def _sorted_runs(self) -> list[list[bytes]]:
        runs: list[list[bytes]] = []
        for memtable in self._memtables:
            if memtable.unsorted:
                memtable.sort_prefixes()
            runs += memtable.runs
        return runs

    def check_invariants(self) -> None:
        """Assert the invariants of `Generation`."""
        for memtable in self._memtables:
            prefixes = sorted([*memtable.unsorted, *(prefix for run in memtable.runs for prefix in run)])
            assert prefixes == sorted(memtable.suffixes), "each head stands once in fresh or in a run"
            known = []
            for prefix, suffixes in memtable.suffixes.items():
                suffix_list = [suffixes] if isinstance(suffixes, bytes) else suffixes
                assert suffix_list == sorted(suffix_list, reverse=True), "tails descend"
                known += [prefix + suffix for suffix in suffix_list]
            assert sorted(known) == sorted(memtable.rows), "each row has its tail in its head's chain"
            assert all(run == sorted(run) for run in memtable.runs), "runs are sorted"
            sizes = [len(run) for run in memtable.runs]
            assert all(large >= 2 * small for large, small in pairwise(sizes)), "there are few runs"


def _prefixes_between(runs: list[list[bytes]], first: bytes, bound: bytes) -> list[bytes]:
    """The heads in [first, bound) of all runs, ascending, each once."""
    picked: list[bytes] = []
    for run in runs:
        picked += run[bisect_left(run, first) : bisect_left(run, bound)]
    picked.sort()
    return list(dict.fromkeys(picked))


def _merge(upper: Iterator[MemtableRow], lower: Iterator[MemtableRow]) -> Iterator[MemtableRow]:
    """Both ascending by tail; where both have a tail, the upper row counts."""
    below = next(lower, None)
    for row in upper:
        while below is not None and below[0] < row[0]:
            yield below
            below = next(lower, None)
        if below is not None and below[0] == row[0]:
            below = next(lower, None)
        yield row
    while below is not None:
        yield below
        below = next(lower, None)
