"""The handlers of `txn/placement/messages.py`, which run on the placement driver's leader."""

from bisect import bisect_right
from operator import itemgetter

from argosy.node.base.codec import Message
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.txn.placement.messages import ExportedRules, ExportRules, GetStoragePlacement, StoragePlacement
from argosy.txn.placement.subjects import SqlSubject


def answer(catalog: ClusterCatalog, message: object) -> Message:
    """Return the reply to a request."""
    rules = catalog.placement_rules
    if isinstance(message, ExportRules):
        return ExportedRules(tuple(each for each in rules.values() if message.subject in (b"", each.subject)))
    assert isinstance(message, GetStoragePlacement), f"unexpected request about rules: {message!r}"
    key = SQL_SPACE + message.prefix
    for table_id in (message.table_id, 0):
        rule = rules.get(SqlSubject(message.database_id, table_id).encoded)
        if rule is not None and rule.required:
            position = bisect_right(rule.spans, key, key=itemgetter(0))
            is_covered = position > 0 and key < rule.spans[position - 1][1]
            return StoragePlacement(not is_covered or catalog.is_outside(key))
    return StoragePlacement(is_outside=False)
