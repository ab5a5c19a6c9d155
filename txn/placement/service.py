"""The handlers of `txn/placement/messages.py`, which run on the placement driver's leader."""

from bisect import bisect_right
from operator import itemgetter

from argosy.node.base.codec import Message
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.config import NEW_STORAGE_SECONDS
from argosy.txn.placement.messages import ExportedRules, ExportRules, GetStoragePlacement, StoragePlacement
from argosy.txn.placement.subjects import INCOMPLETE, SqlSubject
lazy from argosy.ranges.placement.scheduler.projection import ProjectedView
lazy from argosy.ranges.placement.scheduler.rules.reports import shortage
lazy from argosy.ranges.placement.scheduler.rules.span_map import inherited_policy


def answer(catalog: ClusterCatalog, message: object, unreadable: tuple[bytes, ...]) -> Message:
    """Return the reply to a request. `unreadable` is that of the `RuleFollower`."""
    rules = catalog.placement_rules
    if isinstance(message, ExportRules):
        wanted = tuple(each for each in rules.values() if message.subject in (b"", each.subject))
        return ExportedRules(wanted, unreadable)
    assert isinstance(message, GetStoragePlacement), f"unexpected request about rules: {message!r}"
    key = SQL_SPACE + message.prefix
    subjects = [SqlSubject(message.database_id, table_id).encoded for table_id in (message.table_id, 0)]
    own_rules = [rules[each] for each in subjects if each in rules]
    rule = next((each for each in own_rules if each.required), None)
    if rule is None:
        return StoragePlacement(is_outside=False)
    position = bisect_right(rule.spans, key, key=itemgetter(0))
    if position == 0 or key >= rule.spans[position - 1][1]:
        is_left_out = rule.name.endswith(INCOMPLETE)
        return StoragePlacement(is_outside=not is_left_out, is_pinned=True, is_stranded=is_left_out)
    if not catalog.is_outside(key):
        return StoragePlacement(is_outside=False, is_pinned=True)
    return _pending_move(catalog, key)


def _pending_move(catalog: ClusterCatalog, key: bytes) -> StoragePlacement:
    """Return the reply for a key that lies outside its labels."""
    policy = inherited_policy(catalog.load_rules().map.covering(key))._replace(preferences=())
    projection = ProjectedView(catalog.cluster_view)
    has_nodes = not shortage(projection, [policy])
    entry = next(catalog.range_index.iter_from(key), None)
    holders = [] if entry is None else [each.node for each in entry.descriptor.replicas]
    for node, view in catalog.cluster_view.nodes.items():
        is_absent = view.silent_seconds >= NEW_STORAGE_SECONDS and node not in holders  # A restart takes less time.
        if is_absent or view.write_stall_reason:
            projection.staying.discard(node)
    return StoragePlacement(is_outside=has_nodes, is_pinned=True, is_stranded=bool(shortage(projection, [policy])))
