"""The splits that wait for their load, which the scheduler does not merge (docs/internals/placement.md#kept-splits).

Each is a row of the system key space, so it outlasts the placement driver's leader. A new leader merges nothing for
`MERGE_IDLE_SECONDS`, and reads the rows only if a pair of ranges has been idle for half of that time.
"""

from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import ArgosyError, Malformed
from argosy.node.base.spans import after_prefix
from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.base.keys import SQL_SPACE, SYSTEM_SPACE, is_valid_key
from argosy.ranges.base.sql_layout import encode_ids
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.config import MERGE_IDLE_SECONDS
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.gc.dropped_tables import LEASE_PREFIX
from argosy.txn.placement.messages import KeptSplits
lazy from argosy.txn.protocol.drop_markers import PREFIX_END, is_storage
lazy from argosy.txn.protocol.key_notation import leading_ids
lazy from argosy.txn.sql_catalog.owners import read_owners

SPLITS_START: Final = b"splits/"
SPLITS_END: Final = b"splits0"
KEPT_SECONDS_MAX: Final = 30 * 86_400.0  # The load may never come.
# New storage gets no splits while so many are kept, or so many merges are due. A loop of TRUNCATE would otherwise add
# ranges faster than they merge.
KEPT_SPLITS_MAX: Final = 4_096
REVIEW_SECONDS: Final = MERGE_IDLE_SECONDS / 10
TIMEOUT_SECONDS: Final = 3.0


def keep_split(router: Router, catalog: ClusterCatalog, key: bytes) -> Coro[Done | Refused]:
    """Answer `KeepSplit`."""
    entry = next(catalog.range_index.iter_from(key), None)
    if entry is None or entry.descriptor.start != key:
        return Refused("no range starts at that key any more; split it again")
    group_id = entry.descriptor.group_id
    row = encode_plain((group_id, int(catalog.wall_clock())))
    try:
        yield from KvDatabase(router, SYSTEM_SPACE, TIMEOUT_SECONDS).put(_row_key(group_id), row)
    except ArgosyError as error:
        return Refused(f"the range is split, but may merge again, so repeat the command: {error}")
    catalog.cluster_view.set_kept(group_id, True)
    catalog.cluster_view.unspread[group_id] = []
    return Done()


def list_splits(router: Router, catalog: ClusterCatalog, prefix: bytes) -> Coro[KeptSplits | Refused]:
    """Answer `GetKeptSplits`. The rows are read only if a range starts in that storage."""
    start = SQL_SPACE + prefix
    bounds = {
        _row_key(each.group_id): each.start.removeprefix(SQL_SPACE)
        for each in catalog.range_index.overlapping(start, after_prefix(start))
        if each.start.startswith(start)
    }
    if not bounds:
        return KeptSplits(())
    try:
        rows = yield from KvDatabase(router, SYSTEM_SPACE, TIMEOUT_SECONDS).scan(SPLITS_START, SPLITS_END)
    except ArgosyError as error:
        return Refused(f"the list of splits cannot be read: {error}", retryable=True)
    return KeptSplits(tuple(sorted(bounds[key] for key, _ in rows if key in bounds)))


def split_unpublished(router: Router, catalog: ClusterCatalog, key: bytes) -> Coro[Done | Refused]:
    """Answer `SplitUnpublished`."""
    view = catalog.cluster_view
    if len(view.kept) >= KEPT_SPLITS_MAX:
        return Refused(f"the cluster already keeps {KEPT_SPLITS_MAX:,} splits")
    overdue = view.merge_candidates.idle_pairs(view.now - MERGE_IDLE_SECONDS)
    if len(list(islice(overdue, KEPT_SPLITS_MAX))) == KEPT_SPLITS_MAX:
        return Refused(f"at least {KEPT_SPLITS_MAX:,} ranges wait to merge")
    range_key = SQL_SPACE + key
    try:
        leased = yield from KvDatabase(router, SQL_SPACE, TIMEOUT_SECONDS).run(_leased_prefixes)
    except ArgosyError as error:
        return Refused(f"the leases of new storage cannot be read: {error}", retryable=True)
    if not (key.startswith(leased) and is_valid_key(range_key)):
        return Refused("the key is too long, or does not lie in storage that is being loaded")
    reply = yield from router.call_pd(AdminSplit(range_key), TIMEOUT_SECONDS)
    if isinstance(reply, Done):
        reply = yield from keep_split(router, catalog, range_key)
    if isinstance(reply, Done):
        return reply
    return Refused(reply.reason if isinstance(reply, Refused) else "the split was not confirmed", retryable=True)


