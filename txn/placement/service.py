"""The handlers of `txn/placement/messages.py`, which run on the placement driver's leader."""

from bisect import bisect_right
from operator import itemgetter

from argosy.node.base.codec import Message
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.reports import shortage
from argosy.ranges.placement.scheduler.rules.span_map import inherited_policy
from argosy.txn.placement.messages import ExportedRules, ExportRules, GetStoragePlacement, StoragePlacement
from argosy.txn.placement.subjects import INCOMPLETE, SqlSubject


def answer(catalog: ClusterCatalog, message: object, unreadable: tuple[bytes, ...]) -> Message:
    """Return the reply to a request. `unreadable` is that of the `RuleFollower`."""
    rules = catalog.placement_rules
    if isinstance(message, ExportRules):
        wanted = tuple(each for each in rules.values() if message.subject in (b"", each.subject))
        return ExportedRules(wanted, unreadable)
    assert isinstance(message, GetStoragePlacement), f"unexpected request about rules: {message!r}"
    key = SQL_SPACE + message.prefix
    for table_id in (message.table_id, 0):
        rule = rules.get(SqlSubject(message.database_id, table_id).encoded)
        if rule is not None and rule.required:
            position = bisect_right(rule.spans, key, key=itemgetter(0))
            is_covered = position > 0 and key < rule.spans[position - 1][1]
            if is_covered and not catalog.is_outside(key):
                return StoragePlacement(is_outside=False, is_pinned=True)
            can_move = _has_nodes(catalog, key) if is_covered else not rule.name.endswith(INCOMPLETE)
            return StoragePlacement(is_outside=can_move, is_pinned=True, is_stranded=not can_move)
    return StoragePlacement(is_outside=False)


def _has_nodes(catalog: ClusterCatalog, key: bytes) -> bool:
    """Return whether enough nodes have the labels that a key requires."""
    policy = inherited_policy(catalog.load_rules().map.covering(key))._replace(preferences=())
    return not shortage(ProjectedView(catalog.cluster_view), [policy])
