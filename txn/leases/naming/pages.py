"""The reading of a sweep's attachment rows, past those whose transactions are undecided (rule E12)."""

from contextlib import suppress
from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.coroutine import Coro, Spawn
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import SCAN_BYTES_MAX
from argosy.ranges.routing.router import RPC_TIMEOUT_SECONDS, Router
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.client.errors import read_error
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.evaluation.read import scan_span
from argosy.txn.leases.naming.batches import BATCH_KEYS
from argosy.txn.leases.records import AttachmentRow
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.validation import require
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.shapes import WrappingQuery


class AttachmentPage(Message, frozen=True, tag=Tag.ATTACHMENT_PAGE):
    """The rows below `resume_key`, and one key of each transaction whose intents were passed over."""

    rows: tuple[AttachmentRow, ...]
    resume_key: bytes
    undecided: tuple[bytes, ...]


class PeekAttachments(WrappingQuery, Message, frozen=True, tag=Tag.PEEK_ATTACHMENTS):
    """A query for an AttachmentPage. It waits for no write, so it may miss rows, which the transaction of E6 finds."""

    query: ScanRequest
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the scan."""
        self.query.check()
        require(not self.query.reverse and self.query.limit <= BATCH_KEYS, "a sweep reads small, ascending pages")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer:
        """Scan from one intent to the next."""
        query = self.query
        start, end = query.start, min(query.end, machine.end)
        rows: list[AttachmentRow] = []
        undecided: dict[bytes, bytes] = {}
        request.keys_scanned = 0
        bytes_left = SCAN_BYTES_MAX
        while start < end and bytes_left > 0 and (limit := query.limit - request.keys_scanned) > 0:
            versions: list[int] = []
            part = scan_span(machine, start, end, query.read_ts, limit, bytes_left, False, versions)
            rows += [(*row, version) for row, version in zip(part.rows, versions, strict=True)]
            request.keys_scanned += part.keys_scanned
            start = part.resume_key or end
            if part.intent is None:
                break
            undecided[part.intent.txn_id] = part.intent.key
            bytes_left -= sum([len(value) for _, value in part.rows])
        return Answer(AttachmentPage(tuple(rows), start, tuple(undecided.values())))


def read_page(snapshot: KvTransaction, start: bytes, end: bytes, limit: int) -> Coro[AttachmentPage]:
    """Read a page, and have the intents in it resolved for the next sweep. Raises Aborted or Unavailable."""
    database = snapshot.database
    scan = ScanRequest(start, end, snapshot.start_ts, limit, 0, False)
    result = yield from database.router.call(start, PeekAttachments(scan), database.timeout)
    if type(result.reply) is not AttachmentPage:
        raise read_error(result)
    for key in result.reply.undecided:
        yield Spawn(_resolve(database.router, key, scan.read_ts))
    return result.reply


def _resolve(router: Router, key: bytes, read_ts: int) -> Coro[None]:
    with suppress(*OPERATION_ERRORS):
        yield from router.call(key, ReadRequest((key,), read_ts), RPC_TIMEOUT_SECONDS)
