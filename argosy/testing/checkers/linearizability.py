"""Is a history of single keys linearizable? (Wing and Gong 1993, with Lowe's memory of what was tried.)

Owns `Call` and `Linear`. Each key is looked at for itself, which suffices: linearizability is local. Writes write
distinct values, so that a value names its write, and the search hardly ever has to turn back. A call of unknown
outcome may take effect at any later time, or never. Read next: argosy/testing/checkers/serializability.py.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import EllipsisType

from argosy.testing.checkers.history import INFINITY, Operation, Outcome, Violation

CONTEXT_OPS = 6  # calls of a key before and after the one that does not fit

OpValue = bytes | EllipsisType | None  # `...`: nothing
SearchState = tuple[int, int, int, bytes | None]


@dataclass(frozen=True, slots=True)
class RegisterOp(Operation):
    """One operation on one key, at one instant: it found the value `saw` and left the value `wrote`.

    None is an absent key, and `...` means that it looked at nothing, or changed nothing. So a read only saw, a put or
    delete only wrote, and what compares and sets, or changes what it finds, did both.
    """

    key: bytes
    observed: OpValue = ...
    written: OpValue = ...

    def describe(self) -> str:
        """The key, what was found, what was left."""
        saw = "" if self.observed is ... else f" read {self.observed!r}"
        wrote = "" if self.written is ... else f" wrote {self.written!r}"
        return f"{self.key.decode(errors='replace')}{saw}{wrote}"


class LinearizabilityChecker:
    """Feed it with calls; every key is absent at first."""

    def __init__(self) -> None:
        self._ops_by_key: dict[bytes, list[RegisterOp]] = {}

    def record(self, op: RegisterOp) -> None:
        """One call has ended. What failed, or may only have read, explains nothing and needs no explanation."""
        if op.outcome is Outcome.OK or (op.outcome is Outcome.UNKNOWN and op.written is not ...):
            self._ops_by_key.setdefault(op.key, []).append(op)

    def check(self) -> None:
        """Raise `Violation` unless for each key some order of its calls, true to real time, explains every value."""
        for key, ops in sorted(self._ops_by_key.items()):
            completed = sorted(
                (each for each in ops if each.effective_end < INFINITY), key=lambda op: (op.begin, op.end)
            )
            reached = _LinearizationSearch(completed, _relevant_unknown_ops(ops)).run()
            if reached < len(completed):
                context = completed[max(0, reached - CONTEXT_OPS) : reached + CONTEXT_OPS + 1]
                raise Violation(
                    f"{key.decode(errors='replace')} is not linearizable near {completed[reached]}:\n  "
                    + "\n  ".join(map(str, context))
                )


def _relevant_unknown_ops(ops: Sequence[RegisterOp]) -> list[RegisterOp]:
    """The calls of unknown outcome without which somebody's value might not be explained."""
    written = [op.written for op in ops if op.written is not ... and op.written is not None]
    assert len(set(written)) == len(written), "a history for this check writes distinct values"
    unknown = [op for op in ops if op.outcome is Outcome.UNKNOWN]
    wanted = {op.observed for op in ops if op.outcome is Outcome.OK} | {None}
    while True:
        useful = [op for op in unknown if op.written in wanted]
        more = wanted | {op.observed for op in useful}
        if more == wanted:
            return useful
        wanted = more


