"""The conversion of the keys that were attached below cluster version 15, whose versions name no lease (rule E13)."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Send, Sleep, Spawn
from argosy.node.base.permissions import Permission
from argosy.node.protocol.messages import Done, GroupNotFound, NotLeader
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import ATTACHMENT_PREFIX, INTENT_SUFFIX, decode_key, encode_key, key_weight
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, GetClusterStatus
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS
from argosy.ranges.state.mvcc import decode_intent, intent_lease
from argosy.ranges.state.requests import RangeCommand, RangeQuery
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.client.database import KvDatabase
from argosy.txn.leases.records import CONVERSION_KEY, CONVERTED, attachment_lease_id, is_attachable
from argosy.txn.leases.table import table_of
from argosy.txn.protocol.errors import OPERATION_ERRORS, Unavailable
from argosy.txn.requests.shapes import AtSpanStart
lazy from argosy.node.base.footprint import Footprint, ScanWindow
lazy from argosy.txn.client.errors import read_error
lazy from argosy.txn.leases.legacy.commands import NameAttached
lazy from argosy.txn.leases.naming.batches import BATCH_KEYS, Attachment, send_batches
lazy from argosy.txn.protocol.validation import require

LEASE_NAMES_VERSION: Final = 15  # A node that has stored this cluster version writes no row without a name.
CONVERTED_PAGES_AT_OPEN: Final = 4
CONVERSION_PAUSE_SECONDS: Final = 0.02  # between two pages
CONVERSION_RETRY_SECONDS: Final = 5.0


class ConversionPosition(Message, frozen=True, tag=Tag.CONVERSION_POSITION):
    """The range key below which all attachment rows and their keys are named. It is empty before the first page."""

    position: bytes


class ReadConversion(RangeQuery, Message, frozen=True, tag=Tag.READ_CONVERSION):
    """A query for the ConversionPosition, which also starts a conversion that is due."""

    permission: ClassVar[Permission] = "user"

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the position is stored in [start, end)."""
        return start <= CONVERSION_KEY < end

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Return the position."""
        position = machine.mvcc.get_deadline(CONVERSION_KEY) or b""
        table = table_of(machine)
        if position != CONVERTED and table is not None:
            table.ensure_reaper()
        return Answer(ConversionPosition(position))


class AdvanceConversion(RangeCommand, Message, frozen=True, tag=Tag.ADVANCE_CONVERSION):
    """A command that raises the position. The reply is Done."""

    position: bytes
    row_count: ClassVar[int] = 1

    def check(self) -> None:
        """Validate the position."""
        require(ATTACHMENT_PREFIX <= self.position <= CONVERTED, "a conversion must stand among the attachment rows")

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the position is stored in [start, end)."""
        return start <= CONVERSION_KEY < end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal:
        """Propose the command."""
        return machine.propose(request)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Store the position, unless another node has come further."""
        machine.mvcc.set_deadline(CONVERSION_KEY, max(self.position, machine.mvcc.get_deadline(CONVERSION_KEY) or b""))
        return ApplyResult(Done())


class UnnamedRows(Message, frozen=True, tag=Tag.UNNAMED_ROWS):
    """The range key, the value and the version of each attachment row below `resume_key` that names no lease."""

    rows: tuple[tuple[bytes, bytes, int], ...]
    resume_key: bytes


class FindUnnamed(AtSpanStart, RangeQuery, Message, frozen=True, tag=Tag.FIND_UNNAMED):
    """A query for one page of UnnamedRows. It reads the newest versions, and passes no intent without a name."""

    start: bytes
    needs_timestamp: ClassVar[bool] = True
    is_long: ClassVar[bool] = True

    def check(self) -> None:
        """Validate the key."""
        require(ATTACHMENT_PREFIX <= self.start < CONVERTED, "a conversion must stand among the attachment rows")

    def footprint(self) -> Footprint:
        """Return the rows of the page."""
        return Footprint(windows=(ScanWindow(self.start, CONVERTED, BATCH_KEYS),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the page once the writes that were admitted before the request have been applied."""
        mvcc = machine.mvcc
        end = min(machine.end, CONVERTED)
        if blocked := machine.active_leader_state.first_blocked_key(self.start, end, request.ts):
            return machine.wait_for_write(blocked)
        rows = []
        request.keys_scanned = 0
        for prefix, suffix, row in mvcc.scan_keys(encode_key(self.start), encode_key(end)):
            key = decode_key(prefix)
            if request.keys_scanned >= BATCH_KEYS:
                end = key
                break
            request.keys_scanned += key_weight(row)
            if suffix == INTENT_SUFFIX and not intent_lease(header := mvcc.intent_header(prefix, row)):
                return machine.wait_for_intent(decode_intent(key, header))
            version, lease_id = mvcc.get_lease(prefix, TIMESTAMP_MAX)
            if version and not lease_id:
                rows.append((key, mvcc.get_versioned(prefix, version)[0] or b"", version))
        return Answer(UnnamedRows(tuple(rows), end))


