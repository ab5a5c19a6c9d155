"""The rows of dropped SQL tables and indexes, which full backups and restores leave out (rule DR4).

Such rows vanish without tombstones, so only a drop marker shows that those in an earlier backup are gone.
"""

import logging
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from typing import Final

from argosy.node.base.spans import SpanSet, after_prefix
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.sql_layout import CATALOG_END
from argosy.sql.storage.key_notation import format_with_ids
from argosy.txn.evaluation.export import Version
from argosy.txn.protocol.drop_markers import DROP_MARKERS, is_storage
from argosy.txn.protocol.reclaiming import SQL_CATALOG_PREFIX
from argosy.txn.requests.export import ExportResponse
from argosy.txn.sql_catalog.owners import Owners

CATALOGS: Final = (SQL_CATALOG_PREFIX, SQL_SPACE + CATALOG_END)
_MARKERS_START, _MARKERS_END = DROP_MARKERS

_log = logging.getLogger("argosy.markers")


class DroppedSpans:
    """The range keys that were dropped by `read_ts`. They follow from the catalogs, which sort before all rows.

    After `finish`, `false_markers` holds the keys of the markers whose data has an owner at that time (rule DR6).
    """

    def __init__(self, read_ts: int) -> None:
        self.read_ts = read_ts
        self.keys = SpanSet()
        self.false_markers: set[bytes] = set()
        self._markers: dict[bytes, bytes] = {}
        self._owners = Owners()
        self._last_key = b""

    def add(self, version: Version) -> None:
        """Add a version of a key in `CATALOGS`. Keys must ascend, and the newest version of each comes first."""
        key, commit_ts, value = version
        if commit_ts > self.read_ts:
            return
        assert key >= self._last_key, "the catalogs are read in key order"
        is_newest = key != self._last_key
        self._last_key = key
        if value is None:  # The deletion of a marker changes nothing, as no prefix is used again.
            return
        if _MARKERS_START <= key < _MARKERS_END:
            self._markers[key] = value
        elif is_newest:
            self._owners.add_row(key.removeprefix(SQL_SPACE), value)

    def finish(self) -> None:
        """Judge the markers, once all of the catalogs has been added."""
        for key, prefix in self._markers.items():
            if owner := self._owners.owner_of(prefix):
                _log.warning("%s was marked as dropped but is in use, so it is kept; check that it has its rows", owner)
                self.false_markers.add(key)
            elif is_storage(prefix) and self._owners.is_unowned(prefix):
                self.keys.add(SQL_SPACE + prefix, after_prefix(SQL_SPACE + prefix))
        self._markers.clear()

    def describe(self, start: bytes, end: bytes) -> str:
        """Return a phrase for a span, with the tables and indexes that have keys in it at `read_ts`."""
        return self._owners.describe(start, end, format_with_ids)

    def filter_page(self, page: ExportResponse) -> ExportResponse:
        """Return a page without its dropped rows, and with a resume key that skips the rest of a dropped span."""
        if page.versions and (spans := self.keys.intersection(page.versions[0][0], page.versions[-1][0] + b"\x00")):
            kept = list(page.versions)
            for start, end in spans:
                del kept[bisect_left(kept, (start,)) : bisect_left(kept, (end,))]
            page = page.replace(versions=tuple(kept))
        span = self.keys.containing(page.resume_key)
        return page if span is None else page.replace(resume_key=span[1], resume_ts=0)

    def filter_versions(self, versions: Iterable[Version]) -> Iterator[Version]:
        """Yield those of all ascending versions that were not dropped. This calls `add` and `finish`."""
        catalogs_start, catalogs_end = CATALOGS
        for version in versions:
            key, _, _ = version
            if catalogs_start <= key < catalogs_end:
                self.add(version)
            elif self._markers:
                self.finish()
            if key < catalogs_end or self.keys.containing(key) is None:
                yield version
        self.finish()
