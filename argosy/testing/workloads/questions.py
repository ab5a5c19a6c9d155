"""What the workload `sql` asks of its tables: queries, and their answers by hand from all rows of the same snapshot.

Rows of whole tables come by the primary key; these queries may be carried out by whichever index there is just now, so
an index that disagrees with its table is seen by the difference. Owns the queries. Read next: argosy/testing/checkers/sql_ledger.py.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

SELECT_ACCOUNTS = "SELECT id, branch, balance, sent FROM accounts"
SELECT_LOG = "SELECT id, source, target, amount, seat FROM log"
SELECT_ARCHIVE = "SELECT id, source, target, amount FROM archive"
SELECT_TOTALS = (  # accounts, what they hold, and what they have sent that is not written down
    "SELECT COUNT(*), SUM(balance), SUM(sent) - (SELECT COUNT(*) FROM log) - (SELECT COUNT(*) FROM archive)"
    " FROM accounts"
)

ResultRows = Sequence[tuple[Any, ...]]


@dataclass(frozen=True, slots=True)
class TableSnapshot:
    """All rows of one snapshot, and the account that queries ask for. Rows of accounts: (id, branch, balance, sent)."""

    accounts: ResultRows
    log: ResultRows
    archive: ResultRows
    account: int


@dataclass(frozen=True, slots=True)
class CheckedQuery:
    """A query whose parameters are all the account's number, and what it must show. `sorts`: in this order."""

    sql: str
    expected_rows: Callable[[TableSnapshot], ResultRows]
    ordered: bool = False

    def matches(self, rows: ResultRows, snapshot: TableSnapshot) -> bool:
        """Is that what all rows say?"""
        expected = self.expected_rows(snapshot)
        return list(rows) == list(expected) if self.ordered else sorted(rows) == sorted(expected)


def _totals_by_source(snapshot: TableSnapshot) -> ResultRows:
    count, amount = Counter[int](), Counter[int]()
    for _, source, _, moved, _ in snapshot.log:
        count[source] += 1
        amount[source] += moved
    return [(row[0], count[row[0]], amount[row[0]]) for row in snapshot.accounts]


def _totals_by_target(snapshot: TableSnapshot) -> ResultRows:
    groups: dict[int, list[int]] = {}
    for _, _, target, amount, _ in snapshot.log:
        groups.setdefault(target, []).append(amount)
    return [(target, len(each), sum(each), max(each)) for target, each in sorted(groups.items())]


def _totals_by_branch(snapshot: TableSnapshot) -> ResultRows:
    groups: dict[int, list[int]] = {}
    for _, branch, balance, _ in snapshot.accounts:
        groups.setdefault(branch, []).append(balance)
    return [(branch, len(each), min(each)) for branch, each in sorted(groups.items())]


def _seat_balances(snapshot: TableSnapshot) -> ResultRows:
    balances = {row[0]: row[2] for row in snapshot.accounts}
    return sorted((row[4], balances[row[1]]) for row in snapshot.log if row[4] is not None)


def _received_transfers(snapshot: TableSnapshot) -> ResultRows:
    return [(abs(row[0]), row[3]) for row in (*snapshot.log, *snapshot.archive) if row[2] == snapshot.account]


CHECKED_QUERIES = (
    CheckedQuery(
        "SELECT balance FROM accounts ORDER BY balance", lambda snapshot: sorted((row[2],) for row in snapshot.accounts), True
    ),
    CheckedQuery(
        "SELECT branch, COUNT(*), MIN(balance) FROM accounts GROUP BY branch ORDER BY branch", _totals_by_branch, True
    ),
    CheckedQuery(
        "SELECT id FROM accounts WHERE branch = (SELECT branch FROM accounts WHERE id = ?)",
        lambda snapshot: [
            (row[0],) for row in snapshot.accounts if row[1] in [each[1] for each in snapshot.accounts if each[0] == snapshot.account]
        ],
    ),
    CheckedQuery(
        "SELECT id, amount FROM log WHERE source = ? ORDER BY id",
        lambda snapshot: sorted((row[0], row[3]) for row in snapshot.log if row[1] == snapshot.account), True,
    ),
    CheckedQuery(
        "SELECT id, seat IS NULL FROM log WHERE target = ? AND amount > 10",
        lambda snapshot: [(row[0], row[4] is None) for row in snapshot.log if row[2] == snapshot.account and row[3] > 10],
    ),
    CheckedQuery(
        "SELECT a.id, COUNT(l.id), COALESCE(SUM(l.amount), 0) FROM accounts AS a LEFT JOIN log AS l ON l.source = a.id"
        " GROUP BY a.id",
        _totals_by_source,
    ),
    CheckedQuery(
        "SELECT target, COUNT(*), SUM(amount), MAX(amount) FROM log GROUP BY target ORDER BY target", _totals_by_target, True
    ),
    CheckedQuery(
        "SELECT l.seat, a.balance FROM log AS l JOIN accounts AS a ON a.id = l.source WHERE l.seat IS NOT NULL"
        " ORDER BY l.seat",
        _seat_balances, True,
    ),
    CheckedQuery(
        "SELECT ABS(id), amount FROM log WHERE target = ? UNION ALL"
        " SELECT ABS(id), amount FROM archive WHERE target = ?",
        _received_transfers,
    ),
    CheckedQuery(
        "SELECT id FROM archive WHERE source = ? AND amount BETWEEN 5 AND 20",
        lambda snapshot: [(row[0],) for row in snapshot.archive if row[1] == snapshot.account and 5 <= row[3] <= 20],
    ),
)  # fmt: skip
