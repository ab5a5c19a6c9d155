"""The last work of a sync database before its driver stops, such as revoking the connection's shared lease."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from argosy.api.sync import Database
from argosy.node.base.errors import NodeError
from argosy.node.drivers.blocking import BlockingDriver
from argosy.txn.client.database import KvDatabase


@contextmanager
def open_database(core: KvDatabase, driver: BlockingDriver) -> Iterator[Database]:
    """Yield the database, and at the end run `ConnectionContext.on_close`.

    That work is optional. It is skipped if the driver has stopped, or if a finalizer closes the database during a call.
    """
    try:
        yield Database(core, driver)
    finally:
        if core.context.on_close:
            with suppress(NodeError, RuntimeError):
                driver.run(core.context.close())
