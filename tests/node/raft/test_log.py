"""Tests of `RaftLog` against a model with two lists of terms, one in memory and one on disk."""

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from argosy.node.raft.log import RaftLog
from argosy.node.raft.messages import Entry, EntryId


def entries(*terms: int) -> list[Entry]:
    return [Entry(term, 0, b"%d" % term) for term in terms]


class LogMachine(RuleBasedStateMachine):
    """The model. `terms` is the whole log from index 1, and `writes` are submitted but not yet durable."""

    def __init__(self) -> None:
        super().__init__()
        self.log = RaftLog(EntryId(0, 0), [])
        self.terms: list[int] = []
        self.offset = 0
        self.disk: list[int] = []
        self.writes: list[tuple[int, list[int]]] = []

    @rule(base=st.integers(0, 12), steps=st.lists(st.integers(0, 1), max_size=4))
    def append(self, base: int, steps: list[int]) -> None:
        base = min(max(base, self.offset), len(self.terms))
        before = term = self.terms[base - 1] if base else 0
        new = []
        for step in steps:
            term += step
            new.append(term or 1)
        kept = base
        while kept - base < len(new) and kept < len(self.terms) and self.terms[kept] == new[kept - base]:
            kept += 1
        first = self.log.maybe_append(EntryId(base, before), entries(*new))
        if kept - base == len(new):
            assert first == 0
        else:
            assert first == kept + 1
            self.terms = self.terms[:kept] + new[kept - base :]

    @rule()
    def submit(self) -> None:
        before = self.log.submitted
        first, new = self.log.take_unsubmitted()
        assert first == before + 1 and [each.term for each in new] == self.terms[first - 1 :]
        if new:
            self.writes.append((first, [each.term for each in new]))

    @precondition(lambda self: self.writes)
    @rule()
    def complete_write(self) -> None:
        first, new = self.writes.pop(0)
        self.disk = self.disk[: first - 1] + new
        self.log.stable_to(new[-1], first + len(new) - 1)

    @rule(index=st.integers(0, 12))
    def compact(self, index: int) -> None:
        index = min(index, self.log.stable)
        if index > self.offset:
            self.log.compact(index)
            self.offset = index

    @rule(ahead=st.integers(1, 3))
    def restore_snapshot(self, ahead: int) -> None:
        if not self.writes:
            index, term = len(self.terms) + ahead, (self.terms or [0])[-1] + 1
            self.log.restore(EntryId(index, term))
            self.terms = self.terms + [term] * ahead
            self.disk = list(self.terms)
            self.offset = index

    @rule(index=st.integers(0, 12), term=st.integers(0, 6))
    def find_conflict(self, index: int, term: int) -> None:
        index = max(min(index, len(self.terms)), self.offset)
        actual = self.log.find_conflict_by_term(index, term)
        expected = index
        while expected > self.offset and self.terms[expected - 1] > term:
            expected -= 1
        assert actual == EntryId(expected, self.terms[expected - 1] if expected else 0)

    @invariant()
    def log_matches_model(self) -> None:
        log = self.log
        assert log.last_index == len(self.terms)
        assert [log.term(index) for index in range(log.offset + 1, log.last_index + 1)] == self.terms[log.offset :]
        assert log.last == EntryId(len(self.terms), self.terms[-1] if self.terms else 0)
        assert log.term(log.last_index + 1) is None and log.term(log.offset - 1) is None

    @invariant()
    def stable_prefix_is_on_disk(self) -> None:
        log = self.log
        assert log.offset <= log.stable <= log.submitted <= log.last_index
        assert self.disk[: log.stable] == self.terms[: log.stable]


LogMachine.TestCase.settings = settings(
    max_examples=30, stateful_step_count=30, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
test_log_matches_model = LogMachine.TestCase


def test_truncated_and_reappended_entry_needs_new_write() -> None:
    """Three leaders append during one disk write: 1@2, then 1@3 in its place, and then 1@2 again."""
    log = RaftLog(EntryId(0, 0), [])
    log.maybe_append(EntryId(0, 0), entries(2))
    log.take_unsubmitted()
    log.maybe_append(EntryId(0, 0), entries(3))
    log.take_unsubmitted()
    log.maybe_append(EntryId(0, 0), entries(2))
    log.take_unsubmitted()
    log.stable_to(2, 1)
    assert log.stable == 0, "a pending write will overwrite the entry with 1@3"
    log.stable_to(3, 1)
    log.stable_to(2, 1)
    assert log.stable == 1


def test_limited_slice_respects_limits_but_includes_first_entry() -> None:
    log = RaftLog(EntryId(0, 0), [Entry(1, 0, b"x" * 10)] * 5)
    assert len(log.limited_slice(1, 3, 1000)) == 3
    assert len(log.limited_slice(1, 5, 25)) == 2
    assert len(log.limited_slice(1, 5, 1)) == 1
    assert log.limited_slice(6, 5, 1) == ()


def test_count_within_bytes_counts_back_from_index() -> None:
    log = RaftLog(EntryId(4, 1), [Entry(1, 0, bytes(size)) for size in (5, 1, 2, 3, 9)])
    assert [log.count_within_bytes(8, size) for size in (2, 3, 5, 6, 10, 11, 99)] == [0, 1, 2, 3, 3, 4, 4]
    assert log.count_within_bytes(4, 99) == 0
