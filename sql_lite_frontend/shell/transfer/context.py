"""The parts of the shell that `.import` and `.export` use."""

from collections.abc import Callable, Iterator
from typing import Any

from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro
from argosy.node.base.records import Record
from argosy.sql.base.rows import Rows
from argosy.sql.session.result import Result
from argosy.sql.session.session import Session, SqlEngine
from argosy.sql.shell.console.pager import Screen
from argosy.sql.storage.catalog import Table


class TransferContext(Record):
    """The session, output and callbacks that the shell passes to one import or export."""

    engine: SqlEngine
    session: Session
    screen: Screen
    clock: Clock
    run: Callable[[Coro[Any]], Any]  # Runs a coroutine to completion, unless Ctrl-C cancels it.
    batches: Callable[[Result], Iterator[Rows]]  # Fetches the rows of a result, batch by batch.
    raise_if_cancelled: Callable[[], None]  # Raises SQLSTATE 57014 if the user has pressed Ctrl-C.
    committed_tables: Callable[[], dict[str, Table]]  # Reads the tables by name, in a new transaction.
