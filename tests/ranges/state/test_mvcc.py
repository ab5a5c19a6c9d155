"""Tests of MVCC storage against a model of versions, intents, transaction records and rollback records."""

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import MvccStorage, RefreshResult, decode_intent, intent_commit_ts, intent_start_ts
from tests.ranges.support.fakes import FakeView

KEYS = [b"\x10a", b"\x10a\0", b"\x10a\0b", b"\x10b"]
TXN_IDS = [letter * 16 for letter in (b"1", b"2", b"3")]
keys, txn_ids = st.sampled_from(KEYS), st.sampled_from(TXN_IDS)
timestamps = st.integers(1, 12)
values = st.none() | st.binary(max_size=2)


class MvccModel(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.view = FakeView()
        self.mvcc = MvccStorage(self.view)
        self.versions: dict[bytes, dict[int, tuple[bytes, bytes | None]]] = {key: {} for key in KEYS}
        self.intents: dict[bytes, tuple[Intent, bytes | None]] = {}
        self.txn_records: dict[tuple[bytes, bytes], tuple[int, int]] = {}
        self.rollback_records: dict[tuple[bytes, bytes], int] = {}
        self.safe_point = 0

    # -- writes ------------------------------------------------------------------------------------------------------

    @rule(key=keys, ts=timestamps, txn_id=txn_ids, value=values)
    def put_version(self, key: bytes, ts: int, txn_id: bytes, value: bytes | None) -> None:
        if ts not in self.versions[key] and ts > self.safe_point:
            self.mvcc.put_version(encode_key(key), ts, txn_id, value)
            self.versions[key][ts] = (txn_id, value)

    @rule(key=keys, ts=timestamps, txn_id=txn_ids, value=values, has_secondaries=st.booleans(), inside=st.booleans())
    def put_intent(
        self, key: bytes, ts: int, txn_id: bytes, value: bytes | None, has_secondaries: bool, inside: bool
    ) -> None:
        if key not in self.intents:
            intent = Intent(key, txn_id, ts - 1, ts + 1, ts, KEYS[0], tuple(KEYS) if has_secondaries else (), inside)
            self.mvcc.put_intent(intent, value)
            self.intents[key] = (intent, value)

    @rule(key=keys, txn_id=txn_ids, ts=st.just(0) | timestamps)
    def resolve_intent(self, key: bytes, txn_id: bytes, ts: int) -> None:
        if ts and (ts in self.versions[key] or ts <= self.safe_point):
            return
        has_intent = key in self.intents and self.intents[key][0].txn_id == txn_id
        assert self.mvcc.resolve_intent(key, txn_id, ts) == has_intent
        if has_intent:
            _, value = self.intents.pop(key)
            if ts:
                self.versions[key][ts] = (txn_id, value)

    @rule(key=keys, txn_id=txn_ids, start=timestamps, ts=st.just(0) | timestamps)
    def put_txn_record(self, key: bytes, txn_id: bytes, start: int, ts: int) -> None:
        if (key, txn_id) not in self.txn_records:
            self.mvcc.put_txn_record(key, txn_id, start, ts)
            self.txn_records[key, txn_id] = (start, ts)

    @rule(key=keys, txn_id=txn_ids, start=timestamps)
    def put_rollback_record(self, key: bytes, txn_id: bytes, start: int) -> None:
        self.mvcc.put_rollback_record(key, txn_id, start)
        self.rollback_records.setdefault((key, txn_id), start)

    @rule(key=keys, until=timestamps, limit=st.integers(1, 3))
    def collect_garbage(self, key: bytes, until: int, limit: int) -> None:
        """Collect in as many steps as needed. The value at the safe point must stay readable after each step."""
        self.safe_point = max(self.safe_point, until)
        newest = max((ts for ts in self.versions[key] if ts <= self.safe_point), default=0)
        done = False
        while not done:
            removed, done = self.mvcc.collect_garbage(encode_key(key), self.safe_point, limit)
            assert removed <= limit + 1 and (done or removed)
            value = self.versions[key][newest][1] if newest else None
            assert self.mvcc.get(encode_key(key), self.safe_point)[1] == value or key in self.intents
        for ts in [ts for ts in self.versions[key] if ts < newest or (ts == newest and value is None)]:
            del self.versions[key][ts]
        self.txn_records = {k: v for k, v in self.txn_records.items() if k[0] != key or v[0] > self.safe_point}
        self.rollback_records = {
            k: start for k, start in self.rollback_records.items() if k[0] != key or start > self.safe_point
        }

    # -- reads -------------------------------------------------------------------------------------------------------

    @rule(key=keys, ts=timestamps)
    def read(self, key: bytes, ts: int) -> None:
        row, value = self.mvcc.get(encode_key(key), ts)
        if key in self.intents and self.intents[key][0].commit_ts <= ts:
            assert row is not None and decode_intent(key, row) == self.intents[key][0]
            return
        newest = max((each for each in self.versions[key] if each <= ts), default=0)
        assert row is None and value == (self.versions[key][newest][1] if newest else None)

    @rule(key=keys, txn_id=txn_ids, min_ts=timestamps)
    def check_write(self, key: bytes, txn_id: bytes, min_ts: int) -> None:
        iterations = self.view.row_iterations
        own_commit_ts, rolled_back, row, newest, _ = self.mvcc.check_write(encode_key(key), txn_id, min_ts)
        assert self.view.row_iterations <= iterations + 2, (
            "a write check takes one lookup, and at most one more iteration over the key's rows"
        )
        versions = self.versions[key]
        assert own_commit_ts == max((ts for ts in versions if ts >= min_ts and versions[ts][0] == txn_id), default=0)
        assert own_commit_ts == self.mvcc.find_commit_ts(key, txn_id, min_ts)
        assert newest == max(versions, default=0)
        assert rolled_back == ((key, txn_id) in self.rollback_records)
        assert (row is None) == (key not in self.intents)
        assert self.mvcc.intent_and_latest(encode_key(key)) == (row, newest)

    @rule(key=keys, after=timestamps, ts=timestamps, txn_id=txn_ids)
    def has_changed(self, key: bytes, after: int, ts: int, txn_id: bytes) -> None:
        versions = self.versions[key]
        expected = any(after < each <= ts and versions[each][0] != txn_id for each in versions)
        assert self.mvcc.has_changed(key, after, ts, txn_id) == expected

    @rule(start=keys, end=keys, after=timestamps, ts=timestamps, txn_id=txn_ids)
    def refresh_span(self, start: bytes, end: bytes, after: int, ts: int, txn_id: bytes) -> None:
        inside = [key for key in KEYS if start <= key < end]
        intents = [self.intents[key][0] for key in inside if key in self.intents]
        intents = [each for each in intents if each.txn_id != txn_id and each.commit_ts <= ts]
        intent, changed_key, resume_key, _ = self.mvcc.refresh_span(start, end, after, ts, txn_id, len(KEYS))
        assert resume_key is None
        assert intent == (intents[0] if intents else None)
        if intent is None:
            changed_keys = [key for key in inside if self.mvcc.has_changed(key, after, ts, txn_id)]
            assert changed_key == (changed_keys[0] if changed_keys else None)

    @invariant()
    def storage_matches_the_model(self) -> None:
        for key in KEYS:
            stored = self.intents.get(key)
            assert self.mvcc.get_intent(key) == (stored[0] if stored else None)
            for txn_id in TXN_IDS:
                record = self.txn_records.get((key, txn_id))
                assert self.mvcc.get_txn_record(key, txn_id) == (record[1] if record else None)
        assert self.mvcc.statistics.size == sum(
            len(prefix) + len(suffix) + len(row) for (prefix, suffix), row in self.view.values.items()
        )
        encoded_keys = [each for each, _, _ in self.mvcc.scan_keys(encode_key(KEYS[0]), encode_key(b"\x11"))]
        assert encoded_keys == sorted(self.view.suffixes)
        assert [
            each for each, _, _ in self.mvcc.scan_keys(encode_key(KEYS[0]), encode_key(b"\x11"), reverse=True)
        ] == encoded_keys[::-1]
        with_other_rows = {*self.intents, *(key for key, _ in (*self.txn_records, *self.rollback_records))}
        values = [[value for _, value in self.versions[key].values()] for key in KEYS]
        single_version = {
            encode_key(key)
            for key, key_values in zip(KEYS, values, strict=True)
            if len(key_values) == 1 and key_values != [None]
        }
        collectable = [
            each for each in encoded_keys if each not in single_version or each in map(encode_key, with_other_rows)
        ]
        assert self.mvcc.gc_candidates(encode_key(KEYS[0]), encode_key(b"\x11"), len(encoded_keys)) == (
            collectable,
            None,
        )


MvccModel.TestCase.settings = settings(max_examples=40, stateful_step_count=30, deadline=None)
TestMvccModel = MvccModel.TestCase


def test_intent_timestamps_are_read_without_decoding_the_row() -> None:
    mvcc = MvccStorage(FakeView())
    mvcc.put_intent(Intent(KEYS[0], TXN_IDS[0], 5, 6, 7, KEYS[0], (), True), b"value")
    row, _ = mvcc.intent_and_latest(encode_key(KEYS[0]))
    assert row is not None and (intent_start_ts(row), intent_commit_ts(row)) == (5, 7)


def test_scan_keys_yields_a_key_with_many_rows_once() -> None:
    view = FakeView()
    mvcc = MvccStorage(view)
    for key in KEYS:
        for ts in range(1, 40):
            mvcc.put_version(encode_key(key), ts, TXN_IDS[0], b"")
    assert [each for each, _, _ in mvcc.scan_keys(encode_key(KEYS[1]), encode_key(KEYS[3]))] == [
        encode_key(KEYS[1]),
        encode_key(KEYS[2]),
    ]


def test_a_size_never_falls_below_zero() -> None:
    mvcc = MvccStorage(FakeView())
    mvcc.put_intent(Intent(KEYS[0], TXN_IDS[0], 5, 6, 7, KEYS[0], (), True), b"value")
    mvcc.statistics.added_bytes = 10  # A split only estimates the size of each side.
    mvcc.resolve_intent(KEYS[0], TXN_IDS[0], 0)
    assert mvcc.statistics.size == 0


def test_gc_removes_a_deletion_after_the_versions_it_hides() -> None:
    mvcc = MvccStorage(FakeView())
    for ts, value in ((1, b"1"), (2, b"2"), (3, b"3"), (4, None)):
        mvcc.put_version(encode_key(KEYS[0]), ts, TXN_IDS[0], value)
    assert mvcc.collect_garbage(encode_key(KEYS[0]), 4, 2) == (2, False)
    assert mvcc.get(encode_key(KEYS[0]), 4) == (None, None) and mvcc.intent_and_latest(encode_key(KEYS[0])) == (None, 4)
    assert mvcc.collect_garbage(encode_key(KEYS[0]), 4, 2) == (2, True)
    assert mvcc.statistics.size == 0


def test_txn_and_rollback_records_are_collected_by_start_ts() -> None:
    mvcc = MvccStorage(FakeView())
    for start, txn_id in ((4, TXN_IDS[0]), (5, TXN_IDS[1])):
        mvcc.put_txn_record(KEYS[0], txn_id, start, 9)
        mvcc.put_rollback_record(KEYS[0], txn_id, start)
    assert mvcc.collect_garbage(encode_key(KEYS[0]), 4, 9) == (2, True)
    assert mvcc.get_txn_record(KEYS[0], TXN_IDS[0]) is None and mvcc.get_txn_record(KEYS[0], TXN_IDS[1]) == 9
    assert (
        not mvcc.check_write(encode_key(KEYS[0]), TXN_IDS[0], 1)[1]
        and mvcc.check_write(encode_key(KEYS[0]), TXN_IDS[1], 1)[1]
    )


def test_many_txn_and_rollback_records_do_not_slow_lookups() -> None:
    """Every attempt that aborts or refreshes its reads leaves a record, which stays for the retention period."""
    view = FakeView()
    mvcc, key = MvccStorage(view), encode_key(KEYS[0])
    mvcc.put_version(key, 5, TXN_IDS[0], b"value")
    for number in range(1000):
        mvcc.put_txn_record(KEYS[0], b"%016d" % number, 1, 0)
        mvcc.put_rollback_record(KEYS[0], b"%016d" % number, 1)
    for _ in range(2):
        view.rows_iterated = 0
        assert mvcc.get(key, 7) == (None, b"value")
        intent, newest = mvcc.intent_and_latest(key)
        assert newest == 5 and mvcc.check_write(key, TXN_IDS[1], 1) == (0, False, intent, 5, None)
        assert mvcc.check_write(key, b"%016d" % 999, 1) == (0, True, intent, 5, None)
        assert view.rows_iterated <= 8
        mvcc.put_intent(Intent(KEYS[0], TXN_IDS[2], 7, 8, 9, KEYS[0], (), False), None)
    assert intent is not None


def test_a_refresh_scans_only_if_another_transaction_has_written() -> None:
    mvcc = MvccStorage(FakeView())
    own, other = TXN_IDS[:2]

    def prewrite(key: bytes, txn_id: bytes) -> RefreshResult:
        mvcc.put_intent(Intent(key, txn_id, 5, 5, 6, key, (), False), b"v")
        return mvcc.refresh_span(b"\x10", b"\x11", start_ts=5, read_ts=9, txn_id=own, limit=100)

    assert prewrite(KEYS[0], own) == RefreshResult(keys_scanned=0)
    assert prewrite(KEYS[1], other).intent.txn_id == other
    assert prewrite(KEYS[2], own).intent.txn_id == other
    mvcc.resolve_intent(KEYS[1], other, 7)
    assert prewrite(KEYS[3], own).changed_key == KEYS[1]
