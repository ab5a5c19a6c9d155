"""The signal that starts a statement again. sql_lite_frontend/session/statement_runs.py handles it."""

from typing import NamedTuple

from argosy.sql.executor.session_state import OpenResults
from argosy.sql.storage.catalog import Table
from argosy.txn.contention.modes import PREFIX_EXCLUSIVE, Mode


class StaleSnapshot(NamedTuple):
    """The need for a newer snapshot, after a lock on `table` if that is set."""

    table: Table | None = None
    mode: Mode = PREFIX_EXCLUSIVE


class OpenCursors(NamedTuple):
    """The need to compute the rest of earlier `results`, which must not see what the statement's functions write."""

    results: OpenResults


class Restart(Exception):
    """The signal that a statement must be undone, and run again once its `reason` has been removed."""

    def __init__(self, reason: StaleSnapshot | OpenCursors) -> None:
        self.reason = reason
