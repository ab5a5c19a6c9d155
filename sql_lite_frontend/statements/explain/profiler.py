"""The measurements of EXPLAIN ANALYZE.

Every operator is wrapped to count its rows, batches and time. The reported time includes waiting for I/O and excludes
the time of the operator's inputs. Each scan has a meter for its reads. Other statements are not instrumented.
"""

from collections.abc import Callable
from dataclasses import dataclass

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory
from argosy.sql.planner import plan
from argosy.sql.statements.explain.text import counted
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.reads.metering import ReadMeter


@dataclass(slots=True)
class OperatorStats:
    """The statistics of one plan node. `loops` counts its executions, and `seconds` includes its inputs."""

    loops: int = 0
    rows: int = 0
    batches: int = 0
    seconds: float = 0.0


class Profiler:
    """A collector of operator statistics, keyed by the `id` of the plan node. `now` returns seconds.

    `database` is as in `ReadMeter`. `total` is the meter for the whole statement.
    """

    def __init__(self, nodes: list[plan.Root], now: Callable[[], float], database: KvDatabase) -> None:
        self.now = now
        self.node_stats: dict[int, OperatorStats] = {}
        self.total = ReadMeter()
        self.meters = {id(each): ReadMeter(database) for each in nodes if isinstance(each, plan.Scan)}

    def instrument(self, node: plan.Root, factory: OperatorFactory) -> OperatorFactory:
        """Wrap a node's operator factory so that its operators record statistics."""
        stats = self.node_stats[id(node)] = OperatorStats()
        # A lookup join and a cache read on behalf of their scans.
        scan = node.right if isinstance(node, plan.Join) else node.source if isinstance(node, plan.CachedScan) else node
        meter = self.meters.get(id(scan))

        def make_profiled(execution: ExecutionContext) -> Operator:
            stats.loops += 1
            execution = replace_fields(execution, meter=meter or execution.meter)
            return ProfiledOperator(factory(execution), stats, self.now)

        return make_profiled

    def finish(self) -> Coro[None]:
        """Count what the scans have skipped."""
        for meter in self.meters.values():
            yield from meter.count_skipped()
            self.total.old_versions += meter.old_versions
            self.total.deleted_keys += meter.deleted_keys

    def reads(self, node: plan.Root) -> str:
        """Format the reads of a scan. Returns "" for any other node."""
        return format_reads(self.meters[id(node)]) if isinstance(node, plan.Scan) else ""

    def annotation(self, node: plan.Root) -> str:
        """Format a node's statistics. Returns "" if it never ran, as with the right scan of a lookup join."""
        stats = self.node_stats.get(id(node))
        if stats is None or not stats.loops:
            return ""
        own_seconds = stats.seconds - sum(
            [self.node_stats[id(each)].seconds for each in plan.children(node) if id(each) in self.node_stats]
        )
        loops_note = "" if stats.loops == 1 else f", {stats.loops:,} times"
        plural = "" if stats.batches == 1 else "es"
        return (
            f"rows {stats.rows:,} in {stats.batches:,} batch{plural}{loops_note}, {max(0.0, own_seconds) * 1000:.1f} ms"
        )


def format_reads(meter: ReadMeter) -> str:
    """Format the counts of a meter."""
    text = f"{counted(meter.keys, 'key')} read in {counted(meter.round_trips, 'round trip')}"
    if meter.old_versions or meter.deleted_keys:
        text += (
            f", {counted(meter.old_versions, 'old version')} and {counted(meter.deleted_keys, 'deleted key')} skipped"
        )
    return text


class ProfiledOperator:
    """An operator wrapper that records rows, batches and elapsed time."""

    def __init__(self, operator: Operator, stats: OperatorStats, now: Callable[[], float]) -> None:
        self._operator = operator
        self._stats = stats
        self._now = now
        self.exhausted = operator.exhausted

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of the wrapped operator."""
        started, stats = self._now(), self._stats
        rows = yield from self._operator.next()
        stats.seconds += self._now() - started
        self.exhausted = self._operator.exhausted
        if rows is not None:
            stats.batches += 1
            stats.rows += len(rows)
        return rows


def count_rows(source: Operator) -> Coro[int]:
    """Read and discard all rows of `source`, and return their number."""
    count = 0
    while (rows := (yield from source.next())) is not None:
        count += len(rows)
    return count
