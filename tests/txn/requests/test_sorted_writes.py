"""The keys that a large one-phase commit skips are those whose checks would find nothing (rule C2b)."""

from random import Random

import pytest

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation import intents
from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN, keys_to_admit, keys_to_check
from argosy.txn.requests.write import Prewrite
from tests.ranges.support.fakes import FakeView, standalone_range

TXN_ID, TS = bytes(16), 10
KEYS = [b"\x10k\x00%03d" % number for number in range(200)]


@pytest.mark.parametrize("seed", range(40))
def test_skipped_keys_cannot_block_or_push(seed):
    rng, mvcc, leader_state = Random(seed), MvccStorage(FakeView()), RangeLeaderState()
    for key in rng.sample(KEYS, rng.choice((5, 60, 200))):
        mvcc.put_version(encode_key(key), rng.randint(1, TS), TXN_ID, rng.choice((b"v", None)))
    for key in rng.sample(KEYS, 8):
        mvcc.put_intent(Intent(key, TXN_ID, 1, 1, 1, key, (), False), b"v")
        mvcc.put_rollback_record(rng.choice(KEYS), TXN_ID, 1)
        leader_state.record_read(rng.choice(KEYS), TS)
        leader_state.record_span_read(key, key + b"\xff", rng.choice((TS - 1, TS)))
        leader_state.register_write(rng.choice(KEYS), TS)
    keys = sorted(rng.sample(KEYS, rng.choice((40, 150))))
    checked, admitted = keys_to_check(mvcc, keys, TS), keys_to_admit(mvcc, leader_state, keys, TS, 1)
    assert admitted[0] == keys[0]
    for key, is_present in zip(keys, mvcc.settled_presence(keys, TS - 1), strict=True):
        assert is_present == (None if key in checked else mvcc.get(encode_key(key), TS)[1] is not None)
    for key in keys:
        intent, latest_ts = mvcc.intent_and_latest(encode_key(key))
        assert key in checked or (intent is None and latest_ts < TS)
        assert key in admitted or (intent is None and leader_state.choose_commit_ts(key, TS, 1, latest_ts) == TS)


def test_a_key_that_has_changed_since_its_lock_is_selected():
    mvcc = MvccStorage(FakeView())
    mvcc.put_versions([(key, b"v") for key in KEYS], 3, TXN_ID)
    mvcc.put_versions([(KEYS[50], b"changed")], 4, TXN_ID)
    assert keys_to_admit(mvcc, RangeLeaderState(), KEYS, TS, 1, since_ts=3) == [KEYS[0], KEYS[50]]
    assert keys_to_admit(mvcc, RangeLeaderState(), KEYS, TS, 1, since_ts=4) == KEYS[:1]


def test_old_versions_and_the_transactions_own_reads_select_no_key():
    mvcc, leader_state = MvccStorage(FakeView()), RangeLeaderState()
    mvcc.put_versions([(key, b"v") for key in KEYS], TS - 1, TXN_ID)
    leader_state.record_span_read(KEYS[0], KEYS[-1], TS)
    leader_state.record_read(KEYS[-1], TS)
    assert keys_to_admit(mvcc, leader_state, KEYS, TS, TS) == KEYS[:1]
    assert keys_to_admit(mvcc, leader_state, KEYS, TS, TS - 1) == KEYS


@pytest.mark.parametrize("has_primary", [False, True])
@pytest.mark.parametrize("obstacle", ["", "version", "intent", "rollback", "repeat"])
def test_large_prewrite_and_its_resolution_equal_those_of_single_keys(monkeypatch, has_primary, obstacle):
    writes = tuple((key, (b"v", None, b"")[number % 3], True) for number, key in enumerate(KEYS))
    primary, write_keys = (KEYS[0], tuple(KEYS)) if has_primary else (b"\x10a", ())
    prewrite, outcomes = Prewrite(TXN_ID, TS, TS, TS, writes, primary, write_keys, True), []
    for threshold in (SORTED_WRITES_MIN, 1_000):
        monkeypatch.setattr(intents, "SORTED_WRITES_MIN", threshold)
        machine = standalone_range(b"\x10", b"\x11")
        mvcc = machine.mvcc
        mvcc.put_version(encode_key(KEYS[9]), TS + 1 if obstacle == "version" else TS - 1, b"o" * 16, b"old")
        if obstacle == "intent":
            mvcc.put_intent(Intent(KEYS[7], b"o" * 16, 1, 1, 1, KEYS[7], (), False), b"v")
        if obstacle == "rollback":
            mvcc.put_rollback_record(KEYS[7], TXN_ID, TS)
        if obstacle == "repeat":
            intents.apply_prewrite(machine, prewrite, [TS + 3] * len(KEYS))
        outcomes.append([intents.apply_prewrite(machine, prewrite, [TS + 2] * len(KEYS)).reply, dict(mvcc.view.values)])
        mvcc.resolve_intent(KEYS[3], TXN_ID, TS + 5)
        intents.resolve_intents(machine, KEYS, TXN_ID * len(KEYS), [TS + 5] * len(KEYS))
        outcomes[-1] += [mvcc.view.values, mvcc.statistics.summary()]
    assert outcomes[0] == outcomes[1]
    assert isinstance(outcomes[0][0], tuple) == (obstacle in ("", "repeat"))


def test_versions_written_together_equal_those_written_one_by_one():
    together, apart = MvccStorage(FakeView()), MvccStorage(FakeView())
    writes = list(zip(KEYS, (b"v", None, b""), strict=False))
    together.put_versions(writes, TS, TXN_ID)
    for key, value in writes:
        apart.put_version(encode_key(key), TS, TXN_ID, value)
    assert (together.statistics.summary(), together.view.values) == (apart.statistics.summary(), apart.view.values)
