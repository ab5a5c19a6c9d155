"""The restore of a key prefix: one transaction, which spills to a file if it is large (rule RC1)."""

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from itertools import batched
from typing import Final

from argosy.backup.copies.sources import BackupSource, Source
from argosy.backup.jobs import Job, Progress
from argosy.backup.merge import Spool
from argosy.backup.placement import place_copy, rule_like
from argosy.backup.storage.base import file_errors
from argosy.node.base.coroutine import Coro
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.txn.client.codec_records import CodecRecord, record_of_row
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction, Row
from argosy.txn.leases.attachments import put_expiring
from argosy.txn.placement.subjects import prefix_rule
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX, TTL_SECONDS_MIN
from argosy.txn.protocol.errors import BadInput, PermissionDenied

COMMIT_SECONDS_PER_KEY: Final = 0.001  # a generous estimate
SHORTENED_KEYS_MAX: Final = 200  # So few keys commit well within the shortest TTL.
PrefixSpan = tuple[bytes, bytes | None]  # a prefix, and the end of its keys or None


class KeyCopy:
    """The restore of the keys of one prefix under another, which must have no keys."""

    space = USER_SPACE
    is_missing = False

    def __init__(self, old: PrefixSpan, new: PrefixSpan, restart_ttls: bool = False) -> None:
        self._old = old
        self._new = new
        self._restart_ttls = restart_ttls
        self._counts: Counter[int] = Counter()  # the expiring keys of each lease in the source
        self._records: dict[CodecRecord, CodecRecord] = {}  # the copy of each mapping that has had an item
        self._lengthened: list[tuple[bytes, float]] = []  # the keys whose TTL outlasts the commit, with their deadlines
        self.rows = self.expired = 0
        self.notes: tuple[str, ...] = ()

    def run(self, core: KvDatabase, source: Source, progress: Progress, approve: Callable[[], None]) -> Job[None]:
        """Write the copy. Raises BadInput if the new prefix has a key, and Aborted if it gets one meanwhile."""
        transaction = core.begin()
        with ExitStack() as resources, file_errors("write", "a temporary file"):
            resources.callback(transaction.rollback)
            if existing := (yield transaction.scan(*self._new, limit=1)):
                raise BadInput(f"the key {existing[0][0][:80]!r} exists; restore under a prefix that has no keys")
            self.notes = yield from place_copy(core, self._copied_rules(source), progress)
            transaction.require_fresh_commit()
            expiring = Spool(resources)  # It holds a key's lease in place of a timestamp.
            yield from source.open_leases()
            yield from source.read(*self._old, partial(self._write, transaction, source, expiring))
            yield from self._describe_mappings(transaction, source)
            yield from source.finish(partial(self._write, transaction, source, expiring))
            yield self._write_expiring(transaction, source, expiring)
            approve()
            yield core.commit_resolving(transaction)
        for keys in batched(self._lengthened, SHORTENED_KEYS_MAX, strict=False):
            yield core.run(partial(_shorten, keys, transaction.timestamp))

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

    def _write(self, transaction: KvTransaction, source: Source, expiring: Spool, rows: list[Row]) -> Coro[None]:
        """Write the permanent keys of a page. Even an empty page renews the transaction's hold."""
        transaction.state.activity.note()
        permanent: dict[bytes, bytes | None] = {}
        for (key, value), lease_id in zip(rows, (yield from source.leases_of(rows)) if rows else (), strict=True):
            old_key, key = key, self._new[0] + key.removeprefix(self._old[0])
            is_noted = bool(self._records) and old_key.startswith(next(reversed(self._records)).items[1:])
            if not is_noted and (old := record_of_row(old_key)) and (new := record_of_row(key)):
                self._records[old] = new
            if lease_id:
                expiring.add((key, lease_id, value))
                self._counts[lease_id] += 1
            else:
                permanent[key] = value
        transaction.write_many(permanent)
        self.rows += len(permanent)

    def _describe_mappings(self, transaction: KvTransaction, source: Source) -> Job[None]:
        """Give the copy of each mapping the description of its original. Raises BadInput if its own conflicts."""
        rows: dict[bytes, bytes] = {}

        def keep(page: list[Row]) -> Coro[None]:
            transaction.state.activity.note()
            rows.update(page)
            yield from ()

        for old, new in self._records.items():  # They ascend, as the source requires.
            with suppress(PermissionDenied):  # A role's prefix may cover the items alone.
                yield from source.read_coordination(old.keys[0], after_prefix(old.keys[0]), keep)
                wanted = old.parse(rows)
                found = yield new.extend(wanted, transaction, transaction.database.begin())
                if conflict := found.conflict(wanted):
                    raise BadInput(
                        f"mapping {new.name!r} {conflict}; restore under another name, or remove its record with "
                        "db.set_codec"
                    )
            rows.clear()

    def _write_expiring(self, transaction: KvTransaction, source: Source, expiring: Spool) -> Coro[None]:
        """Write the other keys, with their remaining time. They come last, since a TTL starts at the commit."""
        seconds = yield from source.seconds_left(list(self._counts), self._restart_ttls)
        ttls = dict(zip(self._counts, seconds, strict=True))
        count = sum(self._counts[lease_id] for lease_id, ttl in ttls.items() if ttl)
        if count > TRANSACTION_KEYS_MAX:
            raise BadInput(
                f"{count} of these keys expire, and one copy can have at most {TRANSACTION_KEYS_MAX} such keys; "
                "restore longer prefixes one at a time, or the whole backup"
            )
        self.rows += count
        self.expired = self._counts.total() - count
        # A lease that ended during the commit would abort it, so a short TTL gets its own length only afterwards.
        commit_seconds, now = self.rows * COMMIT_SECONDS_PER_KEY, transaction.database.context.clock()
        for key, lease_id, value in expiring.read():
            if ttl := ttls[lease_id]:
                put_expiring(transaction, key, value or b"", ttl=max(ttl, TTL_SECONDS_MIN + commit_seconds))
                if ttl < commit_seconds:
                    self._lengthened.append((key, now + ttl))


def _shorten(keys: Iterable[tuple[bytes, float]], version: int, transaction: KvTransaction) -> Coro[None]:
    """Give keys their deadlines, unless they have changed since the copy wrote them at `version`."""
    now = transaction.database.context.clock()
    for key, deadline in keys:
        value, found = yield from transaction.get_versioned(key)
        if value is not None and found == version:
            put_expiring(transaction, key, value, ttl=max(deadline - now, TTL_SECONDS_MIN))
