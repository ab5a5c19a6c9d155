"""Model-based tests of the state store with its writer. After a crash, each group's rows match its applied index."""

import os
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from argosy.node.protocol.events import StateFlushed
from argosy.node.protocol.state_machine import row_head
from argosy.node.storage.state import memtable, reader
from argosy.node.storage.state import store as state_module
from argosy.node.storage.state.format import CHECKSUM_BYTES
from argosy.node.storage.state.store import StateStore
from tests.node.support.state_helpers import first_of_each, scan_all

# The second group has long keys: one whose rows lie on both sides of LMDB's limit, and two that share many chunks.
STEMS = {1: [b"a", b"b", b"c", b"d"], 2: [b"e", b"f" * 507, b"g" * 3000 + b"1", b"g" * 3000 + b"2" * 5000]}
GROUPS = {group: [stem + b"\0\1" for stem in stems] for group, stems in STEMS.items()}
SPANS = {1: (b"a", b"e"), 2: (b"e", b"i")}
SUFFIXES = [b"\1", b"\3aa", b"\3ab", b"\3b", b"\3c", b"\3d"]
VALUES = [b"", b"x", b"y", None]
Rows = dict[tuple[bytes, bytes], bytes]

shared_store: list[StateStore] = []


@pytest.fixture(scope="module", autouse=True)
def open_shared_store() -> Iterator[None]:
    """Share one store among all examples, because starting a writer takes longer than running an example."""
    with tempfile.TemporaryDirectory() as directory:
        shared_store.append(StateStore(Path(directory) / "state", print))
        yield
        shared_store.pop().close(flush=False)


