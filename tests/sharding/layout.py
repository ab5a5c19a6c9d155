"""The keys at which a sharded cluster is split.

A *section* is the span of a table's rows, of an index, of SQL's catalog, or of a key space other than SQL's.
"""

from bisect import bisect_right
from collections.abc import Collection, Sequence
from functools import partial
from itertools import groupby

from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE, SQL_SPACE, USER_SPACE, is_valid_key
from argosy.ranges.base.sql_layout import CATALOG_TABLE_ID, encode_ids, id_end
from argosy.ranges.placement.protocol.admin import RangeStatus

KEY_SPACES = (USER_SPACE, SQL_SPACE, COORDINATION_SPACE, ETCD_SPACE)
CATALOG = SQL_SPACE + encode_ids(CATALOG_TABLE_ID)
# A section gets one more range at each of these numbers of keys. Some neighbors therefore always share a range.
KEY_COUNTS = (1, 2, 4, 32)


def section_of(key: bytes) -> bytes:
    """Return the prefix of a range key's section."""
    if key.startswith(CATALOG):
        return CATALOG
    if not key.startswith(SQL_SPACE):
        return key[:1]
    index_start = id_end(key, len(SQL_SPACE)) if key > CATALOG else len(key)
    return key[: id_end(key, index_start)] if index_start < len(key) else key


def ranges_wanted(key_count: int) -> int:
    return bisect_right(KEY_COUNTS, key_count)


def missing_splits(section: bytes, keys: Collection[bytes], starts: Collection[bytes]) -> list[bytes]:
    """Return the splits that a section with these keys still needs, if ranges begin at `starts`."""
    bounds = {section, *(each for each in starts if each.startswith(section))}
    candidates = sorted(filter(is_valid_key, keys))
    while len(bounds) < ranges_wanted(len(candidates)):
        parts = [list(part) for _, part in groupby(candidates, partial(bisect_right, sorted(bounds)))]
        largest = max(parts, key=len)
        bounds.add(largest[len(largest) // 2])
    return sorted(bounds.difference(starts))


def require_sharded(ranges: Sequence[RangeStatus]) -> None:
    """Assert that the key spaces are apart, that user data is split, and that replicated ranges differ in leaders."""
    starts = {each.descriptor.start for each in ranges}
    assert starts.issuperset(KEY_SPACES), "the cluster is not sharded: key spaces share a range"
    split_sections = {section_of(each) for each in starts if section_of(each) != each}
    assert split_sections - {CATALOG, COORDINATION_SPACE}, "the cluster is not sharded: no range begins inside its data"
    if len(ranges[0].descriptor.replicas) > 1:
        assert len({each.leader for each in ranges} - {0}) > 1, "the cluster is not sharded: one node leads all ranges"