class _LinearizationSearch:
    """Depth first over states: how many calls are behind us, which of the others have taken effect, and the value now.

    1. Known calls stand in order of their begin. A state is (first, taken, spent, value): all before `first` are taken;
       bit i of `taken` is call first + i; `spent` are the bits of the doubtful ones that took effect.
    2. A read that may come next and fits the value is taken at once: it closes no way.
    3. A doubtful call takes effect only just before somebody needs its value. Deletions are alike: one is tried.
    4. A value that somebody has yet to read is not overwritten, as it never comes back. (Absence does.)
    """

    def __init__(self, completed: Sequence[RegisterOp], unknown: Sequence[RegisterOp]) -> None:
        self._completed = completed
        self._unknown = sorted(unknown, key=lambda op: op.observed is not ...)
        self._writers: dict[OpValue, list[int]] = {}  # value -> doubtful calls, first those who look at nothing
        self._readers: dict[bytes, list[int]] = {}  # value -> known calls
        for number, op in enumerate(self._unknown):
            self._writers.setdefault(op.written, []).append(number)
        for index, op in enumerate(completed):
            if isinstance(op.observed, bytes):
                self._readers.setdefault(op.observed, []).append(index)

    def run(self) -> int:
        """How many of the known calls, in order of their begin, could be explained at most: all, if linearizable."""
        reached = 0
        visited: set[SearchState] = set()
        stack: list[SearchState] = [(0, 0, 0, None)]
        while stack:
            first, linearized, unknown_applied, value = stack.pop()
            first, linearized, candidates = self._linearize_reads(first, linearized, value)
            reached = max(reached, first)
            if first == len(self._completed):
                return reached
            state = (first, linearized, unknown_applied, value)
            if state not in visited:
                visited.add(state)
                stack.extend(self._successors(state, candidates))
        return reached

    def _linearize_reads(self, first: int, linearized: int, value: bytes | None) -> tuple[int, int, list[int]]:
        completed = self._completed
        while True:
            candidates = self._candidates(first, linearized)
            fit = [
                index for index in candidates if completed[index].written is ... and completed[index].observed == value
            ]
            if not fit:
                return first, linearized, candidates
            for index in fit:
                linearized |= 1 << index - first
            while linearized & 1:
                first, linearized = first + 1, linearized >> 1

    def _candidates(self, first: int, linearized: int) -> list[int]:
        """The places of the known calls that may come next: none of the others ended before they began."""
        completed = self._completed
        candidates: list[int] = []
        earliest_end = INFINITY
        for index in range(first, len(completed)):
            op = completed[index]
            if op.begin > earliest_end:
                break
            if not linearized >> index - first & 1:
                candidates.append(index)
                earliest_end = min(earliest_end, op.end)
        return candidates

    def _successors(self, state: SearchState, candidates: list[int]) -> Iterator[SearchState]:
        first, linearized, unknown_applied, value = state
        pending_readers = self._pending_readers(first, linearized, value)
        if len(pending_readers) > 1:
            return
        latest = min(self._completed[index].end for index in candidates)
        if not pending_readers:
            yield from self._unknown_op_successors(state, candidates, latest)
        for index in reversed(candidates):
            op = self._completed[index]
            if (
                op.written is not ...
                and (op.observed is ... or op.observed == value)
                and pending_readers in ([], [index])
            ):
                after, bits = first, linearized | 1 << index - first
                while bits & 1:
                    after, bits = after + 1, bits >> 1
                yield after, bits, unknown_applied, op.written

    def _unknown_op_successors(self, state: SearchState, candidates: list[int], latest: float) -> Iterator[SearchState]:
        """Whoever writes a value that may be needed next, or that somebody needs who does."""
        first, linearized, unknown_applied, value = state
        wanted = [self._completed[index].observed for index in candidates]
        for need in wanted:  # grows as it goes
            for number in self._writers.get(need, ()):
                op = self._unknown[number]
                if unknown_applied >> number & 1 or op.begin > latest:
                    continue
                if op.observed is ... or op.observed == value:
                    yield first, linearized, unknown_applied | 1 << number, need  # type: ignore[misc]
                    if op.observed is ...:
                        break  # others who do the same are as good later on
                elif op.observed not in wanted:
                    wanted.append(op.observed)

    def _pending_readers(self, first: int, linearized: int, value: bytes | None) -> list[int]:
        """Who has yet to find this value, which will not come again; two of them, if there are more."""
        found: list[int] = []
        for index in reversed(self._readers.get(value, ()) if value is not None else ()):
            if index >= first and not linearized >> index - first & 1:
                found.append(index)
                if len(found) == 2:
                    break
        return found
