"""Translates the footprint of a request to the rows of its range."""

from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.keys import encode_key


def row_footprint(footprint: Footprint, start: bytes, end: bytes) -> Footprint:
    """Return the row prefixes of a footprint within [start, end). The limits allow for a row's stored overhead."""
    windows = [
        ScanWindow(
            encode_key(max(each.start, start)),
            encode_key(min(each.end, end)),
            rows_max=min(each.rows_max or SCAN_ROWS_MAX, SCAN_ROWS_MAX) * 9 // 8,
            bytes_max=min(each.bytes_max or SCAN_BYTES_MAX, SCAN_BYTES_MAX) * 3 // 2,
            reverse=each.reverse,
        )
        for each in footprint.windows
        if each.start < end and start < each.end
    ]
    return Footprint([encode_key(key) for key in footprint.keys if start <= key < end], windows)
