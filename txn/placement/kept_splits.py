"""The splits that wait for their load, which the scheduler does not merge (docs/internals/placement.md#kept-splits).

Each is a row of the system key space, so it outlasts the placement driver's leader. A new leader merges nothing for
`MERGE_IDLE_SECONDS`, and reads the rows only if a pair of ranges has been idle for half of that time.
"""

from contextlib import suppress
from hashlib import sha256
from typing import Final

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import ArgosyError
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase

SPLITS_START: Final = b"splits/"
SPLITS_END: Final = b"splits0"
KEPT_SECONDS_MAX: Final = 30 * 86_400.0  # The load may never come, as when the table is dropped.
REVIEW_SECONDS: Final = MERGE_IDLE_SECONDS / 10
TIMEOUT_SECONDS: Final = 3.0


def keep_split(router: Router, catalog: ClusterCatalog, key: bytes) -> Coro[Done | Refused]:
    """Answer `KeepSplit`."""
    group_id = _group_at(catalog, key)
    if group_id is None:
        return Refused("no range starts at that key any more; split it again")
    catalog.cluster_view.set_kept(group_id, True)
    catalog.cluster_view.unspread[group_id] = None
    row = encode_plain((key, int(catalog.wall_clock())))
    try:
        yield from KvDatabase(router, SYSTEM_SPACE, TIMEOUT_SECONDS).put(SPLITS_START + sha256(key).digest(), row)
    except ArgosyError as error:
        return Refused(f"the range is split, but may merge again, so repeat the command: {error}")
    return Done()


def review_splits(router: Router, catalog: ClusterCatalog, term: int) -> Coro[None]:
    """Tell the scheduler which splits are kept, and delete the rows of the others, for one term."""
    yield Sleep(REVIEW_SECONDS)
    while catalog.is_leader_in(term):
        view = catalog.cluster_view
        if view.kept or any(view.merge_candidates.idle_pairs(view.now - MERGE_IDLE_SECONDS / 2)):
            with suppress(ArgosyError):
                yield from _review(KvDatabase(router, SYSTEM_SPACE), catalog)
        yield Sleep(REVIEW_SECONDS)


def _review(database: KvDatabase, catalog: ClusterCatalog) -> Coro[None]:
    view = catalog.cluster_view
    ended = []
    for row_key, row in (yield from database.scan(SPLITS_START, SPLITS_END)):
        key, split_at = decode_plain(row)
        age = catalog.wall_clock() - split_at
        group_id = _group_at(catalog, key)
        if group_id is not None:
            # At first, a range reports half of its parent's size, even if it is empty.
            is_filled = age > MERGE_IDLE_SECONDS and 0 < view.merge_threshold() <= view.stats(group_id).size
            view.set_kept(group_id, age < KEPT_SECONDS_MAX and not is_filled)
        if group_id not in view.kept:
            ended.append(row_key)
    for row_key in ended:
        yield from database.delete(row_key)


def _group_at(catalog: ClusterCatalog, key: bytes) -> int | None:
    entry = next(catalog.range_index.iter_from(key), None)
    return entry.descriptor.group_id if entry is not None and entry.descriptor.start == key else None
