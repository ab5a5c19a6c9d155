"""The restore of keys that expire: those with a TTL, and those attached to a client's lease.

Each lease of the source is replaced by a new one of the same kind and with the same TTL, which nothing renews. Its id
is new, because an id says which user may revoke the lease, and a restore renumbers the users.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, ETCD_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.rows import restored_row
from argosy.txn.evaluation.export import Version
from argosy.txn.leases.attachments import put_expiring
from argosy.txn.leases.client import lease_client
from argosy.txn.leases.records import ID_BYTES, record_id, unpack_record
from argosy.txn.protocol.errors import LeaseExpired
from argosy.txn.protocol.lease_names import is_window

TRANSACTION_KEYS: Final = 1_000
TRANSACTION_BYTES: Final = 1 << 20
CONCURRENCY: Final = 16

LeaseGroup = tuple[int, list[Version]]  # the id of a lease in the source, and some of its keys


def live_ttls(records: Iterable[Version], after: int, read_ts: int) -> dict[int, float]:
    """Return the TTL in seconds of each lease that is live at `read_ts`, by id.

    `records` is the lease file of a backup: the records at `after`, and then their later versions, newest first.
    Attachment rows may lie between them.
    """
    ttls: dict[int, float] = {}
    decided = b""
    for key, commit_ts, value in records:
        if commit_ts > read_ts or key == decided or key.startswith(ATTACHMENT_PREFIX):
            continue
        decided = key if commit_ts > after else b""
        record, lease_id = unpack_record(value), record_id(key[1:])
        if record is None or record.expired:
            ttls.pop(lease_id, None)
        else:
            ttls[lease_id] = record.ttl_ms / 1000
    return ttls


def under_lease(version: Version, lease_id: int) -> Version:
    """Return a version with the id of its lease in front of its key, so that sorting brings a lease's keys together."""
    return lease_id.to_bytes(ID_BYTES, "big") + version[0], version[1], version[2]


class LeaseLoader:
    """The writer of the expiring keys. `versions` are the sorted results of `under_lease`.

    A TTL runs from the grant of the new lease. If it ends before all of the lease's keys are written, the rest count
    as expired.
    """

    def __init__(self, database: KvDatabase, ttls: Mapping[int, float], versions: Iterator[Version]) -> None:
        self._database, self._ttls, self._groups = database, ttls, _groups(versions)
        self._new_ids: dict[int, int] = {}  # by id in the source, for the leases of the latest round

    def next_round(self) -> list[LeaseGroup]:
        """Read the keys for the next `write`. The result is empty at the end. Raises `OSError`."""
        return list(islice(self._groups, CONCURRENCY))

    def write(self, groups: list[LeaseGroup]) -> Coro[int]:
        """Write each group in a transaction, and return the number of keys written."""
        source_ids = sorted({lease_id for lease_id, _ in groups})
        new_ids = yield from Gather(tuple([self._replacement(each) for each in source_ids]))
        self._new_ids = dict(zip(source_ids, new_ids, strict=True))
        return sum((yield from Gather(tuple([self._write_group(*each) for each in groups]))))

    def _replacement(self, source_id: int) -> Coro[int]:
        if source_id in self._new_ids:
            return self._new_ids[source_id]
        client = lease_client(self._database)
        return (yield from client.grant(self._ttls[source_id], keep_alive=False, for_window=is_window(source_id))).id

    def _write_group(self, source_id: int, versions: list[Version]) -> Coro[int]:
        with suppress(LeaseExpired):
            yield from self._database.run(partial(_attach, self._new_ids[source_id], versions))
            return len(versions)
        return 0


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
