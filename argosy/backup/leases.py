"""The restore of keys that expire: those with a TTL, and those attached to a client's lease.

Each lease of the source is replaced by a new one of the same kind and with the time that it has left, which nothing
renews. Its id is new, because an id says which user may revoke the lease, and a restore renumbers the users.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from argosy.backup.merge import Attachments
from argosy.backup.repository import Repository
from argosy.backup.scope import ATTACHMENTS, DEADLINE_SUFFIX
from argosy.backup.selection import RestoreTarget
from argosy.backup.storage.base import file_errors
from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, ETCD_SPACE, is_valid_key
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.rows import restored_row
from argosy.txn.evaluation.export import Version
from argosy.txn.leases.attachments import put_expiring
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import ID_BYTES, attachment_lease_id, record_id, unpack_record
from argosy.txn.protocol.config import TTL_SECONDS_MIN
from argosy.txn.protocol.errors import LeaseExpired
from argosy.txn.protocol.lease_names import LEASE_ROWS_END, is_window

TRANSACTION_KEYS: Final = 1_000
TRANSACTION_BYTES: Final = 1 << 20
CONCURRENCY: Final = 16

LeaseGroup = tuple[int, list[Version]]  # the id of a lease in the source, and some of its keys


class LeaseTerm(NamedTuple):
    """The TTL of a lease in the source, and its deadline in seconds since 1970."""

    ttl: float
    deadline: float

    def seconds_left(self, now: float, restart: bool) -> float:
        """Return the TTL for the lease's replacement, or 0 if its keys have expired."""
        seconds = self.ttl if restart else min(self.ttl, self.deadline - now)
        return max(seconds, TTL_SECONDS_MIN) if seconds > 0 else 0.0


def live_terms(rows: Iterable[Version], after: int, read_ts: int, time: float) -> dict[int, LeaseTerm]:
    """Return the term of each lease that is live at `read_ts`, by id.

    `rows` is the lease file of a backup: the records at `after`, their later versions, newest first, and then the
    deadlines. Attachment rows may lie between them. Without a deadline, a TTL counts from the backup's `time`.
    """
    terms: dict[int, LeaseTerm] = {}
    decided = b""
    for key, commit_ts, value in rows:
        if key.startswith(ATTACHMENT_PREFIX):
            continue
        lease_id = record_id(key[1:])
        if not lease_id:
            if (lease_id := record_id(key[1:].removesuffix(DEADLINE_SUFFIX))) in terms:
                terms[lease_id] = terms[lease_id]._replace(deadline=int.from_bytes((value or b"")[:8]) / 1000)
        elif commit_ts <= read_ts and key != decided:
            decided = key if commit_ts > after else b""
            if (record := unpack_record(value)) is None or record.expired:
                terms.pop(lease_id, None)
            else:
                terms[lease_id] = LeaseTerm(record.ttl_ms / 1000, time + record.ttl_ms / 1000)
    return terms


class BackupLeases:
    """The leases of a chain of backups. Pass all blocks to `collect`, and then call `finish`. Methods may block."""

    def __init__(self, repository: Repository, target: RestoreTarget, resources: ExitStack) -> None:
        self._repository, self._target = repository, target
        self._attachments = Attachments(resources)  # The value of each is the key of its row.
        self.terms: dict[int, LeaseTerm] = {}

    def collect(self, versions: list[Version]) -> None:
        """Keep the attachment rows of a block."""
        start, end = ATTACHMENTS
        # Only the blocks of a data file are sorted.
        if versions and versions[0][0] < LEASE_ROWS_END and start <= versions[-1][0]:
            with file_errors("write", "a temporary file"):
                for key, commit_ts, value in versions:
                    if start <= key < end and value is not None and is_valid_key(value):
                        self._attachments.add((value, commit_ts, key[1:]))

    def finish(self) -> None:
        """Read the terms."""
        last = self._target.chain[-1]
        rows = (version for versions, _ in self._repository.lease_blocks(last) for version in versions)
        self.terms = live_terms(rows, last.after, self._target.timestamp, last.time)

    def lease_of(self, version: Version) -> int:
        """Return the lease that a version is attached to (rule E5), or 0. The keys must ascend. Raises `OSError`."""
        return 0 if (row_key := self._attachments.find(version)) is None else attachment_lease_id(row_key)


def under_lease(version: Version, lease_id: int) -> Version:
    """Return a version with the id of its lease in front of its key, so that sorting brings a lease's keys together."""
    return lease_id.to_bytes(ID_BYTES, "big") + version[0], version[1], version[2]


class LeaseLoader:
    """The writer of the expiring keys. `versions` are the sorted results of `under_lease`.

    If a lease ends before all of its keys are written, the rest count as expired.
    """

    def __init__(
        self, database: KvDatabase, terms: Mapping[int, LeaseTerm], versions: Iterator[Version], restart: bool
    ) -> None:
        self._database, self._terms, self._groups, self._restart = database, terms, _groups(versions), restart
        self._new_ids: dict[int, int] = {}  # by id in the source, for the leases of the latest round
        self.written = self.expired = 0

    def next_round(self) -> list[LeaseGroup]:
        """Read the keys for the next `write`. The result is empty at the end. Raises `OSError`."""
        return list(islice(self._groups, CONCURRENCY))

    def write(self, groups: list[LeaseGroup]) -> Coro[None]:
        """Write each group in a transaction, unless it has expired."""
        source_ids = sorted({lease_id for lease_id, _ in groups})
        new_ids = yield from Gather(tuple([self._replacement(each) for each in source_ids]))
        self._new_ids = dict(zip(source_ids, new_ids, strict=True))
        yield from Gather(tuple([self._write_group(*each) for each in groups]))

    def _replacement(self, source_id: int) -> Coro[int]:
        """Return the id of the new lease, or 0 if the old one has ended by now."""
        if source_id in self._new_ids:
            return self._new_ids[source_id]
        if not (ttl := self._terms[source_id].seconds_left(self._database.context.wall_clock(), self._restart)):
            return 0
        return (yield from lease_client(self._database).grant(ttl, False, for_window=is_window(source_id))).id

    def _write_group(self, source_id: int, versions: list[Version]) -> Coro[None]:
        if lease_id := self._new_ids[source_id]:
            with suppress(LeaseExpired):
                yield from self._database.run(partial(_attach, lease_id, versions))
                self.written += len(versions)
                return
        self.expired += len(versions)


def _attach(lease_id: int, versions: list[Version], transaction: KvTransaction) -> Coro[None]:
    yield from ()
    for key, commit_ts, stored in versions:
        space, value = key[:1], stored or b""
        value = restored_row(value, commit_ts, lease_id) if space == ETCD_SPACE else value
        put_expiring(transaction.in_keyspace(space), key[1:], value, lease_id)


def _groups(versions: Iterator[Version]) -> Iterator[LeaseGroup]:
    """Divide the keys of each lease into groups that fit into a transaction."""
    group: list[Version] = []
    previous_id = size = 0
    for key, commit_ts, value in versions:
        lease_id = int.from_bytes(key[:ID_BYTES], "big")
        if group and (lease_id != previous_id or len(group) >= TRANSACTION_KEYS or size >= TRANSACTION_BYTES):
            yield previous_id, group
            group, size = [], 0
        group.append((key[ID_BYTES:], commit_ts, value))
        previous_id, size = lease_id, size + len(key) + len(value or b"")
    if group:
        yield previous_id, group
