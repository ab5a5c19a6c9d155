"""The checks that one engine has to run. It has no task of its own, so its transactions begin with a few steps."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from copy import copy
from functools import partial
from math import inf
from weakref import WeakValueDictionary

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.executor.session_state import SessionState
from argosy.sql.executor.statistics.cache import PATIENCE_SECONDS, RETRY_SECONDS
from argosy.sql.storage.descriptors import Table
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import OPERATION_ERRORS
lazy from argosy.sql.executor.validity.comparison import IndexVerification, Progress, RowComparison
lazy from argosy.sql.executor.validity.steps import (
    Step,
    claimed_step,
    forget_differing_rows,
    next_step,
    unchecked_indexes,
)

FIRST_STEPS = 96  # These finish a small table at once, and let a short run make progress on a large one.
LATER_STEPS = 4
PAUSE_FACTOR = 4  # the time between two rounds of steps, as a multiple of their duration
TIMEOUT_SHARE = 0.25  # the part of `statement_timeout` after which a round ends
Warn = Callable[[str], None]


def needs_check(table: Table, takes_over: bool) -> bool:
    """Return whether a table has `unchecked_indexes`, or constraints whose stored progress has to be read."""
    with suppress(SqlError):  # This client may lack the parser of a stored text.
        has_rules = table.checks or [each for each in table.columns if each.generated]
        return bool(unchecked_indexes(table, takes_over) or (has_rules and RowComparison(table).texts))
    return False


class CheckSchedule:
    """`pending` holds the names of the tables to check, and `verifications` the comparisons that writes have needed."""

    def __init__(self, database: KvDatabase, now: Callable[[], float]) -> None:
        self.pending: dict[str, None] = {}
        self.verifications: dict[tuple[int, int], IndexVerification] = {}  # by table id and index id
        self._database = database
        self._now = now
        self._is_embedded = bool(database.router.local_node)
        self._noted: WeakValueDictionary[str, Table] = WeakValueDictionary()
        self._steps = FIRST_STEPS
        self._due_at = -inf
        self._failures = 0

    def note(self, tables: Iterable[Table | None]) -> bool:
        """Add the tables that need a check, and return whether there is a new one."""
        count = len(self.pending)
        for table in tables:
            if table and self._noted.get(table.name) is not table:
                self._noted[table.name] = table
                if needs_check(table, self._is_embedded):
                    self.pending[table.name] = None
        return len(self.pending) > count

    def advance(self, session: SessionState) -> Coro[bool]:
        """Run the steps that are due, and return whether they have changed the catalog. A failure only delays them."""
        started_at = self._now()
        if not self.pending or started_at < self._due_at:
            return False
        seconds = TIMEOUT_SHARE * session.settings.statement_timeout or inf
        database = copy(self._database)
        database.timeout = min(database.timeout, PATIENCE_SECONDS, seconds)
        self._due_at = inf
        self._failures += 1  # The statement's timeout and a user who may only read count too.
        pause = RETRY_SECONDS * self._failures
        steps: list[Step] = []
        try:
            with suppress(*OPERATION_ERRORS):
                while self.pending and len(steps) < self._steps and self._now() - started_at < seconds:
                    name = next(iter(self.pending))
                    steps.append((yield from self._step(database, name, self._is_embedded, session.warn)))
                pause = PAUSE_FACTOR * (self._now() - started_at) if self.pending else 0.0
                self._failures = 0
        finally:
            self._due_at = self._now() + pause
            self._steps = LATER_STEPS if self.pending else FIRST_STEPS
        return any(each.changes_catalog for each in steps)

    def advance_now(self, session: SessionState) -> Coro[None]:
        """Run a round of steps without waiting for the end of the pause, unless another session is running one."""
        if self._due_at < inf:
            self._due_at = -inf
            yield from self.advance(session)

    def compare_page(self, table: Table, prefix: bytes) -> Coro[Progress | None]:
        """Advance the check of the index at `prefix` for a write. Returns None if the write must compare it alone."""
        database = copy(self._database)
        database.timeout = min(database.timeout, PATIENCE_SECONDS)
        with suppress(*OPERATION_ERRORS):
            return (yield from database.run(partial(claimed_step, table.name, prefix)))
        return None

    def finish(self, table: Table, warn: Warn) -> Coro[None]:
        """Check a table to the end, including the indexes that a process with other data has recorded."""
        database = self._database
        try:
            yield from database.run(partial(forget_differing_rows, table))
            step = yield from self._step(database, table.name, True, warn)
            while not step.is_last:  # Two processes must not take an index from each other forever.
                step = yield from self._step(database, table.name, False, warn)
        except OPERATION_ERRORS as error:
            warn(f"could not check the indexes and constraints of a table, so run ANALYZE again: {error}")

    def _step(self, database: KvDatabase, name: str, takes_over: bool, warn: Warn) -> Coro[Step]:
        self.pending.pop(name, None)
        self.pending[name] = None  # Tables take turns, so that one whose range is down holds up no other.
        try:
            step = yield from database.run(partial(next_step, name, takes_over))
        except SqlError as error:
            if error.state != "0A000":  # This client cannot read the table's present definition.
                raise
            step = Step(is_last=True)
        if step.is_last:
            self.pending.pop(name, None)
        for each in step.warnings:
            warn(each)
        return step
