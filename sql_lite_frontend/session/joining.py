"""Key-value calls in the open transaction of a session, such as those of queues, mappings and guards."""

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.session.result import sql_error
from argosy.sql.session.session import Session
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Aborted, Unavailable


def joined_transaction(session: Session) -> KvTransaction:
    """Return the open transaction. Raises SqlError if there is none, or if it has failed or is read-only."""
    if session.transaction is None or session.state is None:
        raise SqlError("25P01", "with autocommit, there is no transaction to take part in", hint="run BEGIN first")
    session.require_not_failed()
    session.state.require_writable()
    session.state.start_statement()
    session.note_result()
    return session.transaction


def run_joined[T](session: Session, transaction: KvTransaction, call: Coro[T]) -> Coro[T]:
    """Run a call on the `joined_transaction`. An error that ends the transaction does so as in a statement.

    One retry loop therefore serves both. The other errors of the call stay as they are.
    """
    if session.transaction is not transaction:
        raise SqlError("25P01", "the SQL transaction that this call belongs to has ended", hint="call join again")
    session.require_not_failed()
    try:
        return (yield from call)
    except (Aborted, Unavailable) as error:
        session.abort()
        raise sql_error(error) from error
