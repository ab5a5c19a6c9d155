"""The deletion of the keys of an expired window lease by their ranges, which no writer can starve (rule E12)."""

from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.naming.batches import BATCH_KEYS, BatchSender, DeleteAttached, TryDeleteAttached
from argosy.txn.leases.naming.pages import read_page
from argosy.txn.leases.pacer import Pacer
from argosy.txn.leases.records import AttachmentRow, attachment_span, is_attachable, record_key, unpack_record
from argosy.txn.protocol.errors import Unavailable

UNPACED_KEYS_MAX: Final = 128  # A lease with fewer keys needs no turn.
STRIPES_MAX: Final = 256
HASH_POSITIONS: Final = 1 << 16  # the values of the first two bytes of a row's hash


class KeysLeft(Unavailable):
    """A sweep has passed over keys in the ranges with these `group_ids`."""

    def __init__(self, group_ids: frozenset[int]) -> None:
        super().__init__("some keys of the lease are locked or unavailable; the cluster will try again")
        self.group_ids = group_ids


@dataclass(slots=True)
class Sweep:
    """One pass over a lease's attachment rows. It waits about `timeout` for a locked key or an unavailable range."""

    database: KvDatabase
    lease_id: int
    pacer: Pacer
    timeout: float
    _ranges_left: set[int] = field(default_factory=set)

    def run(self) -> Coro[None]:
        """Delete the keys that can be deleted. Raises KeysLeft, Aborted or Unavailable."""
        start, end = [COORDINATION_SPACE + bound for bound in attachment_span(self.lease_id)]
        rows, resume_key = yield from self._scan(start, end, UNPACED_KEYS_MAX)
        if resume_key == end:
            yield from self._delete(rows)
        else:
            yield from self._sweep_stripes(start, resume_key, end)
        if self._ranges_left:
            raise KeysLeft(frozenset(self._ranges_left))

    def _sweep_stripes(self, start: bytes, resume_key: bytes, end: bytes) -> Coro[None]:
        # The rows are in the order of hashes, so the first ones show how wide a stripe of about one page is.
        scanned = int.from_bytes(resume_key[len(start) :].ljust(2, b"\x00")[:2], "big")
        width = max(scanned * (BATCH_KEYS // UNPACED_KEYS_MAX), HASH_POSITIONS // STRIPES_MAX)
        bounds = [start + position.to_bytes(2, "big") for position in range(width, HASH_POSITIONS, width)]
        yield from Gather(tuple([self._sweep_stripe(*span) for span in pairwise([start, *bounds, end])]))

    def _sweep_stripe(self, start: bytes, end: bytes) -> Coro[None]:
        while start < end:
            start = yield from self.pacer.run(self._sweep_page(start, end), self.lease_id)

    def _sweep_page(self, start: bytes, end: bytes) -> Coro[bytes]:
        rows, resume_key = yield from self._scan(start, end, BATCH_KEYS)
        yield from self._delete(rows)
        return resume_key

    def _scan(self, start: bytes, end: bytes, limit: int) -> Coro[tuple[list[AttachmentRow], bytes]]:
        """Return a page of rows and its end. A lease that is not expired in the same snapshot has no rows."""
        snapshot = self.database.begin()
        record = unpack_record((yield from snapshot.get(record_key(self.lease_id))))
        if record is None or not record.expired:
            return [], end
        page = yield from read_page(snapshot, start, end, limit)
        return [row for row in page.rows if is_attachable(row[1]) and row[1] < ETCD_SPACE], page.resume_key

    def _delete(self, rows: list[AttachmentRow]) -> Coro[None]:
        """Delete keys, and then their rows. A key that is passed over keeps its row for the next sweep."""
        router = self.database.router
        keys = {key: (key, version, self.lease_id) for _, key, version in rows}
        keys_left = yield from BatchSender(router, self.timeout).send(TryDeleteAttached, keys.values())
        finished = [(row_key, version, 0) for row_key, key, version in rows if key not in keys_left]
        rows_left = yield from BatchSender(router, self.timeout).send(DeleteAttached, finished)
        for descriptor in map(router.range_cache.find, keys_left | rows_left):
            self._ranges_left.add(descriptor.group_id if descriptor else 0)