def _leased_prefixes(snapshot: KvTransaction) -> Coro[tuple[bytes, ...]]:
    """Return the prefixes of all unpublished tables and indexes."""
    prefixes = []
    for _, lease in (yield from snapshot.scan(LEASE_PREFIX, LEASE_PREFIX + PREFIX_END)):
        with suppress(Malformed):
            match decode_plain(lease):
                case [_, bytes(prefix), *_] if is_storage(prefix):
                    prefixes.append(prefix)
    return tuple(prefixes)


def review_splits(router: Router, catalog: ClusterCatalog, term: int) -> Coro[None]:
    """Tell the scheduler which splits are kept, and delete the rows of the others, for one term."""
    database = KvDatabase(router, SYSTEM_SPACE)
    tables_read_at = router.now()
    has_read_rows = False
    yield Sleep(REVIEW_SECONDS)
    while catalog.is_leader_in(term):
        view = catalog.cluster_view
        idle = list(view.merge_candidates.idle_pairs(view.now - MERGE_IDLE_SECONDS / 2))
        if view.kept or idle:
            with suppress(ArgosyError):
                yield from _review(database, catalog)
                has_read_rows = True
                if router.now() > tables_read_at + MERGE_IDLE_SECONDS:
                    tables_read_at = router.now()
                    yield from _delete_dropped(database, catalog)
        if not has_read_rows and catalog.is_leader_in(term):
            for group_id in idle:  # Any of them may have a row. A later review releases the others.
                view.set_kept(group_id, True)
        yield Sleep(REVIEW_SECONDS)


def _review(database: KvDatabase, catalog: ClusterCatalog) -> Coro[None]:
    view = catalog.cluster_view
    ended = set(view.kept)
    for _, row in (yield from database.scan(SPLITS_START, SPLITS_END)):
        group_id, split_at = decode_plain(row)
        age = catalog.wall_clock() - split_at
        # At first, a range reports half of its parent's size, even if it is empty.
        is_filled = age > MERGE_IDLE_SECONDS and 0 < view.merge_threshold() <= view.stats(group_id).size
        if is_filled or age >= KEPT_SECONDS_MAX or catalog.range_index.get(group_id) is None:
            ended.add(group_id)
        else:
            ended.discard(group_id)
            view.set_kept(group_id, True)
    for group_id in sorted(ended):
        yield from database.delete(_row_key(group_id))
        view.set_kept(group_id, False)


def _delete_dropped(database: KvDatabase, catalog: ClusterCatalog) -> Coro[None]:
    """Delete the rows of the splits in dropped tables and indexes. The next review tells the scheduler."""
    prefixes = {
        group_id: encode_ids(*ids)
        for group_id in sorted(catalog.cluster_view.kept)
        if (entry := catalog.range_index.get(group_id)) and (ids := leading_ids(entry.descriptor.start))
    }
    if prefixes:
        for group_id in (yield from database.with_keyspace(SQL_SPACE).run(partial(_find_dropped, prefixes))):
            yield from database.delete(_row_key(group_id))


def _find_dropped(prefixes: dict[int, bytes], snapshot: KvTransaction) -> Coro[list[int]]:
    """Return the groups whose storage has neither an owner nor a lease. One commit turns a lease into an owner."""
    owners = yield from read_owners(snapshot)
    leased = yield from _leased_prefixes(snapshot)
    return [each for each, prefix in prefixes.items() if owners.is_unowned(prefix) and not prefix.startswith(leased)]


def _row_key(group_id: int) -> bytes:
    return SPLITS_START + b"%d" % group_id
