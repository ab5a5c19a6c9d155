"""Model-based tests of the memtables: a read returns the last write, whichever memtables have been retired."""

from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from argosy.node.storage.state import memtable
from argosy.node.storage.state.memtable import MemtableStack

PREFIXES = [b"%c\0\1" % letter for letter in b"abcdefgh"]
SUFFIXES = [b"\1", b"\3aa", b"\3ab", b"\3b", b"\3c"]

prefixes = st.sampled_from(PREFIXES)
suffixes = st.sampled_from(SUFFIXES)
Rows = dict[tuple[bytes, bytes], bytes]


class MemtableMachine(RuleBasedStateMachine):
    """Compares a `MemtableStack` with a dict. `disk_rows` holds the rows of the retired memtables."""

    def __init__(self) -> None:
        super().__init__()
        self.patch = pytest.MonkeyPatch()
        self.patch.setattr(memtable, "UNSORTED_PREFIXES_MAX", 3)
        self.patch.setattr(memtable, "SCAN_WINDOW_INITIAL", 1)
        self.patch.setattr(memtable, "SCAN_WINDOW_MAX", 2)
        self.memtables = MemtableStack()
        self.model: Rows = {}
        self.disk_rows: Rows = {}
        self.immutable: list[Rows] = []

    def teardown(self) -> None:
        self.patch.undo()

    @rule(prefix=prefixes, suffix=suffixes, value=st.sampled_from([b"x", b"y", None]))
    def write(self, prefix: bytes, suffix: bytes, value: bytes | None) -> None:
        assert self.memtables.write(prefix, suffix, value) == prefix + suffix
        if value is None:
            self.model.pop((prefix, suffix), None)
        else:
            self.model[prefix, suffix] = value

    @rule()
    def rotate(self) -> None:
        self.memtables.rotate()
        self.immutable.append(dict(self.model))

    @rule()
    def retire(self) -> None:
        if self.immutable:
            self.memtables.retire_oldest()
            self.disk_rows = self.immutable.pop(0)

    @rule(rows=st.integers(0, 5))
    def release(self, rows: int) -> None:
        self.memtables.free_retired(rows)

    @invariant()
    def matches_model(self) -> None:
        self.memtables.check_invariants()
        seen = sorted(
            {prefix for prefix, _ in (*self.model, *self.disk_rows)} | set(self.memtables.prefixes(b"", b"\xff"))
        )
        read = [
            (prefix, *row) for prefix in seen for row in self.memtables.merge_rows(prefix, b"", self.disk(prefix, b""))
        ]
        assert read == [(*key, value) for key, value in sorted(self.model.items())]

    def disk(self, prefix: bytes, start: bytes) -> Iterator[tuple[bytes, bytes]]:
        return iter(
            [
                (suffix, value)
                for (each, suffix), value in sorted(self.disk_rows.items())
                if each == prefix and suffix >= start
            ]
        )

    @rule(prefix=prefixes, start=st.sampled_from([*SUFFIXES, b"\2", b"\3ad", b"\4"]))
    def seek(self, prefix: bytes, start: bytes) -> None:
        expected = sorted(
            (suffix, value) for (each, suffix), value in self.model.items() if each == prefix and suffix >= start
        )
        assert list(self.memtables.merge_rows(prefix, start, self.disk(prefix, start))) == expected

    @rule(first=st.integers(0, 8), last=st.integers(0, 8))
    def scan_prefixes(self, first: int, last: int) -> None:
        known = sorted({prefix for table in self.memtables._memtables for prefix in table.suffixes})
        begin, end = b"%c" % (97 + first), b"%c" % (97 + last)
        expected = [prefix for prefix in known if begin <= prefix < end]
        assert list(self.memtables.prefixes(begin, end)) == expected
        assert list(self.memtables.prefixes_descending(begin, end)) == expected[::-1]


MemtableMachine.TestCase.settings = settings(max_examples=60, stateful_step_count=40, deadline=None)
TestMemtableStack = MemtableMachine.TestCase


@given(st.lists(st.integers(0, 40), unique=True), st.integers(0, 40))
def test_seek_into_many_suffixes_starts_at_the_right_row(numbers: list[int], start: int) -> None:
    memtables = MemtableStack()
    for number in numbers:
        memtables.write(b"h", b"%c" % number, b"")
    memtables.check_invariants()
    suffix_bytes = [suffix[0] for suffix, _ in memtables.merge_rows(b"h", b"%c" % start, iter(()))]
    assert suffix_bytes == sorted(number for number in numbers if number >= start)


def test_retired_memory_is_freed_incrementally() -> None:
    memtables = MemtableStack()
    for number in range(50):
        memtables.write(b"%c" % number, b"a", b"")
        memtables.write(b"%c" % number, b"b", b"")
    memtables.rotate()
    memtables.retire_oldest()
    assert memtables.row_count() == 0
    sizes = [len(container) for container in memtables._retired]
    memtables.free_retired(10)
    assert sum(sizes) - 10 <= sum(len(container) for container in memtables._retired) < sum(sizes)
    for _ in range(30):
        memtables.free_retired(10)
    assert not memtables._retired


def test_active_memtable_cannot_be_retired() -> None:
    with pytest.raises(AssertionError, match="active memtable cannot be retired"):
        MemtableStack().retire_oldest()
