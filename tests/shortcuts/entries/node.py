"""The shortcuts of a node's event loop, log and state store."""

from argosy.node.storage.state.memtable import SUFFIX_END
from tests.shortcuts.hooks import (
    Shortcut,
    always,
    around,
    declining,
    dict_cache,
    never,
    recomputing,
    together,
)

READER = "node.storage.state.reader:StateReader"


def _audit_first_row(hook, original, reader, prefix, cut=False):
    row = original(reader, prefix, cut)
    plain = next(reader.merge_rows(prefix, b"", reader._disk_rows(prefix, b"")), None)
    hook.compare(*[each and (each[0], reader._whole(prefix, *each)) for each in (row, plain)], prefix)
    return row


def _audit_first_suffix(hook, original, reader, prefix, *arguments, **named):
    bound = reader._active.first_suffix_below.get(prefix)
    if bound is not None:
        rows = reader.merge_rows(prefix, b"", reader._disk_rows(prefix, b""))
        below = next((suffix for suffix, _ in rows if prefix + suffix not in reader._active.rows), SUFFIX_END)
        hook.compare(bound, min(bound, below), prefix)
    return original(reader, prefix, *arguments, **named)


def _audit_empty_spans(hook, original, reader, start, end, *arguments, **named):
    spans = reader._empty_spans
    if spans is not None and start < end and spans.intersection(start, end):
        reader._empty_spans = None
        hook.compare([], [row for row in reader.scan(start, end) if spans.containing(row[0])], (start, end))
        reader._empty_spans = spans
    return original(reader, start, end, *arguments, **named)


def _audit_large_row(hook, original, reader, cursor, key):
    was_checked = key in reader._large_rows
    reader._large_rows.discard(key)
    original(reader, cursor, key)
    if was_checked:
        hook.compare(key, cursor.key())


def _page_entry(reader, number, *_):
    return reader._leaves if number in reader._leaves else reader._branches, number


SHORTCUTS = (
    Shortcut(
        "local-reads",
        "The lease check, the timestamp and the read happen in one step.",
        "gets",
        together(
            declining("node.raftstore.local_reads:LocalReader.try_read"),
            declining("runtime.direct_reads:DirectReader.try_read"),
        ),
    ),
    Shortcut(
        "shared-entries",
        "Commands have the same effects in one log entry as in several.",
        "concurrent-puts",
        always("node.replica.proposal_batch:build_entries", "len(batch) == BATCH_REQUESTS_MAX"),
    ),
    Shortcut(
        "seeks",
        "The row before a seek stays intact during a read transaction.",
        "long-gets",
        never(f"{READER}._seek", "self._seek_cache.get(target) == key"),
        recomputing(f"{READER}._seek", lambda reader, cursor, target: (reader._seek_cache, target)),
        (f"{READER}._seek_cache",),
    ),
    dict_cache(
        "first-rows",
        "The disk does not change during a read transaction.",
        "gets",
        f"{READER}.first_row",
        lambda reader, prefix, cut=False: (reader._row_cache, prefix),
        f"{READER}._row_cache",
    ),
    dict_cache(
        "heads",
        "The disk does not change during a read transaction.",
        "batches",
        f"{READER}._disk_heads",
        lambda reader, prefixes: (reader._head_cache, prefixes[0] if prefixes else None),
        f"{READER}._head_cache",
    ),
    Shortcut(
        "large-rows",
        "A large row stays intact during a read transaction.",
        "large-neighbours",
        always(f"{READER}._check_row", "key not in self._large_rows"),
        around(f"{READER}._check_row", _audit_large_row),
    ),
    Shortcut(
        "dense-lookups",
        "One pass over a span finds what a seek for each key would.",
        "loads",
        never(f"{READER}._dense_groups", "prefixes[start : start + size]"),
    ),
    Shortcut(
        "first-suffixes",
        "The rows below a memtable do not change while it is active.",
        "hot-keys",
        together(
            never(f"{READER}.first_row", 'memtable.first_suffix_below.get(prefix, b"")', instead=b""),
            never(f"{READER}.rows", "active.first_suffix_below.get(prefix)"),
        ),
        together(around(f"{READER}.first_row", _audit_first_row), around(f"{READER}.rows", _audit_first_suffix)),
    ),
    Shortcut(
        "empty-spans",
        "Every write into a cleared span is noticed.",
        "cleared-scans",
        together(*(never(f"{READER}.{each}", "self._empty_spans is not None") for each in ("scan", "first_rows"))),
        together(*(around(f"{READER}.{each}", _audit_empty_spans) for each in ("scan", "first_rows"))),
    ),
    Shortcut(
        "quick-verification",
        "A segment that passes the quick check would pass the strict one.",
        "first-reads",
        declining(f"{READER}._confirm_intact", False),
    ),
    Shortcut(
        "present-pages",
        "Pages that a probe has found stay in memory until the next page fault. Otherwise a read only waits for them.",
        "probes",
        never("node.storage.state.store:StateStore._missing_extents", "present.containing(key)"),
    ),
    dict_cache(
        "checked-pages",
        "No page is reused during a read transaction.",
        "scrub",
        "node.storage.disk.lmdb_btree:TreeReader._checked_page",
        _page_entry,
    ),
)
