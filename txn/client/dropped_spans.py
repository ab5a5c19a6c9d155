"""The step that a client takes on the spans of SQL storage that it has dropped."""

from collections.abc import Sequence

from argosy.node.base.coroutine import Coro
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.errors import read_error
from argosy.txn.protocol.drop_markers import prefix_span
from argosy.txn.protocol.replies import GcResponse
from argosy.txn.requests.clear import PushWriters


def push_writers(database: KvDatabase, prefixes: Sequence[bytes]) -> Coro[None]:
    """Keep open transactions from committing to dropped storage below the timestamp of its drop (rule DR5)."""
    for start, end in map(prefix_span, prefixes):
        while start < end:
            result = yield from database.router.call(start, PushWriters(start, end), database.timeout)
            if type(result.reply) is not GcResponse:
                raise read_error(result)
            start = result.reply.resume_key or end
