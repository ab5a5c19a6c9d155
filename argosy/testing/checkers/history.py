"""The records of a client history, which are the input of the checkers.

Each checker subclasses `Operation` to add what was read and written. A checker has two methods. `record(operation)`
takes the operations in any order, and `check()` raises `Violation` with the offending part of the history.
"""

from dataclasses import dataclass
from enum import Enum

INFINITY = float("inf")


class Outcome(Enum):
    """The result of an operation as the client saw it."""

    OK = "ok"
    FAILED = "failed"  # definitely did not take effect
    UNKNOWN = "unknown"  # may have taken effect, or may do so later


@dataclass(frozen=True, slots=True)
class Operation:
    """One client operation, with its interval on a global clock. The operations of one client never overlap."""

    begin: float
    end: float
    outcome: Outcome
    client: int

    @property
    def effective_end(self) -> float:
        """The time by which the operation has definitely taken effect, or infinity if it was not acknowledged."""
        return self.end if self.outcome is Outcome.OK else INFINITY

    def __str__(self) -> str:
        outcome_suffix = "" if self.outcome is Outcome.OK else f", {self.outcome.value}"
        return f"c{self.client} [{self.begin:.4f}, {self.end:.4f}{outcome_suffix}] {self.describe()}"

    def describe(self) -> str:
        """Describe what was read and written."""
        return ""


class Violation(Exception):
    """The database broke a guarantee. The message names it and shows the offending part of the history."""
