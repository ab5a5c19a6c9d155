"""What every snapshot of the tables of `sql` must show: accounts, the log of their transfers, and its archive.

Owns `Books` with `Tables` and `Finding`. What an account holds follows from the rows of log and archive together, each
transfer is in one of them from its acknowledgement on, and no two rows of the log have the same seat. Does not own
what indexes must hold (argosy/testing/checkers/sql_indexes.py). Read next: argosy/testing/workloads/sql.py.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from argosy.testing.checkers.history import Operation, Outcome, Violation
from argosy.testing.checkers.sets_counters import SetAdd, SetChecker, SetRead

TRANSFER_SET = b"the log"
LedgerRow = tuple[int, ...]


@dataclass(frozen=True, slots=True)
class LedgerRead(Operation):
    """All rows at one moment: (account, balance, transfers sent); (number, source, target, amount), of the log with
    the seat behind. A number below 0 is that of the same transfer above 0."""

    accounts: Sequence[LedgerRow]
    log: Sequence[LedgerRow]
    archive: Sequence[LedgerRow]

    def describe(self) -> str:
        """How many rows."""
        return f"read {len(self.accounts)} accounts, {len(self.log)} rows of the log, {len(self.archive)} archived"


@dataclass(frozen=True, slots=True)
class LedgerError(Operation):
    """Something that is wrong by itself."""

    message: str

    def describe(self) -> str:
        """What it is."""
        return self.message


class LedgerChecker:
    """Feed it with transfers (`Add` to `LOG`), looks and findings. The last look begins after all transfers ended.

    1. Of every account the balance at first is `balance`, and nothing of it was sent.
    """

    def __init__(self, accounts: int, initial_balance: int) -> None:
        self._accounts = accounts
        self._initial_balance = initial_balance
        self._transfers = SetChecker()
        self._errors: list[tuple[str, Operation]] = []
        self._read_count = 0

    def record(self, operation: SetAdd | LedgerRead | LedgerError) -> None:
        """One operation has ended. A look that failed has seen nothing."""
        if isinstance(operation, SetAdd):
            self._transfers.record(operation)
        elif isinstance(operation, LedgerError):
            self._errors.append((operation.message, operation))
        elif operation.outcome is Outcome.OK:
            self._record_read(operation)

    def check(self) -> None:
        """Raise `Violation` if a look was wrong, or a transfer was lost or came from nowhere."""
        for error, operation in self._errors:
            raise Violation(f"{error}:\n  {operation}")
        if not self._read_count:
            raise Violation("nobody saw all tables even once")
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
        """What is wrong with a look; nothing if it is right."""
        if sorted(row[0] for row in read.accounts) != list(range(self._accounts)):
            return f"there are {len(read.accounts)} accounts, not {self._accounts}"
        transfers = [*read.log, *read.archive]
        duplicates = _duplicates(abs(row[0]) for row in transfers)
        if duplicates:
            return f"transfers {duplicates} stand twice"
        seats = _duplicates(row[4] for row in read.log if row[4] is not None)
        if seats:
            return f"UNIQUE is broken: seats {seats} are taken twice"
        sent = Counter(row[1] for row in transfers)
        moved: Counter[int] = Counter()
        for _, source, target, amount, *_ in transfers:
            moved[source] -= amount
            moved[target] += amount
        for account, balance, count in read.accounts:
            if balance != self._initial_balance + moved[account] or balance < 0:
                return (
                    f"account {account} holds {balance}, its transfers leave {self._initial_balance + moved[account]}"
                )
            if count != sent[account]:
                return f"account {account} has counted {count} transfers, {sent[account]} are written down"
        return ""


def _duplicates(values: Iterable[int]) -> list[int]:
    return sorted(value for value, count in Counter(values).items() if count > 1)
