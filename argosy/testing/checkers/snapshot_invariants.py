"""What every snapshot must show: the accounts of a bank hold one sum, and the pointers of a ring make one ring.

Owns `Look`, `Sums` and `Ring`. Each look is judged for itself. Does not own in which order looks may come
(argosy/testing/checkers/serializability.py). Read next: argosy/testing/checkers/sets_counters.py.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from argosy.testing.checkers.history import Operation, Outcome, Violation


@dataclass(frozen=True, slots=True)
class SnapshotRead(Operation):
    """All rows at one moment, in the order in which they came."""

    rows: tuple[tuple[bytes, bytes], ...]

    def describe(self) -> str:
        """The rows."""
        return " ".join(f"{key.decode(errors='replace')}={value!r}" for key, value in self.rows)


class SnapshotChecker:
    """Feed it with looks at these keys, which always exist. What a value must be is up to those that follow."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._keys = sorted(keys)
        self._reads: list[SnapshotRead] = []

    def record(self, read: SnapshotRead) -> None:
        """Somebody has seen all rows. Who failed has seen nothing."""
        if read.outcome is Outcome.OK:
            self._reads.append(read)

    def check(self) -> None:
        """Raise `Violation` if a look is wrong, or if there was none."""
        if not self._reads:
            raise Violation("nobody saw all rows even once")
        for read in self._reads:
            keys = sorted(key for key, _ in read.rows)
            error = self.find_error(dict(read.rows)) if keys == self._keys else self._describe_key_mismatch(keys)
            if error:
                raise Violation(f"{error}:\n  {read}")

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """What is wrong with the rows; nothing if they are right."""
        raise NotImplementedError

    def _describe_key_mismatch(self, keys: list[bytes]) -> str:
        missing = [key for key in self._keys if key not in keys]
        return f"{len(keys)} rows instead of {len(self._keys)}, missing are {missing}"


class BankChecker(SnapshotChecker):
    """A bank: what is taken from one account is given to another, and no account is overdrawn."""

    def __init__(self, keys: Sequence[bytes], total: int) -> None:
        super().__init__(keys)
        self._total = total

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """The sum, and who owes."""
        total = sum(map(int, rows.values()))
        if total != self._total:
            return f"the accounts hold {total}, not {self._total}"
        overdrawn = [key for key, value in rows.items() if int(value) < 0]
        return f"overdrawn are {overdrawn}" if overdrawn else ""


class RingChecker(SnapshotChecker):
    """Each value is the key of the next one, and whoever goes on from any comes back there after all others.

    (After FoundationDB's workload `Cycle`.)
    """

    def find_error(self, rows: dict[bytes, bytes]) -> str:
        """How many can be reached before one comes again."""
        current, visited = self._keys[0], set[bytes]()
        while current in rows and current not in visited:
            visited.add(current)
            current = rows[current]
        if len(visited) < len(rows) or current != self._keys[0]:
            return f"a ring of {len(rows)} is broken: after {len(visited)} comes {current!r}"
        return ""
