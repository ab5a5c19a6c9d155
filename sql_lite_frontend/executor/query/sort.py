"""The sort operator: a stable merge sort whose runs move to a temporary file when they outgrow the memory limit.

Runs are short even in memory, because the event loop is blocked while one is sorted.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from functools import cmp_to_key
from operator import itemgetter

from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS, MERGED_RUNS, SORT_RUN_ROWS
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.executor.operators import ExecutionContext, Operator
from argosy.sql.executor.spill.spool import SpillFile, Spool, in_batches
from argosy.sql.planner import plan


class RowOrder:
    """The order that some sort keys define. `key` is slow, and is meant for comparing a few rows."""

    def __init__(self, keys: Sequence[plan.SortKey], positions: Sequence[int]) -> None:
        self._steps: list[tuple[Callable[[Row], Value], bool]] = []
        for key, position in zip(keys, positions, strict=True):
            sort_key: Callable[[Row], Value] = itemgetter(position)
            if key.field.nullable:
                sort_key = _nullable_sort_key(position, key.nulls_first is not key.descending)
            self._steps.append((sort_key, key.descending))
        self.key: Callable[[Row], Value] = cmp_to_key(_comparator(self._steps))

    def sort(self, rows: Rows) -> None:
        """Sort rows in place, with one stable sort per key, last key first."""
        for sort_key, reverse in reversed(self._steps):
            rows.sort(key=sort_key, reverse=reverse)


def _nullable_sort_key(position: int, nulls_smallest: bool) -> Callable[[Row], Value]:
    null, other = ((0,), 1) if nulls_smallest else ((1,), 0)
    return lambda row: null if row[position] is None else (other, row[position])


def _comparator(steps: Sequence[tuple[Callable[[Row], Value], bool]]) -> Callable[[Row, Row], int]:
    def compare(first: Row, second: Row) -> int:
        for sort_key, descending in steps:
            left, right = sort_key(first), sort_key(second)
            if left != right:
                return 1 if (left < right) is descending else -1
        return 0

    return compare


def merge_runs(runs: Sequence[Iterator[Rows]], order: RowOrder) -> Iterator[Rows]:
    """Merge sorted runs, whose batches are not empty. Equal rows keep the order of their runs.

    Each round takes the loaded rows up to the smallest of the last ones, since no row that is still unread can precede
    those. Sorting them together is faster in Python than a heap.
    """
    loaded = [(rows, run) for run in runs if (rows := next(run, None))]
    while loaded:
        first = min(range(len(loaded)), key=lambda number: order.key(loaded[number][0][-1]))
        bound, output, remaining = order.key(loaded[first][0][-1]), Rows(), []
        for number, (rows, run) in enumerate(loaded):
            count = (bisect_right if number <= first else bisect_left)(rows, bound, key=order.key)
            output += rows[:count]
            if rest := rows[count:] or next(run, Rows()):
                remaining.append((rest, run))
        loaded = remaining
        order.sort(output)
        yield from in_batches(output)


class _SpilledRuns:
    """Sorted runs in temporary files. Each level has its own file, and each of its runs merges a full level below."""

    def __init__(self, execution: ExecutionContext, order: RowOrder) -> None:
        self._execution = execution
        self._order = order
        self._levels: dict[int, tuple[SpillFile, list[Spool]]] = {}

    def add(self, runs: Sequence[Iterator[Rows]], level: int = 0) -> Coro[None]:
        """Merge runs into one, which follows the earlier ones."""
        workspace = self._execution.workspace
        file, spools = self._levels.setdefault(level, (SpillFile(workspace), []))
        spools.append(Spool(file, None, workspace.allowance // MERGED_RUNS))
        for batch in merge_runs(runs, self._order):
            spools[-1].append(batch)
            yield from workspace.pace(len(batch), self._execution.transaction)
        if len(spools) == MERGED_RUNS:
            del self._levels[level]
            yield from self.add([each.batches() for each in spools], level + 1)

    def runs(self) -> list[Iterator[Rows]]:
        """Return the runs in the order of their input."""
        return [each.batches() for level in sorted(self._levels, reverse=True) for each in self._levels[level][1]]


class SortOperator:
    """An operator that sorts its input. With a small `limit_hint`, it keeps only the top rows."""

    def __init__(self, execution: ExecutionContext, source: Operator, order: RowOrder, limit_hint: int | None) -> None:
        self._execution = execution
        self._source = source
        self._order = order
        self._limit_hint = limit_hint
        self._output: Iterator[Rows] | None = None
        self._memory = execution.workspace.reserve()
        self._remaining = 0
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of sorted rows."""
        if self._output is None:
            keeps_top = self._limit_hint is not None and self._limit_hint <= BATCH_ROWS
            self._output = yield from (self._sort_top() if keeps_top else self._sort_all())
        batch = next(self._output, None)
        self._remaining -= len(batch or ())
        self.exhausted = not self._remaining
        if self.exhausted:
            self._output = iter(())
            self._memory.release()
        else:
            yield from self._execution.workspace.pace(BATCH_ROWS, self._execution.transaction)
        return batch

    def _sort_top(self) -> Coro[Iterator[Rows]]:
        top, count = Rows(), self._limit_hint or 0
        while (rows := (yield from self._source.next())) is not None:
            top += rows
            if len(top) > count + BATCH_ROWS:
                self._order.sort(top)
                del top[count:]
                yield from self._execution.workspace.pace(0, self._execution.transaction)
        return in_batches(self._finish_run(top))

    def _finish_run(self, rows: Rows) -> Rows:
        self._order.sort(rows)
        if self._limit_hint is not None:
            del rows[self._limit_hint :]
        self._remaining += len(rows)
        return rows

    def _sort_all(self) -> Coro[Iterator[Rows]]:
        memory, in_memory, pending = self._memory, list[Rows](), Rows()
        spilled = _SpilledRuns(self._execution, self._order)
        while (rows := (yield from self._source.next())) is not None:
            pending += rows
            memory.add(rows)
            if memory.is_full or len(pending) >= SORT_RUN_ROWS:
                in_memory.append(self._finish_run(pending))
                pending = []
                yield from self._execution.workspace.pace(len(in_memory[-1]), self._execution.transaction)
            if memory.is_full:
                runs, in_memory = list(map(in_batches, in_memory)), []
                yield from spilled.add(runs)
                memory.release()
        in_memory.append(self._finish_run(pending))
        runs = [*spilled.runs(), *map(in_batches, in_memory)]
        return runs[0] if len(runs) == 1 else merge_runs(runs, self._order)
