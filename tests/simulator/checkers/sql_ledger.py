"""A checker for the tables of the `sql` workload: the accounts, the log of transfers, and its archive.

In every snapshot, each balance must follow from the rows of the log and the archive. An acknowledged transfer must be
in exactly one of the two, and no two rows of the log may have the same value in the unique column `seat`.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from argosy.testing.checkers.history import Operation, Outcome, Violation
from tests.simulator.checkers.sets_counters import SetAdd, SetChecker, SetRead

TRANSFER_SET = b"the log"
LedgerRow = tuple[int, ...]


@dataclass(frozen=True, slots=True)
class LedgerRead(Operation):
    """An atomic read of all three tables.

    Accounts are (id, balance, transfers sent), and transfers are (id, source, target, amount). Rows of the log also
    have the seat. A negative id denotes the same transfer as its absolute value.
    """

    accounts: Sequence[LedgerRow]
    log: Sequence[LedgerRow]
    archive: Sequence[LedgerRow]

    def describe(self) -> str:
        """Describe the number of rows in each table."""
        return f"read {len(self.accounts)} accounts, {len(self.log)} log rows, {len(self.archive)} archived rows"


@dataclass(frozen=True, slots=True)
class LedgerError(Operation):
    """An error that the workload detected itself."""

    message: str

    def describe(self) -> str:
        """Return the message."""
        return self.message


class LedgerChecker:
    """A checker of transfers (`SetAdd` to `TRANSFER_SET`), reads and workload errors.

    Every account starts with `initial_balance` and no transfers. The last read must begin after all transfers have
    ended.
    """

    def __init__(self, accounts: int, initial_balance: int) -> None:
        self._accounts = accounts
        self._initial_balance = initial_balance
        self._transfers = SetChecker()
        self._errors: list[tuple[str, Operation]] = []
        self._read_count = 0

    def record(self, operation: SetAdd | LedgerRead | LedgerError) -> None:
        """Record a finished operation. Failed reads are ignored."""
        if isinstance(operation, SetAdd):
            self._transfers.record(operation)
        elif isinstance(operation, LedgerError):
            self._errors.append((operation.message, operation))
        elif operation.outcome is Outcome.OK:
            self._record_read(operation)

    def check(self) -> None:
        """Raise `Violation` if a read was inconsistent, or if a transfer was lost or appeared without being made."""
        for error, operation in self._errors:
            raise Violation(f"{error}:\n  {operation}")
        if not self._read_count:
            raise Violation("no read of all tables succeeded")
        self._transfers.check()

    def _record_read(self, read: LedgerRead) -> None:
        self._read_count += 1
        error = self._find_error(read)
        if error:
            self._errors.append((error, read))
        op_fields = read.begin, read.end, read.outcome, read.client
        self._transfers.record(
            SetRead(*op_fields, TRANSFER_SET, frozenset(abs(row[0]) for row in (*read.log, *read.archive)))
        )

    def _find_error(self, read: LedgerRead) -> str:
        """Return a description of an inconsistency in the read, or "" if there is none."""
        if sorted(row[0] for row in read.accounts) != list(range(self._accounts)):
            return f"found {len(read.accounts)} accounts, expected {self._accounts}"
        transfers = [*read.log, *read.archive]
        duplicates = _duplicates(abs(row[0]) for row in transfers)
        if duplicates:
            return f"transfers {duplicates} appear more than once"
        seats = _duplicates(row[4] for row in read.log if row[4] is not None)
        if seats:
            return f"UNIQUE constraint violated: seats {seats} appear more than once"
        sent = Counter(row[1] for row in transfers)
        moved: Counter[int] = Counter()
        for _, source, target, amount, *_ in transfers:
            moved[source] -= amount
            moved[target] += amount
        for account, balance, count in read.accounts:
            if balance != self._initial_balance + moved[account] or balance < 0:
                return (
                    f"account {account} has balance {balance}, but its transfers give "
                    f"{self._initial_balance + moved[account]}"
                )
            if count != sent[account]:
                return f"account {account} counts {count} transfers, but {sent[account]} are recorded"
        return ""


def _duplicates(values: Iterable[int]) -> list[int]:
    return sorted(value for value, count in Counter(values).items() if count > 1)
