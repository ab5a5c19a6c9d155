"""The shortcuts of a range's state machine and of the placement driver."""

from argosy.ranges.base.config import TXN_ID_BYTES
from argosy.ranges.base.keys import encode_key
from argosy.ranges.state.span_cache import CachedSpan
from tests.shortcuts.hooks import (
    Shortcut,
    always,
    around,
    declining,
    forgetting,
    never,
    recomputing,
    replaced,
    together,
)

MVCC = "ranges.state.mvcc:MvccStorage"
BLOCKS = "txn.evaluation.blocks"
TOPOLOGY = "ranges.placement.scheduler.topology:Topology"
TOPOLOGY_ENTRIES = {
    f"{TOPOLOGY}.path": lambda topology, node: (topology._paths, node),
    f"{TOPOLOGY}.shared_depth": lambda topology, *nodes: (topology._depths, nodes),
    f"{TOPOLOGY}.ideal_voters": lambda topology, candidates, count: (topology._ideals, (count, *candidates)),
}


def _written_after(mvcc, span: CachedSpan, except_by: bytes = b"") -> list[bytes]:
    """Return the keys of a span that have a version above its timestamp, or an intent of another transaction."""
    written = []
    for prefix, _, _ in mvcc.scan_keys(span.first, span.last):
        intent, latest_ts = mvcc.intent_and_latest(prefix)
        if latest_ts > span.ts or (intent is not None and intent[:TXN_ID_BYTES] != except_by):
            written.append(prefix)
    return written


def _count_values(mvcc, span: CachedSpan) -> int:
    return sum(mvcc.get(prefix, span.ts)[1] is not None for prefix, _, _ in mvcc.scan_keys(span.first, span.last))


def _spans_within(cache, first: bytes, last: bytes) -> list[CachedSpan]:
    spans = cache._spans[slice(*cache._overlapping(first, last))] if cache else ()
    return [each._replace(first=max(first, each.first), last=min(last, each.last)) for each in spans]


def _audit_deleted(hook, original, mvcc, first, last, *arguments, **named):
    for span in _spans_within(mvcc._deleted, first, last):
        hook.compare(([], 0), (_written_after(mvcc, span), _count_values(mvcc, span)), span)
    return original(mvcc, first, last, *arguments, **named)


def _audit_unchanged(hook, original, mvcc, first, last, ts):
    for span in _spans_within(mvcc._unchanged, first, last):
        hook.compare([], _written_after(mvcc, span), span)
    return original(mvcc, first, last, ts)


def _visible_values(hook, mvcc, first, last, read_ts) -> list[bytes]:
    """Return the values of a span by one lookup for each key. No intent may block them."""
    found = [mvcc.get(prefix, read_ts) for prefix, _, _ in mvcc.scan_keys(encode_key(first), encode_key(last))]
    hook.compare([], [intent for intent, _ in found if intent is not None], (first, last, read_ts))
    return [value for _, value in found if value is not None]


def _audit_count(hook, original, machine, first, last, read_ts):
    count, scan = original(machine, first, last, read_ts)
    if scan.intent is None:
        hook.compare(count, len(_visible_values(hook, machine.mvcc, first, scan.resume_key or last, read_ts)), first)
    return count, scan


def _audit_slice(hook, original, reader):
    scan = original(reader)
    if scan.decoded is not None or (reader.columns == () and scan.intent is None):
        span = reader.first, scan.resume_key or reader.last, reader.read_ts
        values = _visible_values(hook, reader.machine.mvcc, *span)
        hook.compare(scan.count, len(values), span)
        for column, cached in zip(reader.columns, scan.decoded.columns if scan.decoded else (), strict=True):
            # Unlike `decode`, this shares no equal values.
            fresh = column.convert([each for (each,) in column.source.read([(b"", each) for each in values], ())])
            if repr(cached) != repr(tuple(fresh)):
                hook.compare(cached, tuple(fresh), span)
    return scan


def _audit_refreshed(hook, original, mvcc, start, end, start_ts, read_ts, txn_id, limit):
    for span in _spans_within((mvcc._refreshed or {}).get(txn_id), encode_key(start), encode_key(end)):
        changed = [each for each in _written_after(mvcc, span, txn_id) if not _is_own(mvcc, each, txn_id)]
        hook.compare([], changed, span)
    return original(mvcc, start, end, start_ts, read_ts, txn_id, limit)


def _is_own(mvcc, prefix: bytes, txn_id: bytes) -> bool:
    """Return whether a transaction has written a key last. A refresh can arrive after its commit."""
    return txn_id in mvcc.view.first_row(prefix)[1][: TXN_ID_BYTES + 1]


def _audit_idle_range(hook, original, mvcc, start, end, start_ts, read_ts, txn_id, *arguments, **named):
    if mvcc.statistics.is_unchanged_since(start_ts, except_by=txn_id):
        span = CachedSpan(encode_key(start), encode_key(end), start_ts, weight=0)
        hook.compare([], _written_after(mvcc, span, txn_id), span)
    return original(mvcc, start, end, start_ts, read_ts, txn_id, *arguments, **named)


SHORTCUTS = (
    Shortcut(
        "newest-versions",
        "A key's intent sorts before its versions, and those by falling timestamp.",
        "gets",
        never(f"{MVCC}.get", "suffix >= seek"),
    ),
    Shortcut(
        "deleted-spans",
        "Every write takes its key out of the noted spans.",
        "queue-heads",
        always(f"{MVCC}.scan_undeleted", "self._deleted is None"),
        around(f"{MVCC}.scan_undeleted", _audit_deleted),
        ("ranges.state.span_cache:SpanCache", f"{MVCC}._caches"),
    ),
    Shortcut(
        "unchanged-spans",
        "Every write takes its key out of the noted spans.",
        "busy-refreshes",
        always(f"{MVCC}._scan_changed_parts", "self._unchanged is None"),
        around(f"{MVCC}.scan_changed", _audit_unchanged),
    ),
    Shortcut(
        "blocks",
        "Every write marks its key in its block, and a clearing or a new span removes blocks.",
        "repeated-scans",
        together(always(f"{BLOCKS}:SliceReader.read", "columns is None"), declining(f"{BLOCKS}:_known_count")),
        together(around(f"{BLOCKS}:SliceReader.read", _audit_slice), around(f"{BLOCKS}:count_span", _audit_count)),
        ("ranges.state.blocks:BlockCache", "ranges.state.state_machine:ClusterKnowledge.block_cache"),
    ),
    Shortcut(
        "refreshed-spans",
        "Every write takes its key out of the noted spans.",
        "sealed-refreshes",
        replaced(f"{MVCC}.refresh_span_again", lambda mvcc, *arguments: mvcc.refresh_span(*arguments, is_query=True)),
        around(f"{MVCC}.refresh_span_again", _audit_refreshed),
    ),
    Shortcut(
        "idle-ranges",
        "A range's statistics know its newest write and its intents.",
        "idle-refreshes",
        declining("ranges.state.statistics:RangeStatistics.is_unchanged_since", False),
        around(f"{MVCC}.refresh_span", _audit_idle_range),
    ),
    Shortcut(
        "topology",
        "A changed locality leads to a new `Topology`.",
        "placement",
        together(*(forgetting(*each) for each in TOPOLOGY_ENTRIES.items())),
        together(*(recomputing(*each) for each in TOPOLOGY_ENTRIES.items())),
        (f"{TOPOLOGY}._paths", f"{TOPOLOGY}._depths", f"{TOPOLOGY}._ideals"),
    ),
)
