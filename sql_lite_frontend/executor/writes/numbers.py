"""The numbers of a transaction's commands, and which of them has changed a row (rules S1 and S4)."""

from bisect import bisect_right
from collections.abc import Collection
from operator import attrgetter

from argosy.sql.executor.spill.key_map import KeyMap
from argosy.txn.client.context import MemoryLimits

NUMBER_BYTES = 8


class CommandNumbers:
    """The counter of one transaction's commands.

    `trackers` holds those that every write reports to, oldest first. While there are any, `_undone` holds the numbers
    of the commands that were rolled back, in ascending order.
    """

    def __init__(self) -> None:
        self.latest = 0
        self.trackers: list[ChangeTracker] = []
        self._undone: list[range] = []

    def undo_after(self, number: int) -> None:
        """Note that all commands above `number` were rolled back."""
        while self._undone and (self._undone[-1].start > number or not self.trackers):
            self._undone.pop()
        if self.trackers and number < self.latest:
            self._undone.append(range(number + 1, self.latest + 1))

    def is_undone(self, number: int) -> bool:
        """Return whether a command that a tracker has recorded was rolled back."""
        position = bisect_right(self._undone, number, key=attrgetter("start"))
        return position > 0 and number in self._undone[position - 1]


class ChangeTracker:
    """The rows of one table that were updated or deleted since a command read them.

    Each has the number of the first command that changed it. No rollback can undo that one and keep a later one.
    """

    def __init__(self, table_id: int, numbers: CommandNumbers, limits: MemoryLimits) -> None:
        self.table_id = table_id
        self._numbers = numbers
        self._rows = KeyMap(limits)

    def record(self, keys: Collection[bytes], number: int) -> None:
        """Note that a command changes the rows with these keys."""
        known = self.find(keys)
        encoded = number.to_bytes(NUMBER_BYTES)
        self._rows.update({key: encoded for key in keys if key not in known})

    def find(self, keys: Collection[bytes]) -> dict[bytes, int]:
        """Return the number of the command for each of these rows that has changed."""
        found = {key: int.from_bytes(value or b"") for key, value in self._rows.find(keys).items()}
        return {key: number for key, number in found.items() if not self._numbers.is_undone(number)}
