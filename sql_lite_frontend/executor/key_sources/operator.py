"""The operator that fetches the rows which a scan's key sources find, in the order of the primary key."""

from argosy.node.base.codec import replace_fields
from argosy.node.base.coroutine import Coro
from argosy.sql.base.limits import BATCH_ROWS
from argosy.sql.base.rows import Rows
from argosy.sql.executor.key_sources.sources import InvertedSource, ScanSource
from argosy.sql.executor.key_sources.streams import END, START, KeyStream, UnionStream, oriented
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.query.interleaving import interleave
from argosy.sql.executor.recovery import Recovery, avoidable_errors
from argosy.sql.executor.scan import ScanDecoder, SpanEvaluator, SpanScan
from argosy.sql.planner import plan


class KeySourceScan:
    """An operator that fetches the rows of a stream of keys. With a limit hint, its batches start small and grow."""

    def __init__(
        self,
        execution: ExecutionContext,
        stream: KeyStream,
        decoder: ScanDecoder,
        reverse: bool,
        limit_hint: int | None,
    ) -> None:
        self._execution = execution
        self._stream = stream
        self._decoder = decoder
        self._reverse = reverse
        self._batch_size = BATCH_ROWS if limit_hint is None else max(1, min(limit_hint, BATCH_ROWS))
        self._position = START
        self._keys: list[bytes] = []
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next batch of rows that satisfy the condition."""
        if self.exhausted:
            return None
        execution = self._execution
        if not self._keys:
            yield from execution.transaction.ensure_start_ts()
            read = self._stream.read(self._position, self._batch_size)
            (page,) = yield from interleave([read], is_shared=execution.runs > 1)
            self._keys = [self._decoder.prefix + each for each in oriented(page.keys, self._reverse)]
            if self._decoder.buckets is not None:
                self._keys = list(map(self._decoder.buckets.stored_key, self._keys))
            self._position = page.last
        lookup = self._decoder.row_lookup
        keys = self._keys[: min(self._batch_size, lookup.size)]
        del self._keys[: len(keys)]
        self._batch_size = min(2 * self._batch_size, BATCH_ROWS)
        self.exhausted = self._position == END and not self._keys
        pairs = yield from lookup.pairs(execution, keys)
        return self._decoder.decode_entries(pairs, execution.params)


def build_key_source_scan(node: plan.Scan) -> OperatorFactory:
    """Return the operator factory for a Scan node with key sources. It scans the table if one of them cannot help."""
    assert node.index.is_primary and node.span.is_full, "the key sources take the place of a span"
    sources = [
        ScanSource(each, node.reverse)
        if isinstance(each, plan.Scan)
        else InvertedSource(node.table, each, node.reverse)
        for each in node.key_sources
    ]
    decoder = ScanDecoder(node)
    whole_table = SpanEvaluator(node)
    row_count = compile_row_count(node.limit_hint, "LIMIT")
    avoids = avoidable_errors(node.key_sources)

    def make(execution: ExecutionContext) -> Operator:
        limit_hint = row_count(execution.params)
        sharing = replace_fields(
            execution, runs=max(2, execution.runs)
        )  # The streams are runs that share their requests.
        streams = []  # An invalid operand is an error only if the condition reaches it for some row.
        with Recovery(execution.code_state, avoids):
            streams = [stream for each in sources if (stream := each.open(sharing, limit_hint)) is not None]
        if len(streams) < len(sources):
            return SpanScan(execution, whole_table, decoder.decode_entries, node.reverse, limit_hint)
        return KeySourceScan(execution, UnionStream(streams), decoder, node.reverse, limit_hint)

    return make