class StateStoreMachine(RuleBasedStateMachine):
    @initialize()
    def set_up(self) -> None:
        self.patch = pytest.MonkeyPatch()
        self.patch.setattr(memtable, "UNSORTED_PREFIXES_MAX", 2)
        self.patch.setattr(memtable, "SCAN_WINDOW_INITIAL", 1)
        self.patch.setattr(reader, "STEPS_BEFORE_SEEK", 1)
        self.patch.setattr(state_module, "FRAME_ROWS", 3)
        self.patch.setattr(state_module, "FLUSH_ROWS", 7)
        self.state = shared_store[0]
        for group in GROUPS:
            self.state.destroy_group(group, b"", (b"", b"\xff"))
        self.state.wait_flushed()
        self.rows: dict[int, Rows] = {1: {}, 2: {}}
        self.history: dict[int, list[tuple[Rows, bytes]]] = {1: [({}, b"")], 2: [({}, b"")]}
        self.flushed = {1: 0, 2: 0}
        self.crashes = 0

    def teardown(self) -> None:
        if hasattr(self, "patch"):
            self.patch.undo()

    @rule(
        group=st.integers(1, 2),
        changes=st.lists(st.tuples(st.integers(0, 3), st.sampled_from(SUFFIXES), st.sampled_from(VALUES))),
        replica_state=st.booleans(),
    )  # fmt: skip
    def apply(self, group: int, changes: list[tuple[int, bytes, bytes | None]], replica_state: bool) -> None:
        rows, history = self.rows[group], self.history[group]
        for position, suffix, value in changes:
            prefix = GROUPS[group][position]
            self.state.first_row(prefix)  # A command reads a key before it writes it.
            if value is None:
                self.state.delete(prefix, suffix)
                rows.pop((prefix, suffix), None)
            else:
                self.state.put(prefix, suffix, value)
                rows[prefix, suffix] = value
        index = len(history)
        stored_state = b"%d" % index if replica_state else history[-1][1]
        self.state.commit_batch(group, index, stored_state if replica_state else None)
        history.append((dict(rows), stored_state))

    @rule()
    def flush(self) -> None:
        self.state.flush()

    @rule()
    def pump(self) -> None:
        self.record_flushes(self.state.pump())

    @rule()
    def wait(self) -> None:
        self.record_flushes(self.state.wait_flushed())
        assert self.flushed == {group: len(history) - 1 for group, history in self.history.items()}
        assert self.state.load() == 0

    def record_flushes(self, events: list[object]) -> None:
        for event in events:
            assert isinstance(event, StateFlushed)
            for group, index in event.applied_indexes:
                assert self.flushed[group] <= index < len(self.history[group])
                self.flushed[group] = index

    @precondition(lambda self: hasattr(self, "crashes") and self.crashes < 2)
    @rule()
    def kill_writer(self) -> None:
        self.crashes += 1
        os.kill(self.state._writer.pid, signal.SIGKILL)

    @precondition(lambda self: hasattr(self, "crashes") and self.crashes < 2)
    @rule(kill=st.booleans())
    def crash(self, kill: bool) -> None:
        self.crashes += 1
        if kill:
            os.kill(self.state._writer.pid, signal.SIGKILL)
        self.state.close(flush=False)
        shared_store[0] = self.state = StateStore(self.state._path, print)
        for group, (index, replica_state) in self.state.replica_states().items():
            assert index >= self.flushed[group], "a flush that was reported must be durable"
            rows, expected = self.history[group][index]
            assert replica_state == expected
            del self.history[group][index + 1 :]
            self.rows[group] = dict(rows)
            self.flushed[group] = index

    @precondition(lambda self: hasattr(self, "state"))
    @invariant()
    def matches_model(self) -> None:
        self.state.check_invariants()
        assert self.state.verify(b"", b"\xff", 1000)[0] >= b"\xff"
        model = sorted([*self.rows[1].items(), *self.rows[2].items()])
        assert scan_all(self.state) == [(*key, value) for key, value in model]

    @rule(first=st.sampled_from(b"abcdefghij"), last=st.sampled_from(b"abcdefghij"))
    def scan(self, first: int, last: int) -> None:
        begin, end = b"%c" % first, b"%c" % last
        model = sorted([*self.rows[1].items(), *self.rows[2].items()])
        inside = [(*key, value) for key, value in model if begin <= key[0] < end]
        assert list(self.state.scan(begin, end)) == inside
        assert list(self.state.first_rows(begin, end)) == first_of_each(inside)
        assert list(self.state.first_rows(begin, end, reverse=True)) == first_of_each(inside)[::-1]

    @rule(first=st.sampled_from(b"abe"), limit=st.integers(1, 60), bytes_max=st.sampled_from((9, 50, 1 << 20)))
    def read_in_bulk(self, first: int, limit: int, bytes_max: int) -> None:
        keys, rows, resume, _ = self.state.stored_rows(b"%c" % first, b"j", limit, bytes_max)
        model = sorted([*self.rows[1].items(), *self.rows[2].items()])
        inside = [(key, value) for key, value in model if b"%c" % first <= key[0] < (resume or b"j")]
        expected = [(prefix + suffix, b"%c%b" % (len(suffix), value)) for (prefix, suffix), value in inside]
        assert [(key, row[:-CHECKSUM_BYTES]) for key, row in zip(keys, rows, strict=True)] == expected
        assert len(keys) <= limit

    @rule(group=st.integers(1, 2), position=st.integers(0, 3), start=st.sampled_from([*SUFFIXES, b"", b"\3ac", b"\4"]))
    def seek(self, group: int, position: int, start: bytes) -> None:
        prefix, rows = GROUPS[group][position], self.rows[group]
        expected = sorted(
            (suffix, value) for (each, suffix), value in rows.items() if each == prefix and suffix >= start
        )
        assert list(self.state.rows(prefix, start)) == expected
        assert self.state.first_row(prefix) == min(
            ((suffix, rows[prefix, suffix]) for each, suffix in rows if each == prefix), default=None
        )
        for prefixes in (GROUPS[group], [prefix], sorted(GROUPS[group] * 5)):
            assert self.state.first_heads(list(prefixes)) == [row_head(self.state.first_row(each)) for each in prefixes]
            assert self.state.get_many(list(prefixes), start) == [rows.get((each, start)) for each in prefixes]
        assert self.state.get(prefix, start) == rows.get((prefix, start))


StateStoreMachine.TestCase.settings = settings(
    max_examples=15, stateful_step_count=25, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
TestStateStore = StateStoreMachine.TestCase
