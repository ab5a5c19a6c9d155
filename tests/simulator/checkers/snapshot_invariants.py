"""Checkers of invariants that hold in every snapshot: a bank's total is constant, and a ring is unbroken.

Each snapshot is checked in isolation. The order of the snapshots is not checked.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from argosy.testing.checkers.history import Operation, Outcome, Violation


@dataclass(frozen=True, slots=True)
class SnapshotRead(Operation):
    """An atomic read of all rows, in the order in which they were returned."""

    rows: tuple[tuple[bytes, bytes], ...]

    def describe(self) -> str:
        """Describe the rows."""
        return " ".join(f"{key.decode(errors='replace')}={value!r}" for key, value in self.rows)


class SnapshotChecker:
    """The base class for checkers of snapshots of a fixed set of keys. Subclasses check the values."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._keys = sorted(keys)
        self._reads: list[SnapshotRead] = []

    def record(self, read: SnapshotRead) -> None:
        """Record a read of all rows. Failed reads are ignored."""
        if read.outcome is Outcome.OK:
            self._reads.append(read)

    def check(self) -> None:
        """Raise `Violation` if a snapshot is invalid, or if none was read."""
        if not self._reads:
            raise Violation("no read of all rows succeeded")
        for read in self._reads:
            keys = sorted(key for key, _ in read.rows)
            error = self.find_error(dict(read.rows)) if keys == self._keys else self._describe_key_mismatch(keys)
            if error:
                raise Violation(f"{error}:\n  {read}")

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """Return a description of the broken invariant, or "" if the rows are valid."""
        raise NotImplementedError

    def _describe_key_mismatch(self, keys: list[bytes]) -> str:
        missing = [key for key in self._keys if key not in keys]
        return f"found {len(keys)} rows instead of {len(self._keys)}; missing keys: {missing}"


class BankChecker(SnapshotChecker):
    """A checker of bank accounts: transfers preserve the total, and no account is overdrawn."""

    def __init__(self, keys: Sequence[bytes], total: int) -> None:
        super().__init__(keys)
        self._total = total

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """Check the total, and that no balance is negative."""
        total = sum(map(int, rows.values()))
        if total != self._total:
            return f"the balances sum to {total}, expected {self._total}"
        overdrawn = [key for key, value in rows.items() if int(value) < 0]
        return f"overdrawn accounts: {overdrawn}" if overdrawn else ""


class RingChecker(SnapshotChecker):
    """A checker of a ring: each value is the next key, and the keys form a single cycle.

    It follows FoundationDB's `Cycle` workload.
    """

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """Check that following the pointers visits every key before it returns to the first."""
        current, visited = self._keys[0], set[bytes]()
        while current in rows and current not in visited:
            visited.add(current)
            current = rows[current]
        if len(visited) < len(rows) or current != self._keys[0]:
            return f"the ring of {len(rows)} keys is broken: {current!r} follows after {len(visited)} keys"
        return ""
