"""The checker of one advisory lock. It uses only what the sessions were told."""

from collections.abc import Collection
from dataclasses import dataclass, field

from argosy.testing.checkers.history import Violation


@dataclass(slots=True)
class Tenure:
    """The time for which one session held the lock.

    The session held it at some moment before `acquired_at`, at some moment after `confirmed_at`, and in between.
    `confirmed_at` is the start of its last request whose success proves that. `written` are the ids of the rows that it
    tried to commit under the lock, and `seen` those that it read in a snapshot from after `acquired_at`.
    """

    acquired_at: float
    confirmed_at: float
    written: set[int] = field(default_factory=set)
    seen: set[int] | None = None

    def __str__(self) -> str:
        return f"acquired at {self.acquired_at:.4f}, confirmed at {self.confirmed_at:.4f}, wrote {sorted(self.written)}"


def check_tenures(tenures: Collection[Tenure], rows: set[int]) -> None:
    """Raise `Violation` if two sessions held the lock at once, or a write took effect after the next holder's read.

    `rows` are the ids that exist in the end.
    """
    for later in tenures:
        for earlier in tenures:
            if earlier is later or earlier.acquired_at >= later.confirmed_at:
                continue
            if later.acquired_at < earlier.confirmed_at:
                raise Violation(f"an advisory lock had two holders:\n  {earlier}\n  {later}")
            if later.seen is not None and (earlier.written & rows) - later.seen:
                raise Violation(f"a holder missed a write of an earlier holder:\n  {earlier}\n  {later}")
