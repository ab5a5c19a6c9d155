"""The keys that a large one-phase commit skips are those whose checks would find nothing (rule C2b)."""

from random import Random

import pytest

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from argosy.txn.evaluation.sorted_writes import FOREIGN_KEYS_SLACK, keys_to_admit, writes_to_check
from tests.ranges.support.fakes import FakeView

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
    writes = [(key, b"new") for key in sorted(rng.sample(KEYS, rng.choice((40, 150))))]
    checked, admitted = dict(writes_to_check(mvcc, writes, TS)), keys_to_admit(mvcc, leader_state, writes, TS)
    assert admitted[0] == writes[0][0]
    for key, _ in writes:
        intent, latest_ts = mvcc.intent_and_latest(encode_key(key))
        assert key in checked or (intent is None and latest_ts < TS)
        assert key in admitted or (intent is None and leader_state.choose_commit_ts(key, TS, 1, latest_ts) == TS)


def test_work_is_bounded_by_the_writes():
    view = FakeView()
    mvcc, writes = MvccStorage(view), [(key, b"v") for key in KEYS]
    assert not writes_to_check(mvcc, writes, TS)
    mvcc.put_versions(writes, 1, TXN_ID)
    assert not writes_to_check(mvcc, writes, TS)
    view.rows_scanned = 0
    assert writes_to_check(mvcc, [writes[0], writes[-1]], TS) == [writes[-1]]
    assert view.rows_scanned < 2 * FOREIGN_KEYS_SLACK


def test_versions_written_together_equal_those_written_one_by_one():
    together, apart = MvccStorage(FakeView()), MvccStorage(FakeView())
    writes = list(zip(KEYS, (b"v", None, b""), strict=False))
    together.put_versions(writes, TS, TXN_ID)
    for key, value in writes:
        apart.put_version(encode_key(key), TS, TXN_ID, value)
    assert (together.size, together.view.values) == (apart.size, apart.view.values)
