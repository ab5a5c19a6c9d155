"""The restore of a key prefix: one transaction, which spills to a file if it is large (rule RC1)."""

from functools import partial

from argosy.backup.copies.sources import BackupSource, Source
from argosy.backup.jobs import Job, Progress
from argosy.backup.placement import place_copy, rule_like
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.placement.subjects import prefix_rule
from argosy.txn.protocol.errors import BadInput

PrefixSpan = tuple[bytes, bytes | None]  # a prefix, and the end of its keys or None


class KeyCopy:
    """The restore of the keys of one prefix under another, which must have no keys."""

    space = USER_SPACE
    is_missing = False

    def __init__(self, old: PrefixSpan, new: PrefixSpan) -> None:
        self._old = old
        self._new = new
        self.rows = 0
        self.notes: tuple[str, ...] = ()

    def run(self, core: KvDatabase, source: Source, progress: Progress) -> Job[None]:
        """Write the copy. Raises BadInput if the new prefix has a key, and Aborted if it gets one meanwhile."""
        transaction = core.begin()
        try:
            if existing := (yield transaction.scan(*self._new, limit=1)):
                raise BadInput(f"the key {existing[0][0][:80]!r} exists; restore under a prefix that has no keys")
            notes = yield from place_copy(core, self._copied_rules(source), progress)
            transaction.require_fresh_commit()
            yield from source.read(*self._old, partial(self._write, transaction))
            yield from source.finish(partial(self._write, transaction))
            progress("committing", 0, 0)
            yield core.commit_resolving(transaction)
            self.notes = ("any TTL or lease of these keys was left out", *notes) if self.rows else notes
        finally:
            transaction.rollback()

    def has_data(self, source: BackupSource) -> Job[bool]:
        """Return whether the backup has a key with the old prefix."""
        return source.has_rows(*self._old)

    def _copied_rules(self, source: Source) -> list[PlacementRule]:
        """Return the rules within the old prefix, and the sum of those around it, for the new prefix."""
        old = USER_SPACE + self._old[0]
        new = USER_SPACE + self._new[0]
        copies: dict[bytes, PlacementRule] = {}
        for rule in sorted(source.placement_rules, key=lambda each: len(each.subject)):
            if rule.subject.startswith(old) or old.startswith(rule.subject):
                prefix = new + rule.subject[len(old) :]
                copies[prefix] = rule_like(rule, copies.get(prefix) or prefix_rule(prefix))
        return list(copies.values())

    def _write(self, transaction: KvTransaction, rows: list[Row]) -> Coro[None]:
        """Write a page. Even an empty one renews the transaction's hold."""
        yield from ()
        transaction.state.activity.note()
        transaction.write_many({self._new[0] + key.removeprefix(self._old[0]): value for key, value in rows})
        self.rows += len(rows)
