"""Commands: the runs of statements that write or that call stored code (rules S1 and S2)."""

from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.writes.events import EventQueue
from argosy.sql.executor.writes.numbers import ChangeTracker
from argosy.sql.planner.plan import NO_PLAN, PreparedPlan
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.transaction import SqlTransaction
from argosy.txn.client.savepoint import Savepoint


class Command:
    """One run of a statement, as a context manager.

    1. `reader` shows the writes of the commands below `number`, and no others.
    2. `trackers` holds one for each table that the statement writes, by id, if anything else can write meanwhile.
    3. Stored code must not change the definitions of `tables`.
    """

    def __init__(
        self,
        state: TransactionState,
        schema: Schema,
        prepared: PreparedPlan = NO_PLAN,
        queue: EventQueue | None = None,
        reader: SqlTransaction | None = None,
    ) -> None:
        """Prepare a command. The action of a foreign key passes the `queue` of the statement that has caused it.

        A query of code that is not volatile passes the `reader` of its caller.
        """
        self._reader = reader
        self._savepoint: Savepoint | None = None  # The first command of a statement shares that of the statement.
        self.state = state
        self.schema = schema
        self.prepared = prepared
        self.tables = prepared.tables
        self.queue = queue or EventQueue()
        self.trackers: dict[int, ChangeTracker] = {}

    def __enter__(self) -> "Command":
        state = self.state
        transaction = state.transaction
        savepoint = transaction.state.writes.savepoint
        if savepoint is None or transaction.loading or not savepoint.is_present_state(savepoint):
            savepoint = self._savepoint = transaction.open_savepoint()
        self._outer_trackers = len(state.numbers.trackers)
        state.numbers.latest += 1
        self.number = state.numbers.latest
        self._start = savepoint
        self._loading = transaction.loading
        state.statement.commands.append(self)
        if self.prepared.runs_code or len(self.prepared.targets) > 1:
            for table in {each.id: each for each in self.prepared.targets}.values():
                self.trackers[table.id] = self.track(table)
        return self

    def __exit__(self, error_type: object, error: BaseException | None, traceback: object) -> None:
        state = self.state
        innermost = state.statement.commands.pop()
        assert innermost is self, "commands must end in the reverse order of their start"
        if state.numbers.trackers:
            self.stop_tracking()
        if self._savepoint is not None:
            state.transaction.release_savepoint(self._savepoint)

    @property
    def reader(self) -> SqlTransaction:
        """The transaction as it was when the command began. Most writes of one row never need this view."""
        if self._reader is None:
            self._reader = self.state.transaction.as_of(self._start)
            self._reader.loading = self._loading
        return self._reader

    def track(self, table: Table) -> ChangeTracker:
        """Return a tracker of the changes to a table from now on."""
        tracker = ChangeTracker(table.id, self.state.numbers, self.state.transaction.database.limits)
        self.state.numbers.trackers.append(tracker)
        return tracker

    def stop_tracking(self) -> None:
        """Drop the trackers, because the statement has written its last row."""
        del self.state.numbers.trackers[self._outer_trackers :]
