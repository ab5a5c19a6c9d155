"""EXPLAIN ANALYZE: a statement is carried out with every operator watched: its rows, its batches, its own time.

Owns what is counted. An operator's own time is that from a question for rows to its answer, without what its sources
took of it; what it waits for counts. A statement that is not analysed knows nothing of this. Does not own the lines
(sql_lite_frontend/statements/explain.py). Read next: sql_lite_frontend/statements/explain.py.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.expression.compiler import Rows
from argosy.sql.planner import plan


@dataclass(slots=True)
class OperatorStats:
    """What one node of a plan did. `times`: how often it was begun; `seconds`: with its sources'."""

    loops: int = 0
    rows: int = 0
    batches: int = 0
    seconds: float = 0.0


class Profiler:
    """The figures of a plan's nodes, by the identity of the node; `now` in seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.now = now
        self.node_stats: dict[int, OperatorStats] = {}

    def instrument(self, node: Any, factory: OperatorFactory) -> OperatorFactory:
        """The node's maker, watched."""
        stats = self.node_stats[id(node)] = OperatorStats()

        def watched(execution: ExecutionContext) -> Operator:
            stats.loops += 1
            return ProfiledOperator(factory(execution), stats, self.now)

        return watched

    def annotation(self, node: Any) -> str:
        """What is told of a node; nothing of one whose rows another fetches."""
        stats = self.node_stats.get(id(node))
        if stats is None or not stats.loops:
            return ""
        own = stats.seconds - sum(
            [self.node_stats[id(each)].seconds for each in plan.children(node) if id(each) in self.node_stats]
        )
        often = "" if stats.loops == 1 else f", {stats.loops:,} times"
        plural = "" if stats.batches == 1 else "es"
        return f"rows {stats.rows:,} in {stats.batches:,} batch{plural}{often}, {max(0.0, own) * 1000:.1f} ms"


class ProfiledOperator:
    """An operator, and a figure that counts what it does."""

    def __init__(self, operator: Operator, stats: OperatorStats, now: Callable[[], float]) -> None:
        self._operator = operator
        self._stats = stats
        self._now = now
        self.exhausted = operator.exhausted

    def next(self) -> Coro[Rows | None]:
        """The operator's rows."""
        started, stats = self._now(), self._stats
        rows = yield from self._operator.next()
        stats.seconds += self._now() - started
        self.exhausted = self._operator.exhausted
        if rows is not None:
            stats.batches += 1
            stats.rows += len(rows)
        return rows


def count_rows(source: Operator) -> Coro[int]:
    """How many rows come, all of which are thrown away."""
    count = 0
    while (rows := (yield from source.next())) is not None:
        count += len(rows)
    return count
