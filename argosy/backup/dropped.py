"""The rows of dropped SQL tables and indexes, which full backups and restores leave out (rule DR4).

Such rows vanish without tombstones, so only a drop marker shows that those in an earlier backup are gone.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator

from argosy.node.base.spans import SpanSet
from argosy.txn.evaluation.export import Version
from argosy.txn.protocol.drop_markers import DROP_MARKERS, is_storage, prefix_span
from argosy.txn.requests.export import ExportResponse


class DroppedSpans:
    """The range keys that drop markers cover."""

    def __init__(self) -> None:
        self.keys = SpanSet()

    def add_marker(self, prefix: bytes | None) -> None:
        """Add the span that a version of a marker names. Its deletion changes nothing, as no prefix is used again."""
        if prefix is not None and is_storage(prefix):
            self.keys.add(*prefix_span(prefix))

    def filter_page(self, page: ExportResponse) -> ExportResponse:
        """Return a page without its dropped rows, and with a resume key that skips the rest of a dropped span."""
        if page.versions and (spans := self.keys.intersection(page.versions[0][0], page.versions[-1][0] + b"\x00")):
            kept = list(page.versions)
            for start, end in spans:
                del kept[bisect_left(kept, (start,)) : bisect_left(kept, (end,))]
            page = page.replace(versions=tuple(kept))
        span = self.keys.containing(page.resume_key)
        return page if span is None else page.replace(resume_key=span[1], resume_ts=0)


def without_dropped(versions: Iterable[Version], read_ts: int) -> Iterator[Version]:
    """Yield those of the ascending versions that were not dropped by `read_ts`. A marker sorts before its rows."""
    dropped = DroppedSpans()
    markers_start, markers_end = DROP_MARKERS
    for version in versions:
        key, commit_ts, value = version
        if markers_start <= key < markers_end and commit_ts <= read_ts:
            dropped.add_marker(value)
        if key < markers_end or dropped.keys.containing(key) is None:
            yield version
