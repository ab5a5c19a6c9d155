"""A linearizability checker for single keys (Wing and Gong 1993, with Lowe's memoization).

Linearizability is a local property, so each key is checked separately. Written values are distinct, so a value
identifies its write and the search rarely backtracks. An operation with an unknown outcome may take effect at any later
time, or never.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import EllipsisType

from argosy.testing.checkers.history import INFINITY, Operation, Outcome, Violation

CONTEXT_OPS = 6  # operations shown before and after the one that cannot be linearized

OpValue = bytes | EllipsisType | None  # `...` means that no value was read or written.
SearchState = tuple[int, int, int, bytes | None]


@dataclass(frozen=True, slots=True)
class RegisterOp(Operation):
    """An atomic operation on one key, which read `observed` and wrote `written`.

    None stands for an absent key, and `...` for no read or no write. A get has only `observed`, a put or delete has
    only `written`, and a compare-and-set or read-modify-write has both.
    """

    key: bytes
    observed: OpValue = ...
    written: OpValue = ...

    def describe(self) -> str:
        """Describe the key and the values read and written."""
        read_text = "" if self.observed is ... else f" read {self.observed!r}"
        write_text = "" if self.written is ... else f" wrote {self.written!r}"
        return f"{self.key.decode(errors='replace')}{read_text}{write_text}"


class LinearizabilityChecker:
    """A checker of `RegisterOp` histories. Every key is initially absent."""

    def __init__(self) -> None:
        self._ops_by_key: dict[bytes, list[RegisterOp]] = {}

    def record(self, op: RegisterOp) -> None:
        """Record a finished operation. Failed operations and reads with an unknown outcome constrain nothing."""
        if op.outcome is Outcome.OK or (op.outcome is Outcome.UNKNOWN and op.written is not ...):
            self._ops_by_key.setdefault(op.key, []).append(op)

    def check(self) -> None:
        """Raise `Violation` unless each key has a real-time order of operations that explains its reads."""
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
    """Return the operations with an unknown outcome that may be needed to explain an observed value."""
    written = [op.written for op in ops if op.written is not ... and op.written is not None]
    assert len(set(written)) == len(written), "the linearizability checker requires distinct written values"
    unknown = [op for op in ops if op.outcome is Outcome.UNKNOWN]
    wanted = {op.observed for op in ops if op.outcome is Outcome.OK} | {None}
    while True:
        useful = [op for op in unknown if op.written in wanted]
        extended = wanted | {op.observed for op in useful}
        if extended == wanted:
            return useful
        wanted = extended


class _LinearizationSearch:
    """A depth-first search for a linearization of one key's operations.

    1. Completed operations are sorted by begin time. A state is (first, linearized, unknown_applied, value). All
       operations before `first` are linearized, and bit i of `linearized` stands for operation first + i.
       `unknown_applied` is the bit set of operations with an unknown outcome that took effect.
    2. A read that may come next and matches the value is linearized at once, because that excludes no solution.
    3. An operation with an unknown outcome takes effect only just before its value is needed. Deletes are
       interchangeable, so only one is tried.
    4. A value that an operation has yet to read is not overwritten, because it never recurs. Absence can recur.
    """

    def __init__(self, completed: Sequence[RegisterOp], unknown: Sequence[RegisterOp]) -> None:
        self._completed = completed
        self._unknown = sorted(unknown, key=lambda op: op.observed is not ...)
        self._writers: dict[OpValue, list[int]] = {}  # value -> indexes into `_unknown`, blind writes first
        self._readers: dict[bytes, list[int]] = {}  # value -> indexes into `_completed`
        for number, op in enumerate(self._unknown):
            self._writers.setdefault(op.written, []).append(number)
        for index, op in enumerate(completed):
            if isinstance(op.observed, bytes):
                self._readers.setdefault(op.observed, []).append(index)

    def run(self) -> int:
        """Return the length of the longest linearizable prefix of the completed operations."""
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
            matching_reads = [
                index for index in candidates if completed[index].written is ... and completed[index].observed == value
            ]
            if not matching_reads:
                return first, linearized, candidates
            for index in matching_reads:
                linearized |= 1 << index - first
            while linearized & 1:
                first, linearized = first + 1, linearized >> 1

    def _candidates(self, first: int, linearized: int) -> list[int]:
        """Return the indexes of the operations that may come next: no remaining operation ended before they began."""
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
        """Yield the states reached by an unknown operation that writes a value needed next, directly or indirectly."""
        first, linearized, unknown_applied, value = state
        wanted = [self._completed[index].observed for index in candidates]
        for need in wanted:  # The loop appends to the list.
            for number in self._writers.get(need, ()):
                op = self._unknown[number]
                if unknown_applied >> number & 1 or op.begin > latest:
                    continue
                if op.observed is ... or op.observed == value:
                    yield first, linearized, unknown_applied | 1 << number, need  # type: ignore[misc]
                    if op.observed is ...:
                        break  # Other blind writes of this value can be used later instead.
                elif op.observed not in wanted:
                    wanted.append(op.observed)

    def _pending_readers(self, first: int, linearized: int, value: bytes | None) -> list[int]:
        """Return up to two operations that have yet to read this value, which never recurs."""
        readers: list[int] = []
        for index in reversed(self._readers.get(value, ()) if value is not None else ()):
            if index >= first and not linearized >> index - first & 1:
                readers.append(index)
                if len(readers) == 2:
                    break
        return readers
