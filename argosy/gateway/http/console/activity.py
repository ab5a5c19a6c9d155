"""The document of the console's page of sessions and statements. It is read only while someone views the page."""

from typing import Final

from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.feed import Document
from argosy.node.base.clock import wall_time
from argosy.runtime.monitoring.activity import read_activity
from argosy.txn.protocol.errors import Unavailable

FRESH_SECONDS: Final = 1.5
SESSIONS_MAX: Final = 200
STATEMENTS_MAX: Final = 100


def activity_query(gateway: Gateway) -> SharedQuery[Document]:
    """Return the query that all viewers share. Statements are normalized, because the console shows no values."""

    async def read() -> Document:
        try:
            activity = await gateway.run(read_activity(gateway.database.router, normalized=True))
        except Unavailable as error:
            return Document({"error": str(error)})
        document = activity.to_json(SESSIONS_MAX, STATEMENTS_MAX)
        return Document({"time": wall_time(), "node": gateway.config.node, **document})

    return SharedQuery(read, FRESH_SECONDS)
