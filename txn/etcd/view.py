"""The etcd keys at one timestamp, overlaid with the writes of the request that reads them."""

from collections.abc import Iterable, Sequence
from typing import Final

from argosy.node.base.coroutine import Coro, Gather
from argosy.txn.client.reads.read_ahead import scan_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.etcd.counts import RemainingCounts
from argosy.txn.etcd.errors import InvalidRequest
from argosy.txn.etcd.model import KeyValue
from argosy.txn.etcd.rows import PENDING, is_storable, span_of, unpack
from argosy.txn.evaluation.etcd import ENVELOPE_BYTES
from argosy.txn.protocol.config import TRANSACTION_KEYS_MAX
from argosy.txn.protocol.replies import VersionedResponse
from argosy.txn.requests.read import ScanRequest
from argosy.txn.requests.versioned import ScanHeads, VersionedRead

CONCURRENT_READS: Final = 32
PREFETCH_KEYS_MAX: Final = 256
PAGES_AHEAD_MAX: Final = 2  # A gateway serves many lists at once.


class View:
    """The reads and writes of one attempt.

    1. `stored` caches the point reads. None stands for a missing key.
    2. `writes` holds each written key's new state or None, and the revision of its stored value or 0. The transaction
       gets them only at the end, because an own write has no revision yet.
    3. Only the view of a request that cannot write has `counts`, because they leave keys out of the read set.
    """

    def __init__(self, transaction: KvTransaction, counts: RemainingCounts | None = None) -> None:
        self.transaction, self.counts = transaction, counts
        self.stored: dict[bytes, KeyValue | None] = {}
        self.writes: dict[bytes, tuple[KeyValue | None, int]] = {}

    def get(self, key: bytes) -> Coro[KeyValue | None]:
        """Return a key, or None."""
        if key in self.writes:
            return self.writes[key][0]
        if key not in self.stored and is_storable(key):
            row, commit_ts = yield from self.transaction.get_versioned(key)
            self.stored[key] = None if row is None else unpack(key, row, commit_ts)
        return self.stored.get(key)

    def prefetch(self, keys: Iterable[bytes]) -> Coro[None]:
        """Read a bounded number of keys in parallel, so that `get` need not wait for each."""
        wanted = list(dict.fromkeys(keys))[: max(0, PREFETCH_KEYS_MAX - len(self.stored))]
        if len(wanted) > 1:
            yield from self.read_all(wanted)

    def read_all(self, keys: list[bytes]) -> Coro[None]:
        """Read distinct keys into `stored`."""
        missing = [key for key in keys if key not in self.stored]
        yield from self.transaction.ensure_start_ts()
        for offset in range(0, len(missing), CONCURRENT_READS):
            yield from Gather(tuple([self.get(key) for key in missing[offset : offset + CONCURRENT_READS]]))

    def write(self, key: bytes, new: KeyValue | None, old: KeyValue | None) -> None:
        """Replace `old`, which this view has returned, with `new`. None stands for a missing key."""
        if key in self.writes:
            self.writes[key] = new, self.writes[key][1]
            return
        if len(self.writes) >= TRANSACTION_KEYS_MAX:
            raise InvalidRequest(
                f"argosy: a request can change at most {TRANSACTION_KEYS_MAX} keys; delete the range in parts"
            )
        self.writes[key] = new, 0 if old is None else old.mod_revision

    @property
    def revision(self) -> int:
        """PENDING if anything has been written, and otherwise 0."""
        return PENDING if self.writes else 0


class Cursor:
    """A reader of the keys within etcd's bounds, in ascending pages of about 1 MiB at most.

    Without `with_values`, the ranges send only the envelopes, so a key may lack its value. `row_sizes` then has the
    stored sizes for the last page, if the view has no writes.
    """

    def __init__(self, view: View, key: bytes, range_end: bytes, with_values: bool) -> None:
        self.with_values = with_values
        self.row_sizes: Sequence[int] = ()
        self._view = view
        self._single_key = key if not range_end and (with_values or key in view.stored) else None
        self._start, self._end = span_of(key, range_end) if self._single_key is None else (key, None)
        self._has_read = False
        self.is_done = self._end is not None and self._start >= self._end

    def next_page(self, limit: int = 0) -> Coro[list[KeyValue]]:
        """Return the next keys, which may be none. `limit`, unless it is 0, says how many are worth reading."""
        if self._single_key is not None:
            self.is_done = True
            kv = yield from self._view.get(self._single_key)
            return [] if kv is None else [kv]
        transaction, writes = self._view.transaction, self._view.writes
        first, last = transaction.range_bound(self._start), transaction.database.keyspace.range_bound(self._end)
        wrap = VersionedRead if self.with_values else _scan_heads
        reply = yield from transaction.state.scan(
            first, last, limit, reverse=False, wrap=wrap, pages_max=PAGES_AHEAD_MAX
        )
        assert isinstance(reply, VersionedResponse), "the scan is versioned"
        stored = scan_of(reply)
        rows, resume_key = stored.rows, None if stored.resume_key == last else stored.resume_key
        transaction.state.reads.record_span(first, resume_key or last, len(rows))
        if not self.with_values:
            self.row_sizes = reply.sizes or [len(row) for _, row in rows]
        page = [unpack(key[1:], row, commit_ts) for (key, row), commit_ts in zip(rows, reply.versions, strict=True)]
        start, end = self._start, self._end if resume_key is None else resume_key[1:]
        self.is_done, self._start, self._has_read = resume_key is None, end or b"", True
        if not writes:
            return page
        own = [new for key, (new, _) in writes.items() if new and start <= key and (end is None or key < end)]
        return sorted([kv for kv in page if kv.key not in writes] + own, key=_key_of)

    def count_rest(self) -> Coro[int]:
        """Return the number of keys that have not been read."""
        view = self._view
        if not self.is_done and self._single_key is None and not view.writes:
            if self._has_read and view.counts is not None:
                return (yield from view.counts.count(view.transaction, self._start, self._end))
            return (yield from view.transaction.count(self._start, self._end))
        count, self.with_values = 0, False
        while not self.is_done:
            count += len((yield from self.next_page()))
        return count


def _scan_heads(scan: ScanRequest) -> VersionedRead:
    return ScanHeads(scan, ENVELOPE_BYTES)


def _key_of(kv: KeyValue) -> bytes:
    return kv.key
