"""The checkers of locks, semaphores and barriers (rules D1 to D4 of `docs/internals/coordination.md#recipes`)."""

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field

from argosy.testing.checkers.history import Operation, Outcome, Violation


@dataclass(frozen=True, slots=True)
class GuardedWrite(Operation):
    """The commit of a transaction that a holder guarded, and that wrote the unique `key`."""

    key: bytes
    commit_ts: int

    def describe(self) -> str:
        """Describe the write."""
        return f"guarded write of {self.key!r} at {self.commit_ts}"


@dataclass(slots=True)
class Holding:
    """One acquisition. `believed_until` is the last time at which its client was told that it certainly held."""

    name: str
    permits: int
    token: int
    requested_at: float
    acquired_at: float
    believed_until: float = 0.0
    writes: list[GuardedWrite] = field(default_factory=list)

    @property
    def commits(self) -> list[GuardedWrite]:
        """The guarded writes that were acknowledged."""
        return [write for write in self.writes if write.outcome is Outcome.OK]

    def __str__(self) -> str:
        times = f"requested {self.requested_at:.4f}, acquired {self.acquired_at:.4f}, held {self.believed_until:.4f}"
        return "\n    ".join([f"{self.name} token {self.token}: {times}", *map(str, self.writes)])


class LockChecker:
    """Checks the tokens, the order of service, mutual exclusion and fencing.

    One rule covers the last three. When a place is acquired, fewer than `permits` older entries may exist. An entry
    provably exists while its client is told so, and both when its guarded commit begins and at that commit's timestamp.
    """

    def __init__(self) -> None:
        self._holdings: defaultdict[str, list[Holding]] = defaultdict(list)

    def record(self, holding: Holding) -> None:
        """Add an acquisition, which the workload may still update."""
        self._holdings[holding.name].append(holding)

    def check(self, written_keys: Collection[bytes]) -> None:
        """Raise `Violation`. `written_keys` are the keys of the guarded writes that exist in the end."""
        for holdings in self._holdings.values():
            holdings.sort(key=lambda each: each.token)
            for index, later in enumerate(holdings):
                _check_against_older(later, holdings[:index])
                for write in later.writes:
                    if write.outcome is not Outcome.UNKNOWN and (write.key in written_keys) != (
                        write.outcome is Outcome.OK
                    ):
                        raise Violation(f"the reported outcome of a guarded write is wrong: {write}")


def _check_against_older(later: Holding, older: list[Holding]) -> None:
    first_commit_ts = min([write.commit_ts for write in later.commits], default=float("inf"))
    outlasting = []
    for each in older:
        if each.token == later.token or each.requested_at > later.acquired_at:
            raise Violation(f"the fencing tokens do not rise:\n  {each}\n  {later}")
        if each.believed_until > later.acquired_at or any(
            write.begin > later.acquired_at or write.commit_ts > first_commit_ts for write in each.commits
        ):
            outlasting.append(each)
    if len(outlasting) >= later.permits:
        shown = "\n  ".join(map(str, [*outlasting, later]))
        raise Violation(f"{later.name} was acquired while older holders still held or wrote under it:\n  {shown}")


@dataclass(frozen=True, slots=True)
class BarrierWait(Operation):
    """One wait at a barrier. It is FAILED after a timeout, and UNKNOWN if it may have been counted."""

    generation: int = 0
    index: int = 0

    def describe(self) -> str:
        """Describe the wait."""
        return f"passed as {self.index} of group {self.generation}" if self.outcome is Outcome.OK else "waited"


class BarrierChecker:
    """Checks that parties pass in groups of exactly `parties`, all of which had arrived before any of them passed."""

    def __init__(self, parties: int) -> None:
        self._parties = parties
        self._groups: defaultdict[int, list[BarrierWait]] = defaultdict(list)
        self._unknown: list[BarrierWait] = []

    def record(self, wait: BarrierWait) -> None:
        """Add a wait."""
        if wait.outcome is Outcome.OK:
            self._groups[wait.generation].append(wait)
        elif wait.outcome is Outcome.UNKNOWN:
            self._unknown.append(wait)

    def check(self) -> None:
        """Raise `Violation`. A wait with an unknown outcome can complete one group."""
        unknown_used = 0
        for group in sorted(self._groups.values(), key=lambda waits: min(each.end for each in waits)):
            opened_at, indexes = min(each.end for each in group), {each.index for each in group}
            unknown_used += self._parties - len(group)
            shown = "\n  ".join(map(str, group))
            if len(indexes) < len(group) or max(indexes) >= self._parties:
                raise Violation(f"a barrier for {self._parties} parties gave out wrong indexes:\n  {shown}")
            if max(each.begin for each in group) > opened_at or unknown_used > sum(
                each.begin <= opened_at for each in self._unknown
            ):
                raise Violation(f"a barrier opened for fewer than {self._parties} parties:\n  {shown}")
