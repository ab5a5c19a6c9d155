"""A damaged state store never gives a wrong answer, and an inspection finds the lost keys."""

import shutil
from pathlib import Path

import pytest

from argosy.node.base.errors import CorruptionError, DiskError
from argosy.node.protocol.events import DigestComputed, DiskFailed
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.disk.suspect_marker import diverged_replicas, is_suspect
from argosy.node.storage.integrity.inspection import inspect_state
from argosy.node.storage.state.format import DIGESTS_TREE
from argosy.node.storage.state.store import StateStore
from tests.node.support import corruption
from tests.node.support.state_helpers import FULL_SPAN, no_inline_export, wait_for

COUNT = 1500
TAIL = b"\1"
VALUE = b"value" * 8


def head(number: int) -> bytes:
    return b"k%04d" % number


VICTIM = head(700)
DAMAGE = [corruption.flip_value, corruption.flip_key, corruption.drop_rows, corruption.zero_page, corruption.lose_row]
READS = {
    "get": lambda state: state.get(VICTIM, TAIL),
    "first": lambda state: state.first_row(VICTIM),
    "rows": lambda state: list(state.rows(VICTIM)),
    "scan": lambda state: list(state.scan(head(2), head(COUNT))),
    "scan of one key": lambda state: list(state.scan(VICTIM, head(701))),
    "reverse scan": lambda state: list(state.scan(head(2), head(COUNT - 2), reverse=True)),
    "reverse scan of one key": lambda state: list(state.scan(VICTIM, head(701), reverse=True)),
    "snapshot": lambda state: state.export_snapshot(1, 1, VICTIM, head(701)),
}


@pytest.fixture(scope="module")
def template(tmp_path_factory) -> Path:
    path = tmp_path_factory.mktemp("template") / "state"
    state = StateStore(path, print)
    state.bootstrap([(head(number), TAIL, VALUE) for number in range(0, COUNT, 2)], {1: (1, b"mark")})
    state.close()
    return path


@pytest.fixture
def path(template, tmp_path) -> Path:
    return Path(shutil.copytree(template.parent, tmp_path / "data")) / "state"


@pytest.fixture
def opened(path):
    states, events = [], []

    def open_state() -> StateStore:
        states.append(StateStore(path, events.append))
        return states[-1]

    open_state.events = events
    yield open_state
    for each in states:
        each.close()


def read_again(state: StateStore) -> StateStore:
    """Undo the failure of a read, so that one writer process serves many cases."""
    state._failure = ""
    return state


@pytest.mark.parametrize("harm", DAMAGE)
def test_damage_from_before_the_start_is_never_served(path, opened, harm):
    harm(path, VICTIM)
    state = opened()
    assert state.get(head(2), TAIL) == VALUE
    assert not is_suspect(path)
    for read in READS.values():
        with pytest.raises(CorruptionError, match=r"is corrupt: .* `argosy check --data"):
            read(read_again(state))
    assert is_suspect(path)
    with pytest.raises(DiskError):
        state.get(head(2), TAIL)


@pytest.mark.parametrize("mask", [1, 2, 4, 0x10, 0x40])
def test_a_key_that_changes_while_the_node_runs_hides_no_row(path, opened, mask):
    state = opened()
    assert state.verify(b"", KEYS_END, 1000) == (KEYS_END, COUNT // 2)
    assert state.first_row(VICTIM) == (TAIL, VALUE)  # The same seek lands elsewhere below, and is checked again.
    corruption.flip_key(path, VICTIM, mask)
    for read in READS.values():
        with pytest.raises(CorruptionError):
            read(read_again(state))


@pytest.mark.parametrize("shift", [-6, 6])
def test_a_changed_separator_hides_no_row(path, opened, shift):
    state = opened()
    state.verify(b"", KEYS_END, 1000)
    middle = int(corruption.move_separator(path, lambda key: head(int(key[1:5]) + shift) + TAIL)[1:5])
    with pytest.raises(CorruptionError, match="out of order"):
        state.get(head(middle + shift // 3), TAIL)
    assert inspect_state(path).lost.spans() == []


@pytest.mark.parametrize("harm", DAMAGE)
def test_the_scrub_finds_damage_in_rows_that_were_verified_before(path, opened, harm):
    state = opened()
    state.verify(b"", KEYS_END, 1000)
    if harm is corruption.lose_row:  # LMDB opens an environment only once in a process.
        harm = corruption.drop_rows
    harm(path, VICTIM)
    with pytest.raises(CorruptionError):
        state.verify(b"", KEYS_END, 1000)
    assert [type(each) for each in opened.events] == [DiskFailed]


def test_a_large_snapshot_with_a_lost_row_is_not_exported(path, opened, monkeypatch):
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    corruption.lose_row(path, VICTIM)
    state = opened()
    state.export_snapshot(1, 1, *FULL_SPAN)
    with pytest.raises(AssertionError, match="snapshot failed verification"):
        wait_for(state, DigestComputed)
    assert state.is_corrupt


def test_a_digest_describes_the_rows_at_its_index(opened):
    state = opened()
    for index, value in enumerate((VALUE, b"other", VALUE), 2):
        state.put(VICTIM, TAIL, value)
        state.commit_batch(1, index, None)
        state.digest(1, index, head(100), head(1100))
    first, second, third = [each for each in wait_for(state, DigestComputed, 3) if type(each) is DigestComputed]
    assert [each.applied for each in (first, second, third)] == [2, 3, 4]
    assert first.digest == third.digest != second.digest
    assert first.digest[0] == 500


def test_a_condemned_replica_is_remembered(path, opened):
    opened().mark_diverged(1, 3)
    assert diverged_replicas(path) == [(1, 3)]
    assert [type(each) for each in opened.events] == [DiskFailed]


def test_a_sound_store_passes_the_inspection(path):
    found = inspect_state(path)
    assert (found.problem, found.rows, found.lost.spans()) == ("", COUNT // 2, [])


@pytest.mark.parametrize(
    ("harm", "keys_max"),
    [
        (corruption.flip_value, 1),
        (corruption.flip_key, 4),
        (corruption.drop_rows, 140),
        (corruption.zero_page, 140),
        (corruption.lose_row, 256),
    ],
)
def test_an_inspection_finds_the_lost_keys_and_few_others(path, harm, keys_max):
    harm(path, VICTIM)
    found = inspect_state(path)
    lost = [number for number in range(COUNT) if found.lost.containing(head(number) + TAIL)]
    assert found.problem
    assert 700 in lost
    assert len(lost) <= keys_max


def test_a_damaged_digest_loses_no_key(path):
    corruption.flip_value(path, b"sk", DIGESTS_TREE)
    found = inspect_state(path)
    assert "wrong checksum" in found.problem
    assert found.lost.spans() == []
