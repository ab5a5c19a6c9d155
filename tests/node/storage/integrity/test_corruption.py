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
SUFFIX = b"\1"
VALUES = {"plain": b"value" * 8, "compressed": b"a longer value " * 60}


def prefix(number: int) -> bytes:
    return b"k%04d" % number


VICTIM = prefix(700)
DAMAGE = [corruption.flip_value, corruption.flip_key, corruption.drop_rows, corruption.zero_page, corruption.lose_row]
READS = {
    "get": lambda state: state.get(VICTIM, SUFFIX),
    "first": lambda state: state.first_row(VICTIM),
    "heads": lambda state: state.first_heads([prefix(698), VICTIM]),
    "distant heads": lambda state: state.first_heads([prefix(2), VICTIM]),
    "bulk": lambda state: state.stored_rows(prefix(2), prefix(COUNT), COUNT, 1 << 20),
    "rows": lambda state: list(state.rows(VICTIM)),
    "scan": lambda state: list(state.scan(prefix(2), prefix(COUNT))),
    "scan of one key": lambda state: list(state.scan(VICTIM, prefix(701))),
    "first rows": lambda state: list(state.first_rows(prefix(2), prefix(COUNT))),
    "first row of one key": lambda state: list(state.first_rows(VICTIM, prefix(701))),
    "reverse scan": lambda state: list(state.first_rows(prefix(2), prefix(COUNT - 2), reverse=True)),
    "reverse scan of one key": lambda state: list(state.first_rows(VICTIM, prefix(701), reverse=True)),
    "snapshot": lambda state: state.export_snapshot(1, 1, VICTIM, prefix(701)),
}


@pytest.fixture(scope="module", params=VALUES)
def value(request) -> bytes:
    return VALUES[request.param]


@pytest.fixture(scope="module")
def template(tmp_path_factory, value) -> Path:
    path = tmp_path_factory.mktemp("template") / "state"
    state = StateStore(path, print)
    state.may_compress = True
    state.bootstrap([(prefix(number), SUFFIX, value) for number in range(0, COUNT, 2)], {1: (1, b"mark")})
    state.close()
    return path


@pytest.fixture
def path(template, tmp_path) -> Path:
    return Path(shutil.copytree(template.parent, tmp_path / "data")) / "state"


@pytest.fixture
def open_store(path):
    states, events = [], []

    def open_state() -> StateStore:
        states.append(StateStore(path, events.append))
        return states[-1]

    open_state.events = events
    yield open_state
    for each in states:
        each.close()


def clear_failure(state: StateStore) -> StateStore:
    """Clear the store's failure, so that one writer process serves many cases."""
    assert isinstance(state._failure, str)
    state._failure = ""
    return state


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("damage", DAMAGE)
def test_damage_before_startup_is_never_served(path, open_store, value, damage):
    damage(path, VICTIM)
    state = open_store()
    assert state.get(prefix(2), SUFFIX) == value
    assert not is_suspect(path)
    for read in READS.values():
        with pytest.raises(CorruptionError, match=r"is corrupt: .* `argosy check --data"):
            read(clear_failure(state))
    assert is_suspect(path)
    with pytest.raises(DiskError):
        state.get(prefix(2), SUFFIX)


@pytest.mark.sampled(every=7)
@pytest.mark.extended
@pytest.mark.parametrize("mask", [1, 2, 4, 0x10, 0x40])
def test_key_corrupted_at_run_time_hides_no_row(path, open_store, value, mask):
    state = open_store()
    assert state.verify(b"", KEYS_END, 1000) == (KEYS_END, COUNT // 2)
    assert state.first_row(VICTIM) == (SUFFIX, value)  # The same seek lands elsewhere below, and is checked again.
    corruption.flip_key(path, VICTIM, mask)
    for read in READS.values():
        with pytest.raises(CorruptionError):
            read(clear_failure(state))


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("shift", [-6, 6])
def test_corrupt_separator_key_hides_no_row(path, open_store, shift):
    state = open_store()
    state.verify(b"", KEYS_END, 1000)
    middle = int(corruption.move_separator(path, lambda key: prefix(int(key[1:5]) + shift) + SUFFIX)[1:5])
    with pytest.raises(CorruptionError, match="out of order"):
        state.get(prefix(middle + shift // 3), SUFFIX)
    assert inspect_state(path).lost.spans() == []


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize("damage", DAMAGE)
def test_scrub_finds_damage_in_previously_verified_rows(path, open_store, damage):
    state = open_store()
    state.verify(b"", KEYS_END, 1000)
    if damage is corruption.lose_row:  # LMDB opens an environment only once in a process.
        damage = corruption.drop_rows
    damage(path, VICTIM)
    with pytest.raises(CorruptionError):
        state.verify(b"", KEYS_END, 1000)
    assert [type(each) for each in open_store.events] == [DiskFailed]


@pytest.mark.sampled(every=2)
def test_large_snapshot_with_a_lost_row_is_not_exported(path, open_store, monkeypatch):
    monkeypatch.setattr("argosy.node.storage.state.store.export_inline", no_inline_export)
    corruption.lose_row(path, VICTIM)
    state = open_store()
    state.export_snapshot(1, 1, *FULL_SPAN)
    with pytest.raises(AssertionError, match="snapshot failed verification"):
        wait_for(state, DigestComputed)
    assert state.is_corrupt


def test_digest_describes_the_rows_at_its_index(open_store, value):
    state = open_store()
    for index, written in enumerate((value, b"other", value), 2):
        state.put(VICTIM, SUFFIX, written)
        state.commit_batch(1, index, None)
        state.digest(1, index, prefix(100), prefix(1100))
    first, second, third = [each for each in wait_for(state, DigestComputed, 3) if type(each) is DigestComputed]
    assert [each.applied for each in (first, second, third)] == [2, 3, 4]
    assert first.digest == third.digest != second.digest
    assert first.digest[0] == 500


def test_diverged_replica_is_recorded_on_disk(path, open_store):
    open_store().mark_diverged(1, 3)
    assert diverged_replicas(path) == [(1, 3)]
    assert [type(each) for each in open_store.events] == [DiskFailed]


def test_intact_store_passes_the_inspection(path):
    inspection = inspect_state(path)
    assert (inspection.problem, inspection.rows, inspection.lost.spans()) == ("", COUNT // 2, [])


@pytest.mark.parametrize(
    ("damage", "keys_max"),
    [
        (corruption.flip_value, 1),
        (corruption.flip_key, 4),
        (corruption.drop_rows, 140),
        (corruption.zero_page, 140),
        (corruption.lose_row, 256),
    ],
)
def test_inspection_finds_the_lost_keys_and_few_others(path, damage, keys_max):
    damage(path, VICTIM)
    inspection = inspect_state(path)
    lost = [number for number in range(COUNT) if inspection.lost.containing(prefix(number) + SUFFIX)]
    assert inspection.problem
    assert 700 in lost
    assert len(lost) <= keys_max


def test_damaged_digest_loses_no_key(path):
    corruption.flip_value(path, b"sk", DIGESTS_TREE)
    inspection = inspect_state(path)
    assert "wrong checksum" in inspection.problem
    assert inspection.lost.spans() == []
