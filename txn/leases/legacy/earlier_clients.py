"""The work that a leader does for clients up to release 0.5.0, which know no names (rules E10 and E11)."""

from functools import partial
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Gather
from argosy.node.protocol.messages import Done
from argosy.node.protocol.versions import LEASE_NAMES_VERSION
from argosy.ranges.base.config import SCAN_BYTES_MAX, SCAN_ROWS_MAX
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, write_timeout
from argosy.txn.client.cluster_version import has_cluster_version
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.evaluation.export import Version
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.legacy.commands import NameIntents
from argosy.txn.leases.naming.batches import send_batches
from argosy.txn.leases.records import is_attachable
from argosy.txn.protocol.errors import HistoryCollected, Unavailable
from argosy.txn.protocol.lease_names import leases_named_by, window_of_row
from argosy.txn.protocol.replies import BelowSafePoint, PrewriteResponse, TimestampPushed
from argosy.txn.requests.export import ExportResponse, ExportVersions, ExportWithLeases
from argosy.txn.requests.large import LargeNamingPrewrite, LargePrewrite

CONCURRENT_HISTORIES: Final = 64
HISTORY_SECONDS: Final = RPC_TIMEOUT_SECONDS / 2  # A page should be complete before the client asks for it again.


def serve(database: KvDatabase, message: object) -> Coro[object]:
    """Return the reply to a request that a range cannot answer alone. Raises Aborted or Unavailable.

    Returns Done if it can after all, because the cluster has no names yet.
    """
    if isinstance(message, LargePrewrite):
        return (yield from _prewrite_with_names(database, message))
    assert isinstance(message, ExportVersions), "no other request needs this"
    if not (yield from has_cluster_version(database, LEASE_NAMES_VERSION, 0.0)):
        return Done()
    try:
        return (yield from _AttachmentExport(database, message).read())
    except HistoryCollected as error:
        return BelowSafePoint(error.safe_point)


def _prewrite_with_names(database: KvDatabase, prewrite: LargePrewrite) -> Coro[object]:
    """Prewrite attachment rows, and name the intents of their keys before the client can commit.

    The client prewrites in key order, so those intents exist or are on their way.
    """
    lease_by_key = leases_named_by(prewrite.writes)
    lease_ids = tuple([lease_by_key.pop(key, 0) for key, _, _ in prewrite.writes])
    result = yield from database.router.call(
        prewrite.writes[0][0],
        LargeNamingPrewrite(**prewrite.plain().as_dict(), lease_ids=lease_ids),
        database.timeout,
        follow_range_change=False,
        rpc_timeout=write_timeout(len(lease_ids)),
    )
    if result.reply is None or result.reply is MOVED:
        raise read_error(result)
    if type(result.reply) is PrewriteResponse:
        others = [(key, 0, lease_id) for key, lease_id in lease_by_key.items() if is_attachable(key)]
        try:
            yield from send_batches(database, partial(NameIntents, prewrite.txn_id), others)
        except Unavailable:  # This reply makes the client try again, unless another of its prewrites has failed.
            return TimestampPushed()
    return result.reply


class _Position(NamedTuple):
    """A place in the order of an export, which is by key and then newest first."""

    key: bytes
    age: int = 0

    @classmethod
    def at(cls, key: bytes, ts: int) -> "_Position":
        return cls(key, TIMESTAMP_MAX - ts)

    @property
    def resume_ts(self) -> int:
        return TIMESTAMP_MAX - self.age if self.age else 0


class _AttachmentExport:
    """One page of attachment rows, as if each keeping write had rewritten its key's row.

    The client's restore takes a version for permanent unless a row has its timestamp. Each read that stops early lowers
    `_end`, and the page has all versions below that.
    """

    def __init__(self, database: KvDatabase, request: ExportVersions) -> None:
        self._database = database
        self._request = request
        self._end = _Position(request.end)
        self._values: dict[_Position, bytes | None] = {}

    def read(self) -> Coro[ExportResponse]:
        request = self._request
        page = yield from self._export(request)
        rows = page.versions
        self._values = {_Position.at(row_key, ts): key for row_key, ts, key in rows}
        self._end = _Position.at(rows[-1][0], rows[-1][1] - 1) if page.resume_ts else _Position(page.resume_key)
        if request.after:  # A row that has not changed may have a key that has.
            earlier = yield from self._export(request.replace(after=0, read_ts=request.after, start_ts=0))
            self._end = min(self._end, _Position(earlier.resume_key))
            rows += earlier.versions
        yield from self._add_kept(rows)
        return self._response()

    def _export(self, request: ExportVersions) -> Coro[ExportResponse]:
        query = ExportWithLeases(**request.as_dict())
        result = yield from self._database.router.call(query.start, query, self._database.timeout)
        if type(result.reply) is BelowSafePoint:
            raise HistoryCollected(result.reply.safe_point)
        if type(result.reply) is not ExportResponse:
            raise read_error(result)
        return result.reply

    def _add_kept(self, rows: tuple[Version, ...]) -> Coro[None]:
        key_by_row = {row_key: key for row_key, _, key in rows if key and window_of_row(row_key, key)}
        keys = sorted(set(key_by_row.values()))
        snapshot = self._database.read_at(self._request.read_ts)
        try:
            newest = dict(zip(keys, (yield from read_leases(snapshot, keys)), strict=True))
        finally:
            snapshot.rollback()
        if self._request.after:
            # A kept version is newer than some version of its row. The oldest of those comes last.
            attached_at = {row_key: max(ts, self._request.after) for row_key, ts, _ in rows}
            yield from self._add_histories(
                [(row, key) for row, key in sorted(key_by_row.items()) if not 0 < newest[key][0] <= attached_at[row]]
            )
            return
        for position in [each for each in self._values if each.key in key_by_row]:
            key = key_by_row[position.key]
            version, lease_id = newest[key]
            if lease_id == window_of_row(position.key, key):
                self._values[_Position.at(position.key, version)] = self._values.pop(position)

    def _add_histories(self, rows: list[tuple[bytes, bytes]]) -> Coro[None]:
        """Add as many histories as time and space allow, because the next page reads all remaining rows again."""
        now = self._database.router.now
        deadline = now() + HISTORY_SECONDS
        done = 0
        while done < len(rows) and (position := _Position(rows[done][0])) < self._end:
            if len(self._values) > 2 * SCAN_ROWS_MAX or (done > 1 and now() >= deadline):
                self._end = position
                return
            count = CONCURRENT_HISTORIES if done else 1  # The first history alone may fill many pages.
            yield from Gather(tuple([self._add_history(*row) for row in rows[done : done + count]]))
            done += count

    def _add_history(self, row_key: bytes, key: bytes) -> Coro[None]:
        start_ts = self._request.start_ts if row_key == self._request.start else 0
        history = yield from self._export(self._request.replace(start=key, end=key + b"\x00", start_ts=start_ts))
        window = window_of_row(row_key, key)
        self._values.update({_Position.at(row_key, ts): key for _, ts, lease_id in history.kept if lease_id == window})
        if history.resume_ts:
            self._end = min(self._end, _Position.at(row_key, history.resume_ts))

    def _response(self) -> ExportResponse:
        versions: list[Version] = []
        size = 0
        for position in sorted([each for each in self._values if each < self._end]):
            if size >= SCAN_BYTES_MAX:
                self._end = position if self._request.after else _Position(position.key)
                break
            key = self._values[position]
            versions.append((position.key, position.resume_ts, key))
            size += len(position.key) + len(key or b"")
        return ExportResponse(tuple(versions), size, self._end.key, self._end.resume_ts)
