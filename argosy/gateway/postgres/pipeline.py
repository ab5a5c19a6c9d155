"""The further executions of a statement that a client has sent ahead, as `executemany` does."""

from collections.abc import Iterable

from argosy.gateway.postgres import framing
from argosy.gateway.postgres import frontend_messages as frontend
from argosy.gateway.postgres.formats import Formats
from argosy.gateway.postgres.framing import Message
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.postgres.statements import Prepared

ROWS_AHEAD_MAX = 256
BYTES_AHEAD_MAX = 256 << 10


def rows_ahead(prepared: Prepared, messages: Iterable[Message], session: PostgresSession, formats: Formats) -> Rows:
    """Return the parameters of the next messages, as long as they only run `prepared` in the unnamed portal."""
    rows, size = Rows(), 0
    bound: Row | None = None
    for kind, body in messages:
        if not isinstance(body, bytes) or len(rows) == ROWS_AHEAD_MAX or (size := size + len(body)) > BYTES_AHEAD_MAX:
            break
        if kind == framing.BIND and bound is None:
            try:
                bind = frontend.read_bind(body, formats.encoding)
                if bind.portal or session.statement(bind.statement) is not prepared:
                    break
                bound = formats.parameters(prepared, bind.parameter_formats, bind.values)
            except SqlError:  # The Bind reports it in its turn.
                break
        elif kind == framing.EXECUTE and body == frontend.ALL_OF_UNNAMED and bound is not None:
            rows.append(bound)
            bound = None
        elif (kind, body) != (framing.DESCRIBE, frontend.UNNAMED_PORTAL):
            break
    return rows