class Converter:
    """A node's share of the conversion. `database` returns the node's own client."""

    def __init__(self, database: Callable[[], KvDatabase]) -> None:
        self._database = database
        self._is_started = False
        self._is_complete = False

    def convert_at_open(self) -> Coro[bool]:
        """Convert a few pages, and return whether none is left. Raises Unavailable."""
        for _ in range(CONVERTED_PAGES_AT_OPEN):
            self._is_complete = self._is_complete or (yield from convert_page(self._database()))
        return self._is_complete

    def start(self) -> Coro[None]:
        """Convert the rest in the background."""
        if not self._is_started:
            self._is_started = True
            yield Spawn(self._run())

    def _run(self) -> Coro[None]:
        while not self._is_complete:
            pause = CONVERSION_RETRY_SECONDS
            with suppress(*OPERATION_ERRORS):
                self._is_complete = yield from convert_page(self._database())
                pause = CONVERSION_PAUSE_SECONDS
            yield Sleep(pause)


def conversion_position(database: KvDatabase) -> Coro[bytes]:
    """Return the position, which is CONVERTED in the end. Raises Unavailable."""
    result = yield from database.router.call(CONVERSION_KEY, ReadConversion(), database.timeout)
    if type(result.reply) is not ConversionPosition:
        raise read_error(result)
    return result.reply.position


def convert_page(database: KvDatabase) -> Coro[bool]:
    """Convert the next page, and return whether none is left. Several nodes may do this at once. Raises Unavailable."""
    router = database.router
    position = yield from conversion_position(database)
    if position == CONVERTED:
        return True
    if not position:
        yield from _require_informed_nodes(database)
        position = ATTACHMENT_PREFIX
    result = yield from router.call(position, FindUnnamed(position), database.timeout)
    page = result.reply
    if type(page) is not UnnamedRows:
        raise read_error(result)
    rows = [(row_key, version, attachment_lease_id(row_key[1:])) for row_key, _, version in page.rows]
    keys: dict[bytes, Attachment] = {}  # Of several rows with one key, only the newest can attach it.
    for row_key, key, version in sorted(page.rows, key=lambda row: row[2]):
        if is_attachable(key):
            keys[key] = key, version, attachment_lease_id(row_key[1:])
    yield from send_batches(database, NameAttached, keys.values())
    yield from send_batches(database, NameAttached, rows)
    result = yield from router.call(CONVERSION_KEY, AdvanceConversion(page.resume_key), database.timeout)
    if type(result.reply) is not Done:
        raise read_error(result)
    return page.resume_key == CONVERTED


def _require_informed_nodes(database: KvDatabase) -> Coro[None]:
    """Raise Unavailable unless every member has stored the cluster version, and so admits no row without a name.

    A node that has not stored it answers the query with Busy, before it looks for the range (rule UP1).
    """
    router = database.router
    status = yield from router.call_pd(GetClusterStatus(), database.timeout)
    descriptor = yield from router.locate(CONVERSION_KEY, database.timeout)
    if not isinstance(status, ClusterStatusResponse) or descriptor is None:
        raise Unavailable("the placement driver did not list the nodes in time")
    for node, versions in status.upgrade.nodes:
        if versions.version < LEASE_NAMES_VERSION:
            reply = yield Send(
                node, descriptor.group_id, descriptor.range_version, ReadConversion(), RPC_TIMEOUT_SECONDS
            )
            if not isinstance(reply, (ConversionPosition, NotLeader, GroupNotFound)):
                raise Unavailable(f"node {node} has not confirmed cluster version {LEASE_NAMES_VERSION}")
